"""A company with two treasurers that loses one can pay a new payee again, 14 days after `member replace`.

Until then it can neither pay one nor loosen its policies, because both need two treasurers.
"""

import pytest
from worlds.bereft import BereftWorld
from worlds.members import DAY_MS, HOUR_MS
from worlds.pairings import READY

from assent_migrations.earlier_policies import EARLIER_POLICIES


@pytest.fixture(params=[EARLIER_POLICIES["company"], READY["company"]], ids=["release 2", "today"])
def world(request, monkeypatch):
    monkeypatch.setitem(READY, "company", request.param)
    return BereftWorld("company", treasurers=("tara", "theo"))


def test_both_treasurers_pay_a_new_payee(world):
    assert world.is_signed(world.request_everything())


def test_the_owners_and_the_other_treasurer_move_the_coins_after_fourteen_days(world):
    world.lose("theo")
    for name in world.running:
        world.propose_policy(name, world.policies[name].replace("treasurer: 2", "treasurer: 1"))
        world.settle(100)
        [change] = world.node(name).policies.own.pending.values()
        world.answer_change("tara", change.terms.id, True)
    world.propose_successor("theo")

    world.wait(14 * DAY_MS - HOUR_MS)
    assert world.epochs() == {1}
    assert not world.is_signed(world.request_everything())

    world.wait(HOUR_MS)
    assert world.epochs() == {2}
    world.admit_successor()
    assert world.is_signed(world.request_everything())
