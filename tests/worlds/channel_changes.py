"""A cluster with a channel whose members change, by the owners' approvals and real resharing."""

import dataclasses
import os
from copy import copy, deepcopy
from functools import cache
from unittest.mock import patch

import pytest
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.members import DAY_MS, MemberWorld
from worlds.nested import fresh
from worlds.nodes import NodeWorld
from worlds.policed import FRIENDS

from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.handover import AskHandover
from cluster.features.channels.protocol.members.orders import (
    NOT_READY,
    AskExit,
    CatchUp,
    Done,
    Orders,
    Propose,
    Refused,
)
from cluster.features.channels.signer.part import channels_of
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Texts
from curve import SecretScalar
from frost.locks import unlock
from lightning.book import Purpose
from lightning.log.certificates import certificate_of
from lightning.log.sessions import label_of
from lightning.log.steps import Entry, Handover
from lightning.log.validator import apply
from lightning.values import encode

ANY_INVOICE = "      velocity: {window: 24h, sum: 200_000sat, per: kind}\n"
MORE = pytest.mark.skipif(
    os.environ.get("ASSENT_MEMBER_CHANGES") != "all", reason="set ASSENT_MEMBER_CHANGES=all"
)


class Changing(Cluster, NodeWorld):
    """A successor sits in the seat `new`, or as named. `group` is the newest that the host knows."""

    def settle(self, ms=1_200):
        MemberWorld.settle(self, ms)

    def perform(self, name, step):
        super().perform(name, step)
        if name == HOST and self.is_built and self.seats[HOST].machine is not None:
            self.group = self.hosted().parts.group

    def _running_nodes(self):
        return [name for name in super()._running_nodes() if channels_of(self.node(name)) is not None]

    def _look(self, name):
        if channels_of(self.node(name)) is not None:
            super()._look(name)

    @property
    def state(self):
        """The host's certified state."""
        return self.hosted().parts.records.state

    def state_at(self, name):
        return self.member(name).membership.state

    # The owners.

    def replacement(self, old, new="new", way=Exit.RETIRED, proposer="node0"):
        return self.node_edits(proposer, self.new_node(new, replaces=old), **{old: way})

    def approve(self, edits, proposer="node0"):
        """Have the owners of all running nodes approve a change, and wait for its roster link."""
        proposal_id, roster = self.propose_members(proposer, edits), self.roster_store(proposer).roster
        voters = (name for name in self._running_nodes() if name != proposer and roster.node(self.key(name)))
        self.vote(proposal_id, *voters)
        self.advance(15 * DAY_MS)
        assert self.run(lambda: self.roster_store(HOST).linked(proposal_id))

    def admit_node(self, seat, policy=FRIENDS, source=HOST, has_backend=True):
        """Start a successor with its predecessor's policy, but for the budget, which a new node has used up."""
        self.has_backend = has_backend
        super().admit_node(seat, policy, source)
        profiles, at_ms = self.node(seat).policies.profiles, self.now.wall_ms
        text = self.node("node0").policies.profiles.kept[self.wallet.wallet_id].text
        assert ANY_INVOICE in text
        record = profiles.entry_of(
            Texts(text.replace(ANY_INVOICE, "")), self.wallet.wallet_id, at_ms=at_ms, policy_ms=at_ms
        )
        self.write(seat, note(record, self.wallet.wallet_id))
        self.restart(seat)

    has_backend = True

    def restart(self, name):
        super().restart(name)
        if (
            self.is_built
            and name in self.node_names
            and channels_of(self.node(name)) is None
            and self.has_backend
        ):
            self.see_chain(name)

    def deal(self, old, new="new", way=Exit.RETIRED):
        """Replace a member until the new shares are final everywhere, while the host is kept from handing over."""
        self.tamper = lambda member, order, reply: (
            Refused(NOT_READY, "no") if isinstance(order, AskHandover) else reply
        )
        if way is not Exit.RETIRED:
            self.stop(old)
        self.approve(self.replacement(old, new, way))
        self.admit_node(new)
        self.wait(lambda: all(self.is_final(name, self.wallet) for name in (HOST, new, *self.members_now())))
        self.tamper = None
        return self

    def members_now(self):
        """Return the seats of the running members of the host's group."""
        return [name for name in self._running_nodes() if self.key(name) in self.group.members]

    def resume(self, new="new"):
        """Wait until the log goes on with a newcomer, and the peer is back."""
        self.wait(lambda: self.key(new) in self.group.members and self.hosted().parts.log.is_working)
        self.wait(lambda: all(self.member(name).membership.is_ready for name in self.members_now()))
        self.wait(lambda: self.state_at(new).retiring is None and self.connection is not None)
        self.settle(3_000)
        return self

    def replace(self, old, new="new", way=Exit.RETIRED):
        return self.deal(old, new, way).resume(new)

    # The test as a hostile host.

    def command(self, name, order, sender=HOST):
        """Give a node one order, and return its reply."""
        ids = {"wallet_id": self.wallet.wallet_id, "session_id": fresh()}
        step = self.tell(name, Kind.CHANNEL_ORDERS, ChannelPayload(encode(Orders((order,)))), sender, **ids)
        return next(body.replies[0] for header, body in self.replies(name, step.send) if body.replies)

    def handover_entry(self, epoch=None):
        """Return the entry with `members` on top of node0's state."""
        membership = self.member("node0").membership
        epoch = epoch or self.shares("node0", self.wallet).current.id
        return Entry(membership.state.height + 1, membership.certificate, (Handover(epoch),))

    def withhold(self):
        """Stop the host, get `members` certified, and return the order that would show that. Nobody is shown."""
        self.stop(HOST)
        self.settle(3_000)
        entry, membership = self.handover_entry(), self.member("node0").membership
        old, state = membership.group, apply(membership.group, membership.state, entry)
        acks = [self.command(name, Propose(entry)).ack for name in self.node_names[: old.n]]
        return CatchUp(state, certificate_of(old, entry, state, acks))

    def show(self, certified, *names):
        for name in names:
            assert self.command(name, certified) == Done()
        self.settle(3_000)

    def hostile_opening(self, name, channel):
        """Return a node's opening of the newest exit lock, of which it keeps no record."""
        secrets, lock = ChannelSecrets.of(self.seats[name].vault), channel.ours[-1].signers.exit_lock
        return secrets.opening(self.group, Purpose.EXIT, channel.proposal.book.id, lock)

    def exit_openings(self, *names):
        """Ask nodes for the exit lock, and return the openings by epoch and index."""
        asks = ChannelPayload(encode(Request(CloseChannel(self.channel_id, True))))
        request = self.signed(
            "client", Kind.CHANNEL_REQUEST, HOST, asks, DAY_MS, wallet_id=self.wallet.wallet_id
        )
        openings = {}
        for name in names:
            membership = self.member(name).membership
            if not isinstance(reply := self.command(name, AskExit(self.channel_id, request)), Refused):
                openings.setdefault(membership.group.epoch, {})[membership.index] = reply.point
        return openings

    def unlocks(self, channel, openings):
        """Return True if these openings, by index, complete the channel's newest commitment."""
        lock, group = channel.ours[-1].signers.exit_lock, group_of(self.wallet)
        label = label_of(group, channel, Purpose.EXIT, lock)
        return len(openings) >= group.t and unlock(group.t, openings, lock.data, label) is not None

    def fork(self):
        """Return a new cluster with the same disks, peer and chain, whose machines have just started."""
        other, running = copy(self), [name for name, seat in self.seats.items() if seat.machine is not None]
        vars(other).update(
            {key: copy(it) for key, it in vars(self).items() if isinstance(it, dict | list | set)}
        )
        other.seats = {
            name: dataclasses.replace(seat, machine=None, disk=list(seat.disk), told=[], said=[])
            for name, seat in self.seats.items()
        }
        with patch.object(SecretScalar, "__deepcopy__", lambda secret, memo: secret, create=True):
            other.peer, other.blocks = deepcopy((self.peer, self.blocks))
        other.watch, other._wire, other.connection = other.new_watch(), [], None
        for name in running:
            other.restart(name)
        return other


@cache
def _dealt(t, n):
    cluster = Changing(t, n).accept()
    cluster.exchange()
    assert cluster.be_paid(cluster.invoice(20_000_000))
    return cluster.deal(f"node{n - 1}")


def dealt(t=3, n=4):
    """Return a cluster with a used channel, whose last member's successor has final shares and no certificate yet."""
    return _dealt(t, n).fork()
