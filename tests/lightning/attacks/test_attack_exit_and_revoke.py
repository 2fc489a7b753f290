# tier: quick
"""Attacks 2 and 3: the host, the peer and member 0 want both the secret and the signature of one commitment.

Each attack returns True if it gets them. It runs against the product, and with one rule removed.
"""

from contextlib import suppress

import pytest
from msgspec.structs import replace
from worlds.channel_log import World, tag_of

from lightning.log import commitments, promises, signers
from lightning.log.steps import FactKind, Rename, Sign
from lightning.log.tags import Tag
from lightning.values import Refusal


def hostile():
    return World(3, 4, hostile={0})


def exit_then_revoke():
    world = hostile().open()
    first = world.channel.ours[0]
    tx = world.exit_tx(first, world.exit_openings(first, (0, 1, 2)))
    assert tx
    world.commit(world.take())
    return bool(world.secret(first))


def close_then_revoke():
    world = hostile().open()
    first = world.channel.ours[0]
    assert world.close()
    world.commit(world.take())
    return bool(world.secret(first))


def exit_then_revoke_by_a_later_certificate():
    """Once a member lists the channel no more, an unrelated entry has w vouches for it."""
    world = hostile().open()
    first = world.channel.ours[0]
    assert world.exit_tx(first, world.exit_openings(first, (0, 1, 2)))
    world.commit(world.take())
    world.commit()
    assert not any(ack.listed for ack in world.certificate.acks)
    return bool(world.secret(first))


def revoke_then_exit():
    """Attack 3: the next entry carries a certificate without w vouches, so the old commitment stays live."""
    world = hostile().open()
    first = world.channel.ours[0]
    openings = world.exit_openings(first, (0, 3))
    world.commit(world.take(), told=())
    full = world.certificate
    world.certificate = replace(full, acks=full.acks[:3])
    world.tell((1, 2))
    assert world.secret(first)
    world.certificate = replace(full, acks=full.acks[1:])
    world.commit()
    assert world.channel.must_close and first in world.channel.ours
    return bool(world.exit_tx(first, openings | world.exit_openings(first, (1, 2))))


def vouch_then_exit_before_the_certificate():
    world = hostile().open()
    first = world.channel.ours[0]
    world.commit(world.take(), by=(0, 1, 2), told=())
    tx = world.exit_tx(first, world.exit_openings(first, world.everyone))
    world.tell(world.everyone)
    assert world.secret(first)
    return bool(tx)


def exit_with_a_rival_first_commitment():
    """A second commitment 0 under the next lock needs no vouches, and has the secret of the first."""
    world = hostile()
    world.commit(world.propose())
    world.commit(world.peer.fund())
    take = world.take()
    rival = world.apply(take).channels[0].ours[0]
    tx = world.exit_tx(rival, world.exit_openings(rival, (0, 1, 2), world.entry(take)))
    world.commit(Rename(world.channel.id, world.named()))
    world.commit(world.take(), Sign(world.channel.id), world.seen(FactKind.FUNDED))
    world.commit(world.take())
    assert world.secret(rival)
    return bool(tx)


def exit_by_the_lock_of_a_newer_commitment():
    """Naming a lock again lets the exit with commitment 1 complete the revoked commitment 0 too."""
    world = hostile()
    world.commit(world.propose())
    world.commit(world.peer.fund())
    with suppress(Refusal):
        world.commit(world.take(), Sign(world.channel.id), Rename(world.channel.id, world.named(0)))
        first = world.channel.ours[0]
        world.commit(world.seen(FactKind.FUNDED))
        # The members' own rule of one nonce for a lock is removed too.
        for i in world.signers:
            world.members[i]._make_exit_nonce(world.channel)
        world.commit(world.take())
        return bool(world.secret(first) and world.exit_tx(first, world.exit_openings(first, (0, 1, 2))))
    return False


def lowest_live_lock(choices):
    channel = choices[0].channel
    return replace(choices[0], channel=replace(channel, ours=channel.ours[:1]))


def ignoring_must_close(group, certificate, channel):
    return len(channel.ours) == 2 and commitments.has_enough_vouches(group, certificate, channel.id)


ATTACKS = [
    (exit_then_revoke, promises, "has_opened", lambda *_: False),
    (exit_then_revoke, commitments, "has_enough_vouches", lambda *_: True),
    (close_then_revoke, promises, "has_signed_close", lambda *_: False),
    (exit_then_revoke_by_a_later_certificate, commitments, "is_vouched", ignoring_must_close),
    (revoke_then_exit, promises, "choose_lock", lowest_live_lock),
    (vouch_then_exit_before_the_certificate, promises, "choose_lock", lambda choices: choices[0]),
    (exit_with_a_rival_first_commitment, promises, "check_first_certified", lambda _: None),
    (exit_by_the_lock_of_a_newer_commitment, signers, "check_next_lock", lambda *_: None),
]


@pytest.mark.parametrize("attack", dict.fromkeys(row[0] for row in ATTACKS))
def test_the_attack_fails(attack):
    assert not attack()


@pytest.mark.parametrize(("attack", "module", "rule", "weakened"), ATTACKS)
def test_the_attack_succeeds_without_its_rule(monkeypatch, attack, module, rule, weakened):
    monkeypatch.setattr(module, rule, weakened)
    assert attack()


def test_a_revocation_without_vouches_ends_all_updates_and_leaves_an_exit():
    world = hostile().open()
    world.exit_openings(world.channel.ours[0], (1, 2))
    world.peer.add()
    world.receive()
    world.commit()
    assert tag_of(world.take) == tag_of(world.apply, world.sign()) == Tag.NOT_CLOSED
    newest = world.channel.ours[1]
    assert world.exit_tx(newest, world.exit_openings(newest, (1, 2, 3)))


@pytest.mark.parametrize("is_removed", [False, True])
def test_two_entries_are_certified_at_one_height_only_without_the_rule(monkeypatch, is_removed):
    world = hostile().open()
    if is_removed:
        monkeypatch.setattr(promises, "check_height_is_free", lambda *_: None)
    beneath = world.state, world.certificate
    world.commit(world.take(), by=(0, 1, 2), told=())
    world.state, world.certificate = beneath
    assert tag_of(world.commit, by=(0, 2, 3)) == (None if is_removed else Tag.LOG_ORDER)
