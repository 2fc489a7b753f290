# tier: all
"""Machines go back to one copy together with their anchors, so that only the peer knows that their state is old."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST, OTHER
from worlds.channels import Cluster
from worlds.nested import fresh

from assent._client.channels.closing.close_outcome import CloseWatch
from assent._client.channels.events import ClosingPlanned
from assent._client.channels.following import Follower
from assent._client.channels.listing import channel_list
from assent._client.channels.status.health import health_of
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host import ports
from cluster.features.channels.protocol.clients.requests import PEER_AHEAD
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.revocation import STATE_OLD
from lightning.wire import messages as wire


class Restored(Cluster):
    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.open().pay_peer()

    def pay_peer(self):
        assert self.pay_invoice(self.peer_invoice(10_000_000)[0]).preimage
        self.run(ms=2_000)

    def copy(self, *names):
        running = [name for name in (HOST, OTHER, *self.node_names) if self.seats[name].machine]
        return {name: (list(self.seats[name].disk), self.seats[name].anchor) for name in names or running}

    def restore(self, copies):
        for name, (disk, anchor) in copies.items():
            self.stop(name)
            self.seats[name].disk, self.seats[name].anchor = list(disk), anchor
        self._entries.clear()
        for name in copies:
            self.restart(name)

    def move_on(self):
        """Make a payment, and return a copy from before it. The peer then waits to be asked, as Eclair does."""
        copies = self.copy()
        self.pay_peer()
        self.peer._on_ChannelReestablish = lambda message: None
        return copies

    def roll_back(self):
        self.restore(self.move_on())
        self.run(ms=15_000)
        return self

    def greet_with(self, change):
        connected = self.peer.connected

        def changed():
            connected()
            self.peer.outbox[:] = change(*self.peer.outbox)

        self.peer.connected = changed

    def approve_on_members(self):
        for name in self._running_nodes():

            def approve(turn, name=name):
                self.member(name).exits.approve(self.channel_id, turn)

            self.perform(name, self.node(name).visited(approve, self.now, self.entropy()))

    def errors(self):
        return [message for message in self.peer.heard if isinstance(message, wire.Error)]

    def informed(self):
        return [name for name in self._running_nodes() if self.member(name).membership.revocations]

    def findings(self):
        return [each.code for each in health_of(self.wallet, self.roster, self.status(), None).findings]

    def assert_no_exit(self):
        self.run(ms=45_000)
        assert not self.blocks.mempool
        assert not any(self.member(name).membership.promises.opened for name in self._running_nodes())


def test_a_forced_close_is_refused_and_the_peers_commitment_is_swept():
    cluster = Restored().roll_back()
    refused = cluster.close(force=True).refused
    cluster.assert_no_exit()
    assert refused.tag == cluster.close().refused.tag == cluster.shown().trouble.tag == STATE_OLD
    assert len(cluster.errors()) == 1 and "channel-at-risk" in cluster.findings()
    assert all(cluster.member(name).warnings for name in cluster.node_names)
    listing = channel_list(cluster.wallet, cluster.roster, cluster.status())
    assert listing.sendable_msat == listing.receivable_msat == 0
    watch = CloseWatch(Follower(None, cluster.channel_id, cluster.status(), None), force=True, raised_sats=0)
    assert watch._failure(listing.channels[0]).code == "channel-refused"

    before_sats, theirs = cluster.balance_sats(), cluster.peer.commitment_tx()
    cluster.blocks.offer(theirs)
    cluster.finish()
    assert cluster.balance_sats() > before_sats + max(output.sats for output in theirs.outputs) - 2_000
    assert "channel-at-risk" not in cluster.findings()
    assert not any(cluster.member(name).warnings for name in cluster.node_names)


def test_the_proof_outlasts_snapshots_restarts_and_the_host():
    cluster = Restored(spare=True).listen().roll_back()
    cluster.is_peer_up = False
    for name in (HOST, *cluster.node_names):
        cluster.snapshot(name)
    cluster.restart(HOST)
    assert cluster.shown().trouble.tag == STATE_OLD
    cluster.stop(HOST)
    cluster.restore(cluster.copy())
    cluster.run(ms=15_000)
    cluster.close(force=True, to=OTHER)
    cluster.assert_no_exit()
    assert cluster.shown(OTHER).trouble.tag == STATE_OLD


def test_an_htlc_that_is_overdue_in_the_copy_causes_no_exit():
    cluster = Restored().listen()
    invoice = cluster.invoice(5_000_000)
    cluster.pay_peer()
    cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    copies = cluster.copy()
    cluster.wait(lambda: cluster.peer.is_quiet)
    cluster.move_on()
    cluster.mine(140)
    cluster._dial_at_ms = cluster.now.monotonic_ms + 7_000  # the members are ready before the peer answers
    cluster.restore(copies)
    cluster.assert_no_exit()
    assert all(cluster.member(name).claiming.is_overdue(cluster.channel_id) for name in cluster.node_names)
    assert cluster.errors()


@pytest.mark.parametrize("source", ["host", "fellows"])
def test_a_member_that_wakes_later_gets_the_proof(source):
    cluster = Restored(3, 4)
    cluster.restore(cluster.move_on())
    cluster.stop(sleeper := cluster.node_names[3])
    cluster.wait(cluster.errors)
    if source == "fellows":
        cluster.listen().stop(HOST)
    cluster.restart(sleeper)
    assert cluster.run(lambda: sleeper in cluster.informed(), ms=10_000)


def test_a_proof_counts_although_an_error_follows_and_the_connection_ends():
    cluster = Restored()
    cluster.is_peer_up = False
    cluster.roll_back().connect()
    number, [greeting] = cluster.connection, cluster.peer.outbox
    events = [ports.Received(number, each) for each in (greeting, wire.Error(cluster.peer.id, b"sync error"))]
    cluster.connection = None

    def at_once(turn):
        for event in (*events, ports.Disconnected(number, "closed")):
            host_of(cluster.coordinator).handle(event, turn)

    cluster.perform(HOST, cluster.coordinator.visited(at_once, cluster.now, cluster.entropy()))
    cluster.wait(lambda: len(cluster.informed()) == 3)


def test_a_commitment_that_was_signed_before_the_proof_is_not_broadcast_again():
    cluster = Restored().listen()
    cluster.is_peer_up = False
    cluster.roll_back().close(force=True)
    cluster.wait(lambda: cluster.blocks.mempool)
    revoked = next(iter(cluster.blocks.mempool.values()))
    cluster.run(ms=2_000)
    cluster.connect()
    cluster.wait(cluster.errors)
    cluster.blocks.mempool.clear()
    cluster.snapshot(cluster.node_names[0])
    cluster.restore(cluster.copy(*cluster.node_names[:2]))
    cluster.run(ms=45_000)
    assert not cluster.blocks.mempool and cluster.shown().phase is ChannelPhase.OPEN

    work, theirs = cluster.member(cluster.node_names[0]).claiming.chain_work(), cluster.peer.commitment_tx()
    trace = cluster.blocks.trace(work.watches[0])
    assert work.to_broadcast(cluster.channel_id, trace, revoked) == []
    assert work.to_broadcast(cluster.channel_id, trace, theirs) == [theirs]


def test_the_channel_goes_on_if_only_the_host_was_behind():
    cluster = Restored()
    copies = cluster.copy(HOST)
    cluster.pay_peer()
    cluster.restore(copies)
    cluster.connect()
    cluster.run(ms=30_000)
    assert cluster.hosted().parts.channels[cluster.channel_id].proof
    assert not cluster.errors() and cluster.shown().trouble is None
    cluster.pay_peer()
    cluster.close(force=True)
    cluster.finish()


@pytest.mark.parametrize(
    ("ahead", "secret"), [(1, None), (2, bytes(32)), (2**40, fresh())], ids=["old", "zero", "far"]
)
def test_a_false_secret_only_brings_a_warning(ahead, secret):
    cluster = Restored()
    cluster.greet_with(
        lambda it: [
            replace(
                it, next_revocation=it.next_revocation + ahead, your_last_secret=secret or it.your_last_secret
            )
        ]
    )
    cluster.cut()
    cluster.run(ms=15_000)
    cluster.is_peer_up = False
    cluster.restart(HOST)
    [info] = channel_list(cluster.wallet, cluster.roster, cluster.status()).channels
    assert info.trouble_code == PEER_AHEAD and "channel-at-risk" in cluster.findings()
    assert info.trouble in ClosingPlanned(info, None).describe()
    assert "add --force" not in str(CloseWatch(None, force=False, raised_sats=0)._unsigned(info))
    assert not cluster.errors() and not cluster.informed()
    cluster.close(force=True)
    cluster.finish()


def test_a_host_without_the_book_warns_and_checks_the_secret_once_it_has_it():
    cluster = Restored()
    copies = cluster.move_on()
    cluster.books.clear()
    cluster.restore(copies)
    cluster.run(ms=15_000)
    assert cluster.shown().trouble.tag == PEER_AHEAD and not cluster.errors()
    cluster.upload(0)
    cluster.wait(cluster.errors)
    assert len(cluster.informed()) == 3
