"""The honest members: real nodes on simulated disks, which sleep, crash, are rolled back, and talk to each other."""

from collections import deque

from worlds.channel_members import HOST, Nodes
from worlds.deleted_history import delete_history
from worlds.evil import admit
from worlds.kept_duties import check_kept
from worlds.watch import Watch
from worlds.world import Seat

from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.orders import Orders
from cluster.features.channels.protocol.reports import Replies
from cluster.features.channels.signer.part import channels_of
from cluster.process.committing import anchor_updater
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import MessageSigner, SignedMessage, stored_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import Anchored
from cluster.signer.node.owner_commands import ClockConfirmed, QuarantineEnded
from cluster.signer.peers.heads import OBJECTION_MS
from lightning.values import decode, encode
from tests.lightning.simulation.backend import Backend

DAY_MS = 86_400_000


class Members(Nodes):
    """The nodes of `start`, with its disks. `commits[i]` has the length of a member's disk after each commit.

    `crash_in` counts the steps until the node that then acts is killed, before or after its commit.
    `blind` has the members whose backends show no witnesses.
    """

    def __init__(self, run, random, honest):
        start = run.start
        vars(self).update(vars(start.nodes))
        self.run, self.honest, self.wallet, self.group = run, honest, start.wallet, group_of(start.wallet)
        self.random, self.watch, self._senders, self._anchoring = random, Watch(), {}, None
        self.seats = {
            name: Seat(name, seat.identity, list(seat.disk), boots=seat.boots, anchor=seat.anchor)
            for name, seat in start.nodes.seats.items()
        }
        self.commits = {i: list(start.commits.get(i, ())) for i in honest}
        self.asleep, self.crash_in, self.wire, self.has_news = set(), 0, deque(), False
        self.backends, self.blind, self.compares_duties = {}, set(), True
        self.claims = {}
        """The kind of each claim that a member has broadcast, by txid."""

    def member(self, i):
        return channels_of(self.node(self.node_names[i])).members[self.wallet.wallet_id]

    def fellows(self, i):
        return channels_of(self.node(self.node_names[i])).fellows

    def signer(self, i):
        return self.seats[self.node_names[i]].identity.sign

    def key(self, i):
        return self.group.members[i]

    # The processes.

    def perform(self, name, step):
        """Commit a step, move the anchor, and queue its messages to other members. Return False after a crash."""
        seat, i = self.seats[name], self.node_names.index(name)
        self.crash_in -= 1
        dies = self.crash_in == 0
        if step.store and not (dies and self.random.random() < 0.5):
            seat.disk.extend(step.store)
            self.commits[i].append(len(seat.disk))
            self.has_news |= any(record.kind.startswith("channel") for record in step.store)
            self._anchoring = seat
            anchor_updater(self, seat.machine)(seat.machine.head)
        if dies:
            self.run.note("crashes", f"member {i}")
            self.boot(i)
            return False
        seat.wake_at_ms = step.wake_at_ms
        self.wire.extend((i, sent) for sent in step.send if sent.addressee in self.group.members)
        return True

    def write(self, head, lineage):
        """Write the anchor of the node that commits."""
        self._anchoring.anchor = Anchored(head, lineage, "")

    def boot(self, i):
        """Start a member from its disk, and wait until it trusts its anchor. Its owner confirms the clock."""
        name, crash_in, self.crash_in = self.node_names[i], self.crash_in, 0
        self.restart(name)
        self.tick(name, OBJECTION_MS)
        self.answer(name, ClockConfirmed())
        # No coordinator answers, so greetings and rollback queries would only cost time.
        self.node(name)._hello_at_ms = self.node(name).heads._query.asked_ms = 2**62
        for coordinator in self.roster.coordinators:
            admit(self.node(name), coordinator.identity)
        self.backends[i] = Backend(self.run.chain, self.run.start.paths, self.run.overhear)
        self.crash_in = crash_in
        self.run.booted(i)

    def roll_back(self, i, records):
        """Give a member an older disk. The anchor shows that, and the owner lets it go on."""
        name, self.crash_in = self.node_names[i], 0
        del self.seats[name].disk[records:]
        self.commits[i] = [length for length in self.commits[i] if length <= records]
        self.boot(i)
        assert self.node(name).heads.quarantine is not None, "the anchor did not show the rollback"
        self.answer(name, QuarantineEnded())

    def delete_history(self, i):
        """Let a member delete all that it may, and start it from what is left."""
        self.crash_in = 0
        deleted = len(delete_history(self, self.node_names[i]))
        self.run.note("deletions of history", f"member {i}, {deleted} records")
        self.run.counts["records deleted"] += deleted
        self.commits[i] = self.commits[i][-1:]
        self.boot(i)

    def _compare_duties(self, i):
        if self.compares_duties:
            check_kept(self.member(i).claiming)
            self.run.counts["comparisons of kept duties"] += 1

    def act(self, i, method, *args):
        """Call an entry point of a node, and return its step, or None if it crashed."""
        name = self.node_names[i]
        step = getattr(self.node(name), method)(*args, self.now, self.entropy())
        return step if self.perform(name, step) else None

    # Orders.

    def signed(self, sender, kind, addressee, body, life_ms=60_000, **ids):
        if sender not in self._senders:
            boot_id = self.entropy()[:16]
            self._senders[sender] = MessageSigner(
                self.seats[sender].identity, self.roster.cluster_id, boot_id
            )
        to, expiry_ms = self.seats[addressee].identity.public, self.now.wall_ms + life_ms
        return self._senders[sender].send(
            kind, to, body, expires_at_ms=expiry_ms, wallet_id=self.wallet.wallet_id, **ids
        )

    def ask(self, i, *orders, sender=HOST):
        """Return a member's replies to a coordinator's orders, or None if it sleeps or crashes."""
        if i in self.asleep:
            return None
        self.look(i)
        body, session_id = ChannelPayload(encode(Orders(orders))), self.entropy()
        signed = self.signed(sender, Kind.CHANNEL_ORDERS, self.node_names[i], body, session_id=session_id)
        step = self.act(i, "receive", self.seats[sender].identity.public, signed.letter, signed.signature)
        # The host has cut the members off from each other until they next meet.
        self.wire.clear()
        if step and step.store:
            self._compare_duties(i)
        for sent in step.send if step else ():
            message = stored_message(SignedMessage(sent.letter, sent.signature))
            if message.header.session_id == session_id:
                return decode(message.body.payload, Replies).replies
        assert step is None, f"member {i} did not answer"
        return None

    def report(self, i):
        """Return what a member reports when the host greets it."""
        self.crash_in, name = 0, self.node_names[i]
        return next(body.report for _, body in self.replies(name, self.greet(name).send) if body.report)

    # The chain.

    def look(self, i):
        """Show a member the chain."""
        backend = self.backends[i]
        backend.is_blind = i in self.blind
        has_blocks = backend.show(self.member(i).claiming, self.now)
        if has_blocks and not self.act(i, "receive_chain", backend.report(self.wallet.wallet_id, self.now)):
            self.look(i)

    def broadcast(self, i):
        """Offer all that a member holds, and return True if the mempool has changed."""
        self.look(i)
        self._compare_duties(i)
        before = set(self.run.chain.mempool)
        self.claims |= self.backends[i].broadcast(self.member(i).claiming)
        self.look(i)
        return before != set(self.run.chain.mempool)
