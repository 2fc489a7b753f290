# tier: ci
"""Real headers, filters and a real block, through the program's own readers."""

from __future__ import annotations

import json
import lzma
import time
from contextlib import closing
from pathlib import Path

import pytest
from btclib.block import Block
from btclib.block.block_header import BlockHeader
from btclib.p2p import CFHeaders, GetCFHeaders, GetHeaders
from btclib.p2p import Headers as HeadersMessage
from worlds.outside import outside_data
from worlds.paper_peer import PaperPeer

from chain import headers
from chain.blocks import transactions
from chain.filters import matches
from chain.headed import Server
from chain.headers import Headers, Start
from chain.nodes import Nodes, subsidy_sats
from chain.source import SILENT, ChainTx
from taproot import Network


def read(raw: bytes) -> list[BlockHeader]:
    return [BlockHeader.parse(raw[at : at + 80]) for at in range(0, len(raw), 80)]


@pytest.fixture
def mainnet() -> list[BlockHeader]:
    return read(bytes.fromhex(outside_data("mainnet-951552-951564.hex").read_text()))


def test_the_first_headers_of_mainnet_are_taken(tmp_path: Path, mainnet) -> None:
    heads = Headers(tmp_path / "headers", Network.MAINNET)
    assert heads.connect(mainnet, int(time.time()))
    assert heads.height == 951_564


def test_mainnet_starts_at_the_end_of_a_period_with_the_difficulty_that_follows(mainnet) -> None:
    assert headers._STARTS[Network.MAINNET] == Start(951_551, mainnet[0].previous_block_hash, mainnet[0].bits)
    assert 951_552 % 2_016 == 0


def test_a_server_is_followed_from_the_start_of_mainnet(tmp_path: Path, mainnet) -> None:
    """The header before the data is not in it, so the first one is stored beforehand."""

    class HeadersOnly(Server):
        def send(self, raw):
            raise AssertionError("nothing is broadcast")

    server = HeadersOnly(tmp_path / "headers", Network.MAINNET, "data", SILENT)
    server._header_store.connect(mainnet[:1], int(time.time()))
    raw = [header.serialize() for header in mainnet]
    tip = server._catch_up(lambda: 951_564, lambda first, count: raw[first - 951_552 :][:count])
    assert (tip.height, tip.hash) == (951_564, mainnet[-1].hash)
    assert server.height_at(0) == server.first == 951_552


def test_nodes_are_followed_from_the_start_of_mainnet(tmp_path: Path, mainnet, monkeypatch) -> None:
    """Real headers over a connection; the filter headers are made up."""
    monkeypatch.setattr("worlds.peer_line.MAGIC", bytes.fromhex("f9beb4d9"))
    hashes = [mainnet[0].previous_block_hash, *(header.hash for header in mainnet)]

    def get_headers(payload):
        return [HeadersMessage(mainnet[hashes.index(GetHeaders.parse(payload).locator[0]) :])]

    def get_filter_headers(payload):
        asked = GetCFHeaders.parse(payload)
        assert (asked.start_height, asked.stop_hash) == (951_552, hashes[-1])
        return [CFHeaders(0, asked.stop_hash, b"\x07" * 32, hashes[1:])]

    with PaperPeer([]) as peer:
        peer.answers |= {"getheaders": get_headers, "getcfheaders": get_filter_headers}
        with closing(Nodes(tmp_path / "headers", Network.MAINNET, [peer.place])) as nodes:
            assert nodes.follow().height == 951_564
            assert nodes._header_store.filter_header(951_551) == b"\x07" * 32, (
                "the first filter can be verified"
            )


def test_signet_from_its_genesis(tmp_path: Path) -> None:
    heads = Headers(tmp_path / "headers", Network.SIGNET)
    assert heads.connect(read(outside_data("signet-0-2015.bin").read_bytes())[1:], int(time.time()))


def test_a_period_of_testnet4_and_its_retarget(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Covers the 20-minute rule and BIP 94. The first 11 headers are stored unchecked: they have no median time."""
    real = read(outside_data("testnet4-141120-143136.bin").read_bytes())
    start = Start(141_119, real[0].previous_block_hash, real[0].bits)
    monkeypatch.setitem(headers._STARTS, Network.TESTNET4, start)
    heads = Headers(tmp_path / "headers", Network.TESTNET4)
    rows = [(height, one.serialize(), one.hash) for height, one in enumerate(real[:11], 141_120)]
    heads._db.executemany("INSERT INTO head VALUES (?, ?, ?, NULL)", rows)
    assert heads.connect(real[11:], int(time.time()))
    assert heads.height == 143_136


def test_the_vectors_of_bip_158() -> None:
    for _, shown, raw, spent, _, coded, *_ in json.loads(outside_data("blockfilters.json").read_text())[1:]:
        block = Block.parse(bytes.fromhex(raw), check_validity=False)
        paid = [
            script for tx in block.transactions for script, _ in ChainTx.of(tx).pays if script[:1] != b"\x6a"
        ]
        for script in filter(None, [*paid, *map(bytes.fromhex, spent)]):
            assert matches(bytes.fromhex(shown), bytes.fromhex(coded), [script])
        assert not matches(bytes.fromhex(shown), bytes.fromhex(coded), [b"\x51\x20" + bytes(32)])


def test_a_full_block_of_mainnet_and_its_subsidy() -> None:
    raw = lzma.decompress(outside_data("mainnet-866342.bin.xz").read_bytes())
    coinbase, *others = transactions(raw, BlockHeader.parse(raw[:80]).hash)
    assert len(others) == 4_863
    fees_sats = sum(sats for _, sats in coinbase.pays) - subsidy_sats(Network.MAINNET, 866_342)
    assert 1 < fees_sats / sum(tx.vsize for tx in others) < 50, "with another subsidy: negative, or over 150"
