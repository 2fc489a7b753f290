"""A stolen client tries to free `open` by a restore, by quorums, by a policy or by a false failure."""

from itertools import combinations, cycle, islice

import pytest
from msgspec.structs import replace
from worlds.channel_returns import bring_back, lose
from worlds.lending_members import ASKS, COST, OPEN, Lenders, lending
from worlds.nested import fresh
from worlds.paying_members import DAY_MS

from cluster.features.channels.protocol.members.payment_orders import AskPayment, ShowEnded
from cluster.protocol.machine.step import Now
from lightning.log.steps import End
from policy.judging.lightning import loops
from policy.judging.lightning.channel_tags import LOOP_OPEN


def test_a_restored_member_lends_nothing_until_its_policy_forgives_that_very_restore():
    world = Lenders(3, 4)
    member = world.members[3]
    for _ in range(2):
        copy = list(member.seat.disk)
        assert world.tags(world.loop(60_000), [3]) == {None}
        lose(member, copy)
        assert world.debts(3).is_incomplete
        bring_back(world, member)
        world.compact(400 * DAY_MS)
        assert world.tags(world.loop(1), [3]) == {LOOP_OPEN}
        world.forgive(member)
        world.compact()


@pytest.mark.parametrize("has_parts", [True, False], ids=["with-the-rule", "without-it"])
@pytest.mark.parametrize(("owed", "fees"), [(OPEN // 6, 30_000), (1, 6 * COST)], ids=["open", "fees"])
def test_changing_quorums_with_a_hostile_member_get_each_sum_once(owed, fees, has_parts, monkeypatch):
    if not has_parts:
        monkeypatch.setattr(loops, "payments_part", lambda limit, *_: limit)
    world, quorums = Lenders(3, 4, lending(fees=fees)), islice(cycle(combinations(range(3), 2)), 10)
    assert sum(world.tags(world.loop(owed), honest) == {None} for honest in quorums) == (
        6 if has_parts else 9
    )


def test_orders_that_were_judged_together_do_not_share_open():
    world = Lenders()
    orders = world.loop(), world.loop()
    for order in orders:
        world.approval(order, 0)
    replies = world.members[0].batch(*(AskPayment(order.request) for order in orders))
    assert [getattr(reply, "tag", None) for reply in replies] == [None, LOOP_OPEN]


def test_a_debt_outlasts_a_policy_without_loop_outs():
    world = Lenders()
    world.paid()
    for text in (ASKS, lending()):
        world.adopt(world.members[0], text)
        world.compact(40 * DAY_MS)
        assert world.debts().owed_sats == OPEN
    assert world.tags(world.loop(1)) == {LOOP_OPEN}


def test_a_failure_frees_nothing_if_it_is_uncertified_or_of_another_payment_or_has_the_preimage():
    world = Lenders()
    world.pay(order := world.loop())
    for proof in (
        world.proof(End(order.payment), by=[1, 2]),
        world.proof(End(replace(order.payment, msat=1))),
        world.proof(End(order.payment, 0, fresh())),
    ):
        world.members[0].batch(ShowEnded(proof))
        assert world.debts().owed_sats == OPEN


def test_a_large_coin_frees_no_other_debt():
    world = Lenders()
    small, _ = world.paid(1_000), world.paid(OPEN - 1_000)
    world.show(world.mined(small, *world.claimed(small, sats=2 * OPEN)))
    assert world.debts().owed_sats == OPEN - 1_000


def test_a_restore_under_a_clock_that_was_set_back_does_not_use_an_old_forgiven_again():
    world = Lenders(3, 4)
    member, nodes = world.members[3], world.nodes
    world.forgive(member)
    world.compact(2 * DAY_MS)
    copy = list(member.seat.disk)
    assert world.tags(world.loop(60_000), [3]) == {None}
    nodes.now = Now(nodes.now.wall_ms - 3 * DAY_MS, nodes.now.monotonic_ms)
    lose(member, copy)
    bring_back(world, member)
    world.compact(400 * DAY_MS)
    assert world.tags(world.loop(60_000), [3]) == {LOOP_OPEN}
