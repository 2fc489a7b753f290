"""The rules for `members` and `resume`, and which group certifies which state."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import World, tag_of
from worlds.nested import fresh

from lightning.group import UNKNOWN_MEMBERS
from lightning.log import handover, promises, validator
from lightning.log.certificates import check_certified, ends_in
from lightning.log.state import Accepted, InvoiceLock
from lightning.log.steps import CertifiedEntry, Handover, Resume, Upgrade
from lightning.log.tags import Tag

EPOCH = b"e" * 32


def handed_over():
    """Return a world after `members`, and the new group: the same keys in another order."""
    world = World().open()
    world.commit(Handover(EPOCH))
    new = replace(world.group, members=world.group.members[::-1], epoch=EPOCH)
    return world, replace(new, sharings=(world.group, new))


def retirements(world, members=(0, 1, 2)):
    return tuple(
        promises.retire(world.group, world.members[i].promises, i, world.members[i].sign) for i in members
    )


def resumed(world, new, step):
    return validator.apply(new, world.state, world.entry(step))


def test_members_is_the_last_step_of_the_old_members():
    world = World().open()
    assert tag_of(world.apply, Handover(EPOCH), world.seen("closed")) == Tag.LOG_ORDER
    assert tag_of(world.apply, Resume(())) == Tag.LOG_ORDER
    world.commit(Handover(EPOCH))
    assert tag_of(world.apply) == tag_of(world.apply, Resume(retirements(world))) == Tag.LOG_ORDER


def test_a_log_that_was_handed_over_under_lower_rules_resumes_and_then_upgrades():
    world, new = handed_over()
    state = replace(world.state, rules=3)
    resume = Resume(retirements(world))
    assert tag_of(validator.apply_steps, new, state, [Upgrade(4)]) == Tag.LOG_ORDER
    state = validator.apply_steps(new, state, [resume])
    assert tag_of(validator.apply_steps, new, state, [world.seen("closed")]) == Tag.LOG_STEP
    assert validator.apply_steps(new, state, [Upgrade(4)]).rules == 4


def test_members_waits_for_revocations_fundings_and_preimages():
    world = World().open()
    assert tag_of(world.apply, world.take(), Handover(EPOCH)) == Tag.LOG_STEP
    assert tag_of(World().open(we_fund=True, funded=False).apply, Handover(EPOCH)) == Tag.LOG_STEP
    accepted = Accepted(InvoiceLock(fresh(), 1, bytes(129)), ())
    for preimage, tag in ((None, Tag.LOG_STEP), (fresh(), None)):
        state = replace(world.state, accepted=(replace(accepted, preimage=preimage),))
        assert tag_of(handover.hand_over, world.group, state, Handover(EPOCH)) == tag


def test_the_new_group_verifies_what_the_old_one_certified_only_if_it_knows_that():
    world, new = handed_over()
    check_certified(new, world.state, world.certificate)
    assert ends_in(new, CertifiedEntry(world.entries[-1], world.certificate)) == []
    assert tag_of(check_certified, new.bare, world.state, world.certificate) == UNKNOWN_MEMBERS
    assert (
        tag_of(check_certified, new, replace(world.state, retiring=None), world.certificate)
        == Tag.LOG_CERTIFICATE
    )


@pytest.mark.parametrize("members", [(0, 1), (0, 1, 1), (0, 1, 2, 2)])
def test_resume_needs_w_different_old_members(members):
    world, new = handed_over()
    assert tag_of(resumed, world, new, Resume(retirements(world, members))) == Tag.LOG_VERDICTS


def test_a_retirement_counts_only_with_its_list_and_for_its_own_change():
    world, new = handed_over()
    first, *rest = retirements(world)
    other = handover.sign_retirement(
        world.group, replace(world.state, epoch=fresh()), 0, (), world.members[0].sign
    )
    for wrong in (other, replace(first, listed=(fresh(),))):
        assert tag_of(resumed, world, new, Resume((wrong, *rest))) == Tag.LOG_VERDICTS


def test_a_channel_goes_on_only_with_w_vouches_and_new_signers():
    world, new = handed_over()
    signers = ((world.channel.id, world.named()),)
    world.members[0].open_exit(world.channel)
    for members, named, must_close in (
        ((0, 1, 2), signers, True),
        ((1, 2, 3), (), True),
        ((1, 2, 3), signers, False),
    ):
        [channel] = resumed(world, new, Resume(retirements(world, members), named)).channels
        assert channel.must_close is must_close
    assert channel.next_signers.exit_lock.number == world.channel.next_signers.exit_lock.number + 1


def test_resume_names_signers_only_for_the_wallets_channels_and_once_for_each():
    world, new = handed_over()
    named, retired = (world.channel.id, world.named()), retirements(world)
    for more in (named, (fresh(), world.named())):
        assert tag_of(resumed, world, new, Resume(retired, (named, more))) == Tag.LOG_STEP


def test_the_new_members_do_not_hand_the_log_to_themselves():
    world, new = handed_over()
    resume = Resume(retirements(world))
    for epoch, tag in ((EPOCH, Tag.LOG_STEP), (fresh(), None)):
        assert tag_of(validator.apply, new, world.state, world.entry(resume, Handover(epoch))) == tag
