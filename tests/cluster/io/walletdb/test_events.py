"""Wallet events are delivered once and in order, across restarts, reorganisations and concurrent syncs."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest
from coincurve import PublicKey
from worlds.paper_chain import PaperChain
from worlds.repeats import few

from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.events import Events
from cluster.io.walletdb.sync import follow
from taproot import Network, OutPoint, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
OWN, CHANGE, OTHER = (
    WALLET.script(WalletPath(0, 0)),
    WALLET.script(WalletPath(1, 0)),
    b"\x51\x20" + b"\x09" * 32,
)


@pytest.fixture
def book(tmp_path: Path) -> Iterator[WalletDb]:
    made = WalletDb(tmp_path / "coins.sqlite3", WALLET)
    yield made
    made.close()


def look(
    book: WalletDb, chain: PaperChain, after: int = 0, depth: int = 1
) -> list[tuple[int, dict[str, object]]]:
    tip = follow(book, chain, (0, 0), 0, lambda done, of: None)
    events = Events(book, depth)
    events.gather(tip.height)
    return list(events.after(after))


def kinds(found: list[tuple[int, dict[str, object]]]) -> list[tuple[object, object]]:
    return [(facts["event"], facts.get("sats")) for _, facts in found]


def test_deposits_payments_and_what_is_undone(book: WalletDb) -> None:
    chain = PaperChain()
    came = chain.tx([OutPoint(b"\x01" * 32, 0)], [(OTHER, 7), (OWN, 5_000)])
    chain.mine([came])
    chain.mine([chain.tx([OutPoint(came.txid, 1)], [(OTHER, 1_000), (CHANGE, 3_900)])])
    first = look(book, chain)
    assert kinds(first) == [("received", 5_000), ("sent", 1_100)]
    last = first[-1][0]
    assert look(book, chain, last) == []
    [paid] = chain.undo(1)
    for _ in range(2):
        chain.mine([])
    assert kinds(look(book, chain, last)) == [("undone", None)]
    chain.mine([paid])
    assert kinds(look(book, chain, last)) == [("undone", None), ("sent", 1_100)]


def test_each_depth_has_its_own_list(book: WalletDb) -> None:
    chain = PaperChain()
    chain.mine([chain.tx([OutPoint(b"\x01" * 32, 0)], [(OWN, 5_000)])])
    chain.mine([])
    assert look(book, chain, depth=3) == []
    assert len(look(book, chain)) == 1
    chain.mine([])
    assert len(look(book, chain, depth=3)) == 1


def test_nothing_is_gathered_while_blocks_are_read_again(book: WalletDb) -> None:
    chain = PaperChain()
    chain.mine([chain.tx([OutPoint(b"\x01" * 32, 0)], [(OWN, 5_000)])])
    first = look(book, chain)
    tip = chain.follow()
    book.rewind_to(-1)
    events = Events(book, 1)
    events.gather(tip.height)
    assert list(events.after(0)) == first
    assert look(book, chain) == first


@pytest.mark.parametrize("seed", few(range(30), 10))
def test_all_lines_together_are_the_balance(book: WalletDb, seed: int) -> None:
    """Random histories with reorganisations, read in pieces by a shop that restarts."""
    draw, chain = random.Random(seed), PaperChain(seed + 1_000)
    cursor, held, seen = 0, 0, dict[object, int]()
    for _ in range(40):
        if draw.random() < 0.2 and len(chain.made) > 4:
            chain.undo(draw.randrange(1, 3))
            chain.mine([])
            chain.mine([])
        chain.mine([chain.tx([OutPoint(draw.randbytes(32), 0)], [(OWN, draw.randrange(1, 9_000))])])
        for number, facts in look(book, chain, cursor):
            assert number > cursor
            cursor = number
            if facts["event"] == "undone":
                held -= seen.pop(facts["txid"])
            else:
                assert facts["txid"] not in seen
                seen[facts["txid"]] = int(str(facts["sats"]))
                held += seen[facts["txid"]]
        assert held == sum(one.coin.amount_sats for one in book.coins() if one.height)
