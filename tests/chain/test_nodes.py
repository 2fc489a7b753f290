# tier: ci
"""How the wallet handles each kind of false reply from a P2P peer, using a fake peer on loopback."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from itertools import repeat
from pathlib import Path

import pytest
from btclib.p2p import GetHeaders, Headers, Inv, Inventory, InventoryType, Reject, Verack
from coincurve import PublicKey
from worlds.core_peer import CorePeer, a_long_chain
from worlds.paper_peer import PaperPeer, a_chain
from worlds.peer_line import MAGIC
from worlds.reports import Reports

from chain.connection import PeerConnection
from chain.nodes import Nodes
from chain.source import ChainFault
from chain.transport import ClearTransport
from cluster.errors import StateError
from cluster.io.walletdb.backend_config import NodeBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
OWN, OTHER = WALLET.script(WalletPath(0, 0)), b"\x51\x20" + b"\x09" * 32
BLOCKS = a_chain([OTHER, OWN, OTHER, OWN, OTHER])


@pytest.fixture
def book(tmp_path: Path) -> Iterator[WalletDb]:
    made = WalletDb(tmp_path / "coins.sqlite3", WALLET)
    yield made
    made.close()


def held(book: WalletDb, *peers: PaperPeer) -> list[int]:
    """Sync from these peers and return the heights of the wallet's UTXOs."""
    nodes = Nodes(book.file.with_name("headers"), Network.REGTEST, [one.place for one in peers])
    try:
        follow(book, nodes, (0, 0), 0, lambda done, of: None)
    finally:
        nodes.close()
    return [one.height for one in book.coins()]


def test_coins_are_found_by_filters(book: WalletDb) -> None:
    with PaperPeer(BLOCKS) as honest, PaperPeer(BLOCKS) as other:
        assert held(book, honest, other) == [2, 4]


def test_a_payment_that_one_node_hid_is_found_with_honest_ones(book: WalletDb) -> None:
    with PaperPeer(BLOCKS, hidden=[2]) as liar, PaperPeer(BLOCKS) as honest, PaperPeer(BLOCKS) as other:
        assert held(book, liar) == [4]
        assert held(book, honest, other) == [2, 4]


def test_what_one_node_made_up_does_not_lock_out_honest_ones(book: WalletDb) -> None:
    with PaperPeer(BLOCKS[:4], hidden=[2]) as liar, PaperPeer(BLOCKS) as honest:
        assert held(book, liar) == []
        assert held(book, honest) == [2, 4]


def test_two_nodes_must_agree_and_both_must_be_there(book: WalletDb) -> None:
    with PaperPeer(BLOCKS, hidden=[2]) as liar, PaperPeer(BLOCKS) as honest:
        for pair in ((liar, honest), (honest, liar)):
            with pytest.raises(ChainFault, match="do not agree"):
                held(book, *pair)
    with PaperPeer(BLOCKS, hidden=[2]) as liar, pytest.raises(ChainFault, match="no connection"):
        held(book, honest, liar)


def test_a_node_that_never_falls_silent_is_not_heard_for_ever() -> None:
    with PaperPeer(BLOCKS) as peer:
        peer.answers["getheaders"] = lambda asked: repeat(Verack())
        line = PeerConnection(*peer.place, Network.REGTEST, ClearTransport(MAGIC), wait_s=0.5)
        with pytest.raises(ChainFault, match="time"):
            line.ask(GetHeaders(70016, [bytes(32)]), "headers", Headers.parse)
        line.close()


def test_a_node_that_refuses_again_and_again_is_not_heard_for_ever(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("chain.broadcast.EVIDENCE_WAIT_S", 0.5)
    tx = BLOCKS[1].transactions[0].serialize(include_witness=True)
    with PaperPeer(BLOCKS) as peer:
        peer.answers["tx"] = lambda asked: repeat(Reject("tx", 0x10, "no", bytes(32)))
        nodes = Nodes(tmp_path / "headers", Network.REGTEST, [peer.place])
        with pytest.raises(ChainFault, match="time"):
            nodes.sender(is_urgent=False).send(tx)
        nodes.close()


def test_each_filter_is_fetched_once_although_coins_move_the_gap(book: WalletDb) -> None:
    blocks = a_chain([WALLET.script(WalletPath(0, index)) for index in (12, 8, 4)])
    with PaperPeer(blocks) as peer:
        assert held(book, peer) == [1, 2, 3]
        assert peer.asked.count("getcfilters") == 1


def test_a_wrong_filter_is_fetched_from_the_other_node(book: WalletDb) -> None:
    with PaperPeer(BLOCKS) as liar, PaperPeer(BLOCKS) as honest:
        liar.filters = PaperPeer(BLOCKS, hidden=[2]).filters
        liar.answers["getcfheaders"] = honest._getcfheaders
        assert held(book, liar, honest) == [2, 4]


def test_a_long_sync_reports_each_step(book: WalletDb, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("chain.nodes.HEADERS_PER_BATCH", 2)
    reports, blocks = Reports(), a_long_chain([OTHER] * 240)
    with CorePeer(blocks) as peer:
        peer.answers["getheaders"] = lambda asked: [Headers(peer._getheaders(asked)[0].headers[:2])]
        with closing(
            Nodes(book.file.with_name("headers"), Network.REGTEST, [peer.place], reporter=reports)
        ) as nodes:
            assert follow(book, nodes, (0, 0), 0, lambda done, of: None).height == 240
    assert {step for step, _, _ in reports.steps} == {"block headers", "filter headers", "scanning blocks"}
    assert reports.warnings == []


def test_a_node_of_another_network_is_named(tmp_path: Path) -> None:
    with PaperPeer(BLOCKS) as peer, pytest.raises(ChainFault, match="is it a Bitcoin node on signet"):
        Nodes(tmp_path / "headers", Network.SIGNET, [peer.place])


def test_a_damaged_file_of_headers_is_named(tmp_path: Path) -> None:
    (tmp_path / "headers").write_bytes(b"no database" * 99)
    with PaperPeer(BLOCKS) as peer, pytest.raises(StateError, match="delete the file"):
        connect_backends(tmp_path / "headers", "regtest", [NodeBackend(f"127.0.0.1:{peer.place[1]}")])


def test_the_rate_is_that_of_the_middle_block(tmp_path: Path) -> None:
    blocks = a_chain([OTHER] * 4, fees=[10**9, 300, 10**9, 200])
    with PaperPeer(blocks) as peer:
        nodes = Nodes(tmp_path / "headers", Network.REGTEST, [peer.place])
        nodes.follow()
        assert nodes.rate() == 300 / blocks[2].transactions[1].vsize
        nodes.close()


def test_nodes_are_not_quiet_after_an_announcement_that_a_request_has_skipped(tmp_path: Path) -> None:
    with PaperPeer(BLOCKS) as peer, closing(Nodes(tmp_path / "h", Network.REGTEST, [peer.place])) as nodes:
        assert not nodes.is_quiet()
        honest, block = peer._getheaders, Inv([Inventory(InventoryType.MSG_BLOCK, bytes(32))])
        peer.answers["getheaders"] = lambda asked: [block, *honest(asked)]
        nodes.follow()
        assert not nodes.is_quiet()
        peer.answers["getheaders"] = honest
        nodes.follow()
        assert nodes.is_quiet()
    assert not nodes.is_quiet()
