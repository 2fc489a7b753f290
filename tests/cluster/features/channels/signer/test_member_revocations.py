"""A hostile host shows a member true and false secrets of our commitments."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import OTHER
from worlds.nested import fresh

from cluster.features.channels.protocol.members import orders, payment_orders, signing_orders
from cluster.features.channels.protocol.members.exits import complete_exit
from cluster.features.channels.protocol.members.orders import ShowRevocation
from frost.locks import opening, unlock
from lightning.book import BOOK_TAG, Purpose, lock_label
from lightning.revocation import STATE_OLD, RevocationProof
from lightning.values import Refusal
from tests.cluster.features.channels.signer.paying.test_member_preimages import World, standing_kinds


def proof_of(world, number, purpose=Purpose.SECRET):
    """Open a lock with the members' shares, as they did before they lost their newer records."""
    proven = world.book.proven(purpose, number)
    label = lock_label(world.group.key, purpose, world.book.header.id, number)
    shares = (member.seat.vault.key_share(world.wallet.wallet_id) for member in world.members)
    points = {share.signer_id: opening(share, proven.lock.data, label) for share in shares}
    secret = unlock(world.group.t, points, proven.lock.data, label)
    return RevocationProof(world.channel.id, secret, proven)


def outdate(world, member):
    member.ask(ShowRevocation(proof_of(world, world.channel.ours[-1].number)))


def exit_order(world):
    return orders.AskExit(world.channel.id, world.close_request(force=True))


def test_a_false_proof_changes_nothing():
    world = World().open()
    member, true, later = world.members[0], proof_of(world, 0), proof_of(world, 5)
    records = len(member.seat.disk)
    for false in (
        replace(true, secret=fresh()),
        replace(true, secret=bytes(32)),
        replace(later, secret=true.secret),
        replace(true, proven=replace(later.proven, lock=replace(true.proven.lock, number=5))),
        replace(true, proven=replace(true.proven, branch=())),
        proof_of(world, 5, Purpose.EXIT),
    ):
        assert member.refusal(ShowRevocation(false)) == BOOK_TAG
    assert member.refusal(ShowRevocation(replace(true, channel=fresh())))
    assert len(member.seat.disk) == records
    assert member.ask(exit_order(world)).commitment.number == 0


def test_only_the_highest_proof_is_kept():
    world = World().open()
    member, before = world.members[0], len(standing_kinds(world, world.members[0]))
    for number in (0, 3, 3, 1):
        member.ask(ShowRevocation(proof_of(world, number)), OTHER)
    assert len(standing_kinds(world, member)) == before + 1
    member.restart()
    assert member.member.membership.revocations[world.channel.id].number == 3
    assert member.refusal(exit_order(world)) == STATE_OLD


def test_a_sleeper_that_is_shown_a_true_secret_exits_once_it_is_caught_up():
    world = World(3, 4).open()
    sleeper, world.everyone = world.members[3], (0, 1, 2)
    world.be_offered(world.invoice())
    newest = world.channel.ours[-1]
    for member in world.members:
        member.ask(ShowRevocation(proof_of(world, newest.number - 1)))
    assert sleeper.refusal(exit_order(world)) == STATE_OLD
    sleeper.catch_up(world.state, world.certificate)
    assert sleeper.ask(orders.AskExit(world.channel.id)).commitment == newest
    assert not sleeper.member.warnings
    assert world.members[0].ask(exit_order(world)).commitment == newest


def test_a_revoked_commitment_is_not_taken_for_broadcasting():
    world = World().open()
    openings = {i: world.members[i].ask(exit_order(world)) for i in (0, 1)}
    tx = complete_exit(world.group, world.channel, openings)
    outdate(world, world.members[0])
    assert world.members[0].refusal(orders.Publish(world.channel.id, tx)) == STATE_OLD
    assert world.members[0].refusal(exit_order(world)) == STATE_OLD


def test_no_update_or_close_is_signed_on_a_revoked_state():
    world = World().open()
    member, (close, _) = world.members[0], world.close_order()
    outdate(world, member)
    nonces = world.nonces(signing_orders.Place.THEIR_COMMITMENT)
    theirs = signing_orders.SignCommitment(world.channel.id, 0, nonces, close.peer_nonce)
    assert member.refusal(close) == member.refusal(theirs) == STATE_OLD
    with pytest.raises(Refusal) as refused:
        world.be_offered(world.invoice())
    assert refused.value.tag == STATE_OLD and world.channel.ours[-1].number == 0


def test_no_preimage_is_opened_on_a_revoked_state():
    world = World().open()
    world.commit(step := world.be_offered(world.invoice()))
    order, (outdated, current, _) = payment_orders.AskPreimage(step.invoice.payment_hash), world.members
    outdate(world, outdated)
    current.ask(ShowRevocation(proof_of(world, 0)))
    for member in (outdated, current):
        world.see(member)
    assert outdated.refusal(order) == STATE_OLD
    assert current.ask(order).point
