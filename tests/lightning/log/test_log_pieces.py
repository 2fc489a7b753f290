"""The hash of a state by its head and pieces, and its limits."""

import pytest
from msgspec.structs import replace
from worlds.full_wallet import BIG, FullWallet

from lightning.book import MAX_BITS
from lightning.log import handover, validator
from lightning.log import state as states
from lightning.log.certificates import state_hash
from lightning.log.paying import free_places
from lightning.log.state import State
from lightning.log.steps import Entry, NamedSigners, Resume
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


def test_the_payments_of_all_full_channels_leave_places_for_others(world):
    assert free_places(State(5, 4, payments=world.full.payments[: 128 * 30])) == 256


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


def test_a_member_that_lists_invented_channels_makes_no_entry_too_large(world):
    _, _, entry = largest_resume(world)
    for statement in (entry.certificate.acks[0], entry.steps[0].retirements[0]):
        with pytest.raises(ValueError, match="128"):
            decode(encode(replace(statement, listed=(bytes(32),) * 129)), type(statement))
