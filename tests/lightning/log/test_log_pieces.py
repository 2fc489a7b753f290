"""The hash of a state by its head and pieces, and the limits that differ between versions of the rules."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import tag_of
from worlds.full_wallet import BIG, FullWallet

from lightning.book import MAX_BITS
from lightning.log import handover, sizes, validator
from lightning.log import state as states
from lightning.log.certificates import check_certified, sign_ack, state_hash
from lightning.log.paying import free_places
from lightning.log.state import State
from lightning.log.steps import Entry, NamedSigners, Resume
from lightning.log.tags import Tag
from lightning.values import decode, digest, encode


@pytest.fixture(scope="module")
def world():
    return FullWallet()


@pytest.mark.parametrize("rules", [1, 2, 3])
def test_older_rules_hash_the_whole_state(world, rules):
    state = replace(world.state, rules=rules)
    assert state_hash(world.group, state) == digest("state", (world.group, state))


def test_the_hash_fixes_each_piece_their_order_and_the_shared_fields(world):
    full = world.full
    others = (
        full,
        full.with_channel(replace(full.channels[77], signed_at=1)),
        replace(full, channels=full.channels[::-1]),
        replace(full, accepted=(replace(full.accepted[0], preimage=None), *full.accepted[1:])),
        replace(full, accepted=full.accepted[::-1]),
        replace(full, payments=full.payments[::-1]),
        replace(full, entered=()),
    )
    assert len({state_hash(world.group, state) for state in others}) == len(others)


def test_only_a_changed_channel_is_hashed_again(world, monkeypatch):
    state_hash(world.group, world.full)
    hashed, changed = [], replace(world.full.channels[5], signed_at=1)
    monkeypatch.setattr(states, "digest", lambda domain, value: hashed.append(value) or bytes(32))
    state_hash(world.group, world.full.with_channel(changed))
    assert hashed == [changed]


@pytest.mark.parametrize(("rules", "tag"), [(3, Tag.LOG_CERTIFICATE), (4, None)])
def test_under_older_rules_no_member_lists_more_than_32_channels(world, rules, tag):
    listed = [bytes(32)] * 33
    shown = world.certified(State(5, rules), listed)
    assert tag_of(check_certified, world.group, shown.state, shown.certificate) == tag
    retirement = handover.sign_retirement(world.group, shown.state, 0, listed, world.members[0].sign)
    assert tag_of(handover.check_retirement, world.group, shown.state, retirement) == tag


@pytest.mark.parametrize(("rules", "held", "free"), [(3, 256, 0), (4, 128 * 30, 256)])
def test_the_payments_of_all_full_channels_leave_places_for_others(world, rules, held, free):
    assert free_places(State(5, rules, payments=world.full.payments[:held])) == free


def largest_resume(world):
    """Return the new members, the state that they take over, and their first entry."""
    old, ids = world.group, [channel.id for channel in world.full.channels]
    new = replace(old, epoch=b"e" * 32, sharings=(old,))
    state = replace(world.full, epoch=new.epoch, retiring=b"", handed_at=BIG)
    lock = world.named().exit_lock
    lock = replace(
        lock, lock=replace(lock.lock, number=2**MAX_BITS - 1), branch=(bytes(32),) * (MAX_BITS + 1)
    )
    step = Resume(
        tuple(handover.sign_retirement(old, state, m.index, ids, m.sign) for m in world.members),
        tuple((key, NamedSigners(world.everyone, lock)) for key in ids),
    )
    return new, state, Entry(BIG + 1, world.certified(state).certificate, (step,))


def test_the_largest_resume_fits_an_entry(world):
    new, state, entry = largest_resume(world)
    assert validator.apply(new, state, decode(encode(entry), Entry)).retiring is None


@pytest.mark.parametrize("has_rule", [True, False])
@pytest.mark.parametrize("padded", ["certificate", "resume"])
def test_a_member_that_lists_invented_channels_makes_no_entry_too_large(world, padded, has_rule, monkeypatch):
    if not has_rule:
        monkeypatch.setattr(sizes, "MAX_CHANNELS", 2**20)
    new, state, entry = largest_resume(world)
    invented, sign = [number.to_bytes(32) for number in range(7_000)], world.members[0].sign
    acks, retirements = entry.certificate.acks[1:], entry.steps[0].retirements[1:]
    # Like the host, use the hostile member's statement if it passes its check.
    if padded == "resume":
        retirement = handover.sign_retirement(world.group, state, 0, invented, sign)
        if tag_of(handover.check_retirement, world.group, state, retirement) is None:
            retirements = retirement, *retirements
    else:
        ack = sign_ack(world.group, Entry(BIG, None), state, 0, bytes(32), invented, sign)
        if tag_of(check_certified, new, state, replace(entry.certificate, acks=(ack, *acks))) is None:
            acks = ack, *acks
    step = replace(entry.steps[0], retirements=retirements)
    entry = Entry(entry.height, replace(entry.certificate, acks=acks), (step,))
    assert (len(encode(entry)) <= validator.MAX_ENTRY_BYTES) == has_rule
    assert tag_of(validator.apply, new, state, entry) == (None if has_rule else Tag.LOG_STEP)
