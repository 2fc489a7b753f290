"""Below the current rules a log takes only its upgrade."""

import pytest
from worlds.channel_log import tag_of
from worlds.paying_log import World

from lightning.log import validator
from lightning.log.state import RULES
from lightning.log.steps import Pay, Upgrade, Verdict
from lightning.log.tags import Tag


@pytest.mark.parametrize("rules", [1, 2, 3])
def test_no_other_entry_is_valid_and_no_commitment_is_signed(rules):
    world = World().open()
    world.peer.add()
    take, pay = world.take(), Pay(world.payment())
    world.lower_rules(rules)
    upgrade = Upgrade(RULES)
    for steps in ((), (take,), (pay,), (upgrade, pay), (pay, upgrade), (Upgrade(3),), (Upgrade(RULES + 1),)):
        assert tag_of(world.apply, *steps) == Tag.LOG_STEP
    assert tag_of(validator.check_offered, world.group, world.state, take.offered) == Tag.LOG_STEP
    world.commit(upgrade, by=range(world.group.w), told=world.everyone)
    assert tag_of(world.apply, upgrade) == Tag.LOG_STEP
    world.commit(take, pay)


def test_an_upgrade_that_was_stored_with_statements_is_still_valid():
    world = World().open()
    world.lower_rules(3)
    assert world.apply(Upgrade(RULES, (Verdict(0, bytes(64)),))) == world.apply(Upgrade(RULES))
