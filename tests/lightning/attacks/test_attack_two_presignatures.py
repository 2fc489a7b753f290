"""Attack 4: repeat an entry or restart a signer, for two pre-signatures under one lock.

With two, our exit would also complete a commitment that no member has seen certified. The members are real nodes.
"""

import pytest
from worlds.channel_log import tag_of
from worlds.channel_members import World

from cluster.features.channels.protocol.members.orders import NONCES_GONE
from cluster.features.channels.signer.following import Follower
from lightning.log.steps import Rename


def repeat(world):
    for i in world.signers:
        world.members[i].acknowledge(world.entries[-1])


def restart_and_repeat(world):
    for i in world.signers:
        world.members[i].restart()
    repeat(world)


def two_takes(world, trick):
    """Return two pre-signed takes of commitment 1: one that changes nothing, and one with an HTLC."""
    world.commit(Rename(world.channel.id, world.named()))
    first = world.take()
    trick(world)
    world.peer.add()
    return first, world.take()


def make_a_nonce_for_every_repeat(monkeypatch, *, forgets):
    propose = Follower.propose

    def careless(self, order, turn):
        acked = propose(self, order, turn)
        if forgets:
            self._secrets._last_exit.clear()
        self._make_exit_nonces(self._membership.promises.last, turn)
        return acked

    monkeypatch.setattr(Follower, "propose", careless)


TRICKS = pytest.mark.parametrize("trick", [repeat, restart_and_repeat])


@TRICKS
def test_a_signer_makes_one_nonce_for_a_lock(trick):
    world = World().open()
    assert tag_of(two_takes, world, trick) == NONCES_GONE
    world.commit(Rename(world.channel.id, world.named()))  # the next lock serves, so the channel goes on
    world.receive()


def test_a_spent_nonce_signs_no_second_commitment():
    world = World().open()
    nonces, first = world._exit_nonces(), world.offered()
    world.peer.add()
    second, member = world.offered(), world.members[0]
    part = member.presign(None, None, (), first, nonces)
    assert tag_of(member.presign, None, None, (), second, nonces) == NONCES_GONE
    assert member.presign(None, None, (), first, nonces) == part


@TRICKS
def test_without_that_rule_one_exit_completes_two_commitments(trick, monkeypatch):
    world = World().open()
    make_a_nonce_for_every_repeat(monkeypatch, forgets=trick is repeat)
    first, second = two_takes(world, trick)
    hidden = world.apply(second).channel(world.channel.id).ours[-1]
    world.commit(first)
    certified = world.channel.ours[-1]
    openings = world.exit_openings(certified, [0, 2])
    exits = [world.exit_tx(commitment, openings) for commitment in (certified, hidden)]
    assert all(exits) and exits[0].txid() != exits[1].txid()
