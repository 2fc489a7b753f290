# tier: ci
"""Who gets a connection in the clear, and what travels on it. Remote names lead through a proxy to loopback."""

from contextlib import ExitStack, closing

import pytest
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from worlds.paper_peer import HangUp, PaperPeer, a_chain
from worlds.reports import Reports
from worlds.socks import proxy

from chain.connector import DIRECT, Connector
from chain.dialing import NotEncrypted
from chain.discovery import PublicPeers
from chain.nodes import Nodes
from taproot import Network

BLOCKS = a_chain([b"\x51"] * 3)
TX = Tx(2, 0, [TxIn(OutPoint(b"\x01" * 32, 0))], [TxOut(1_000, b"\x51")])
RAW = TX.serialize(include_witness=True)
V1 = {"speaks_v2": False}


class Internet:
    def __init__(self, stack, folder, patch):
        self._stack, self._folder, self._patch = stack, folder, patch
        self.reports = Reports()

    def peers(self, count, transport=()):
        peers = [self._stack.enter_context(PaperPeer(BLOCKS)) for _ in range(count)]
        for peer in peers:
            peer.transport = dict(transport)
        return peers

    def public(self, *peers):
        self._patch.setattr("chain.discovery.seed_addresses", lambda *_: iter([it.place for it in peers]))
        return self._synced(PublicPeers(self._folder / "peers.sqlite3", Network.REGTEST, DIRECT), DIRECT)

    def named(self, peer, name="node.example"):
        self.proxy = self._stack.enter_context(proxy({name: peer.place[1]}))
        return self._synced([(name, 18444)], Connector(self.proxy.where))

    def _synced(self, addresses, connector):
        nodes = Nodes(self._folder / "headers", Network.REGTEST, addresses, connector, self.reports)
        assert self._stack.enter_context(closing(nodes)).follow().height == 3
        return nodes


@pytest.fixture
def internet(tmp_path, monkeypatch):
    monkeypatch.setattr("chain.dialing._THROTTLED_S", 0)
    with ExitStack() as stack:
        yield Internet(stack, tmp_path, monkeypatch)


def test_public_peers_that_encrypt_are_preferred(internet):
    old, new = internet.peers(3, V1), internet.peers(2)
    internet.public(*old, *new).sender(is_urgent=False).send(RAW)
    assert [list(peer.accepted) for peer in new] == [[TX.id]] * 2
    assert [peer.in_clear for peer in (*old, *new)] == [[]] * 5
    assert internet.reports.warnings == []


def test_only_peers_that_encrypt_are_stored(internet):
    [old], [new] = internet.peers(1, V1), internet.peers(1)
    nodes = internet.public(old, new)
    assert nodes._peers._public._run("SELECT host, port FROM peer") == [new.place]


@pytest.mark.parametrize("count", [2, 7])
def test_with_the_handshake_blocked_the_wallet_syncs_and_only_an_urgent_transaction_leaves(internet, count):
    peers = internet.peers(count, V1)
    nodes = internet.public(*peers)
    heard = [list(peer.in_clear) for peer in peers]
    ordinary = nodes.sender(is_urgent=False)
    for broadcast in (ordinary.send, ordinary.offer):
        with pytest.raises(NotEncrypted, match="assent chain use"):
            broadcast(RAW)
    assert [peer.in_clear for peer in peers] == heard, "not even a request names the txid"
    nodes.sender(is_urgent=True).send(RAW)
    assert sum(TX.id in peer.accepted for peer in peers) == 2


def test_an_urgent_transaction_leaves_if_the_block_begins_after_the_sync(internet):
    peers = internet.peers(2)
    nodes = internet.public(*peers)
    for peer in peers:
        peer.transport = {"garbage": bytes(5_000)}
    nodes.sender(is_urgent=True).offer(RAW)
    assert any("tx" in peer.in_clear for peer in peers)


def break_handshakes(peers):
    """Have the peers offer encryption but fail its handshake. Return the list that gets each try."""
    tries = []

    def fail(cipher, aad):
        tries.append(cipher)
        raise HangUp

    for peer in peers:
        peer.transport = {"prelude": fail}
    return tries


def test_many_urgent_transactions_wait_for_one_failed_handshake_with_a_peer(internet):
    [peer] = internet.peers(1)
    urgent = internet.named(peer).sender(is_urgent=True)
    tries = break_handshakes([peer])
    for _ in range(3):
        urgent.offer(RAW)
    assert (len(tries), list(peer.accepted)) == (1, [TX.id])


def test_an_urgent_transaction_is_encrypted_again_if_only_that_works(internet):
    def version(payload):
        del peer.answers["version"]
        raise HangUp

    [peer] = internet.peers(1, V1)
    nodes = internet.named(peer)
    peer.transport, peer.answers["version"] = {}, version
    nodes.sender(is_urgent=True).offer(RAW)
    assert TX.id in peer.accepted
    assert "tx" not in peer.in_clear


def test_blocked_payments_wait_for_one_handshake_each_and_leave_when_the_block_ends(internet):
    peers = internet.peers(7)
    ordinary = internet.public(*peers).sender(is_urgent=False)
    tries = break_handshakes(peers)
    for expected in (5, 6, 7):
        with pytest.raises(NotEncrypted):
            ordinary.offer(RAW)
        assert len(tries) == expected
    for peer in peers:
        peer.transport = {}
    ordinary.offer(RAW)
    assert [peer.in_clear for peer in peers] == [[]] * 7


def test_one_public_peer_that_encrypts_is_enough_for_a_payment(internet):
    [old], [new] = internet.peers(1, V1), internet.peers(1)
    internet.public(old, new).sender(is_urgent=False).send(RAW)
    assert (list(old.accepted), list(new.accepted)) == ([], [TX.id])


def test_a_payment_gives_up_after_a_few_failed_handshakes(internet):
    blocked, [last] = internet.peers(5, V1), internet.peers(1)
    with pytest.raises(NotEncrypted):
        internet.public(*blocked, last).sender(is_urgent=False).send(RAW)


def test_a_named_peer_gets_a_payment_in_the_clear_with_one_warning(internet):
    [peer] = internet.peers(1, V1)
    internet.named(peer).sender(is_urgent=False).send(RAW)
    assert "tx" in peer.in_clear
    [warning] = internet.reports.warnings
    assert "node.example:18444 is not encrypted" in warning


def test_an_onion_service_needs_no_warning(internet):
    [peer] = internet.peers(1, V1)
    internet.named(peer, "a" * 56 + ".onion")
    assert internet.reports.warnings == []


def test_a_peer_that_offers_encryption_is_asked_again_after_one_refusal(internet):
    def throttle(cipher, aad):
        peer.transport = {}
        raise HangUp

    [peer] = internet.peers(1, {"prelude": throttle})
    internet.named(peer).sender(is_urgent=False).send(RAW)
    assert set(peer.in_clear) <= {"version", "verack"}
    assert internet.reports.warnings == []


def test_a_lasting_connection_in_the_clear_is_replaced(internet, monkeypatch):
    [peer] = internet.peers(1, V1)
    nodes = internet.named(peer)
    peer.transport, heard = {}, list(peer.in_clear)
    monkeypatch.setattr("chain.peers.CLEAR_LIFE_S", 0)
    assert nodes.follow().height == 3
    assert peer.in_clear == heard
