"""A `channels.Cluster` in which either coordinator can be the host, and any machine can lose its disk."""

from functools import partial
from types import SimpleNamespace

from worlds.channel_client import Hosted
from worlds.channel_members import HOST, OTHER, Nodes
from worlds.channels import DAY_MS, NODE_KEY, REDIAL_MS, Shelf
from worlds.controlled import call
from worlds.nested import fresh

from assent._device.recover.coordinator import coordinator_records
from cluster.admin.control.channel_requests import ApproveHost
from cluster.admin.status.node_facts import backup_file_of
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host import ports
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.host_requests import AskHost, NameHost
from cluster.features.channels.protocol.clients.requests import Request
from cluster.features.channels.protocol.members.hosts import HostChange
from cluster.features.channels.protocol.members.orders import Orders
from cluster.features.channels.signer.recovery.backups import notes_record, restored_notes
from cluster.protocol.members.copies import history_of, open_backup
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import encode as encode_roster
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import Anchored
from cluster.protocol.records.table import note
from cluster.protocol.wallets.backup_channels import channels_in
from cluster.signer.node.recovery.recovering import recovery_records
from curve import SecretScalar, tagged_hash
from lightning.node_key import NodeKey
from lightning.values import encode
from lightning.wire import messages as wire

OWN_KEYS = {HOST: NODE_KEY, OTHER: NodeKey(SecretScalar.from_bytes(tagged_hash("test/node key", b"spare")))}


class _Books(Shelf):
    def add_piece(self, group, header, offset, data):
        if header.id in self:
            return 2**30
        return super().add_piece(group, header, offset, data) if data else 0


