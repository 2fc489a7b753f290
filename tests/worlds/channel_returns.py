"""Takes records from a member of a channel wallet, and brings it back."""

import os

import pytest
from worlds.channel_log import HEAD
from worlds.channel_members import World

from cluster.features.channels.protocol.members import orders
from cluster.signer.node.owner_commands import ClockConfirmed, QuarantineEnded
from frost.locks import opening
from lightning.book import Lock, Purpose
from lightning.log import sessions
from lightning.log.certificates import certificate_of, sign_ack

longer = pytest.mark.skipif(os.environ.get("ASSENT_STORIES") != "all", reason="set ASSENT_STORIES=all")


def roll_back(nodes, name, disk):
    """Start a node from an old copy of its disk, and let its owner end the quarantine and confirm the clock."""
    nodes.stop(name)
    nodes.seats[name].disk[:] = disk
    nodes.restart(name)
    assert nodes.node(name).heads.quarantine is not None
    nodes.answer(name, QuarantineEnded())
    nodes.answer(name, ClockConfirmed())


def lose(member, disk):
    """Roll back a member whose host is the test, and return the step with which it asks to come back."""
    roll_back(member.world.nodes, member.name, disk)
    return member.report().back


def bring_back(world, member, told=None):
    """Certify a member's `back` step as an honest host does, and show that to the members `told`, or to all."""
    if world.certificate is not None:
        member.ask(orders.CatchUp(world.state, world.certificate))
    steps = (member.report().back,)
    others = [i for i in world.everyone if i != member.index]
    if world.group.w < world.group.n:
        world.commit(*steps, by=others, told=())
    else:
        entry, state = world.entry(*steps), world.apply(*steps)
        acks = tuple(world.members[i].acknowledge(entry, state) for i in others)
        last = member.ask(orders.Propose(entry, acks)).ack
        world.state, world.certificate = state, certificate_of(world.group, entry, state, (*acks, last))
    world.tell(world.everyone if told is None else told)


class Hostile:
    """A real member whose keys also acknowledge, vouch for and open whatever the host wants."""

    def __init__(self, remote):
        self._remote, self._group = remote, remote.world.group

    def __getattr__(self, name):
        return getattr(self._remote, name)

    def acknowledge(self, entry, state=None):
        self.refusal(orders.Propose(entry))  # so that it has its nonces
        return sign_ack(self._group, entry, state, self.index, HEAD, (), self.sign)

    def release(self, channel, ours):
        return self._open(channel, Purpose.SECRET, Lock(ours.number, ours.secret_lock))

    def open_exit(self, channel, wanted=None, shown=None):
        return wanted, self._open(channel, Purpose.EXIT, wanted.signers.exit_lock)

    def _open(self, channel, purpose, lock):
        share = self.seat.vault.key_share(self._group.wallet_id)
        return opening(share, lock.data, sessions.label_of(self._group, channel, purpose, lock))


def with_hostile_member(t=3, n=4):
    """Return real members with an open channel. Member 0 is hostile."""
    world = World(t, n).open()
    world.members[0] = Hostile(world.members[0])
    return world