class Hosts(Hosted):
    """Requests go to `host`. The peer takes only calls with the first node id, and closes if it is asked to."""

    def __init__(self, t=2, n=3, **options):
        self.host, self.caller, self.attached, self.calls = HOST, None, {}, []
        self.shelves = {HOST: _Books(), OTHER: _Books()}
        super().__init__(t, n, spare=True, **options)
        self.shelves[HOST] |= self.books
        self.books, reestablish = self.shelves[HOST], self.peer._on_ChannelReestablish

        def close_if_asked(message):
            if message.next_commitment:
                return reestablish(message)
            assert wire.nonce_for(message, self.peer.terms.txid)
            return self.peer.broadcast.append(self.peer.commitment_tx())

        self.peer._on_ChannelReestablish = close_if_asked

    # The coordinators' processes.

    def running_host(self, name):
        machine = self.seats[name].machine
        return None if machine is None else host_of(machine)

    def hosted(self, name=None):
        return super().hosted(name or self.host)

    def stop(self, name):
        connection = self.connection, self.to_peer
        super().stop(name)
        if self.is_built:
            self.connection, self.to_peer = (None, []) if name == self.caller else connection

    def perform(self, name, step):
        if name not in OWN_KEYS or not self.is_built:
            return super().perform(name, step)
        assert not [notice for notice in step.notify if notice.code == Trouble.FAULT], step.notify
        Nodes.perform(self, name, step)
        if (host := self.running_host(name)) is None:
            return None
        if self.attached.get(name, (None,))[0] is not host:
            host.give_key(OWN_KEYS[name])
            self.attached[name] = host, None
        key = host.node_key
        if (key and key.node_id) != self.attached[name][1]:
            host.detach()
            self.connection = None if name == self.caller else self.connection
            self.attached[name] = host, key and key.node_id
            if key is not None:
                host.attach(key, "", self.shelves[name], self.graph)
        self.to_peer += [each for each in host.take_actions() if each.connection == self.connection]
        return None

    def tell_host(self, event):
        coordinator = self.seats[self.caller or self.host].machine
        handle = partial(host_of(coordinator).handle, event)
        self.perform(self.caller or self.host, coordinator.visited(handle, self.now, self.entropy()))

    def connect(self, name=None):
        self.caller = name or self.host
        super().connect()

    def _dial(self):
        if self.now.monotonic_ms < self._dial_at_ms:
            return False
        self._dial_at_ms = self.now.monotonic_ms + REDIAL_MS
        for name in OWN_KEYS:
            host = self.running_host(name)
            if address := host and host.wanted().get(self.peer.node_id):
                self.calls.append((name, address))
                if self.connection is None and self.is_peer_up and self.attached[name][1] == self.node_id:
                    self.connect(name)
                elif self.connection is None:
                    self.caller = name
                    self.tell_host(ports.Unreachable(self.peer.node_id, "connection refused"))
        return True

    # The client and the owners.

    def _ask(self, kind, asks, request_id, to, **options):
        return super()._ask(kind, asks, request_id, self.host if to == HOST else to, **options)

    def about_host(self, asks=None, to=None):
        return Hosted._ask(self, Kind.CHANNEL_REQUEST, Request(asks or AskHost()), None, to or self.host)

    def change_to(self, name, ahead_ms=0):
        return HostChange(self.now.wall_ms + ahead_ms, self.seats[name].identity.public)

    def naming(self, change, sender="client"):
        """Return a signed request for a change."""
        body = ChannelPayload(encode(Request(NameHost(change))))
        ids = {"wallet_id": self.wallet.wallet_id, "request_id": fresh()}
        return self.signed(sender, Kind.CHANNEL_REQUEST, OTHER, body, DAY_MS, **ids)

    def ask_owners(self, name):
        """Name a coordinator, and wait until the running members show that to their owners."""
        answer = self.about_host(NameHost(self.change_to(name)), name)
        assert answer.refused is None, answer
        self.wait(lambda: all(answer.asked in self.member(n).hosts.waiting(0) for n in self._running_nodes()))

    def approve(self, name, *owners):
        for owner in owners:
            call(self, owner, ApproveHost("", name), as_owner=True)

    def hand_to(self, name, owners=None):
        self.ask_owners(name)
        self.approve(name, *owners or self._running_nodes()[: self.group.t])
        self.host = name
        self.wait(lambda: self.hosted().succession.term.has_begun)

    def order_of(self, sender, name, order):
        """Return a member's reply to an order that a coordinator has made up, or None."""
        ids = {"wallet_id": self.wallet.wallet_id, "session_id": fresh()}
        self._senders[sender] = self.seats[sender].machine._message_signer
        step = self.tell(name, Kind.CHANNEL_ORDERS, ChannelPayload(encode(Orders((order,)))), sender, **ids)
        return next((reply for _, each in self.replies(name, step.send) for reply in each.replies), None)

    def told(self, name, code):
        return [notice.text for notice in self.seats[name].told if notice.code == code]

    # Losses.

    def backup(self, name="node0"):
        node, judge = self.node(name), self.watch.judges[name].inner
        [plan] = (
            plan for plan in node.keygen.plans.values() if plan.charter.wallet_id == self.wallet.wallet_id
        )
        return backup_file_of(node, judge, encode_roster(self.roster), plan).file.encode()

    def recover(self, name, backup):
        """Start a member or a coordinator with a new disk, from its keys and a backup file."""
        read, seat = open_backup(backup), self.seats[name]
        if name in OWN_KEYS:
            records = coordinator_records(history_of(read[0]))
            self.shelves[name].clear()
        else:
            sealing_key = tagged_hash("test/seal", name.encode())
            keys = SimpleNamespace(secrets=partial(self._secrets, name), sealing_key=lambda: sealing_key)
            entry, at_ms = self.roster.node(seat.identity.public), self.now.wall_ms
            records = recovery_records([read], keys, entry, at_ms=at_ms, random=bytes)
            self.watch.signed_spends.pop(name, None)
            kept, _ = restored_notes(self.group, channels_in(backup)[0])
            records.append(note(notes_record(kept, at_ms), self.wallet.wallet_id))
        self.stop(name)
        seat.disk, seat.anchor, seat.previous = records, Anchored(), None
        self.restart(name)
