"""The wallet database matches an independent recount of the chain, over random histories with reorganisations."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from coincurve import PublicKey
from worlds.paper_chain import PaperChain

from chain.source import ChainFault, ChainTx
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, OutPoint, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
STRANGER = b"\x51\x20" + b"\x09" * 32
HISTORIES = int(os.environ.get("ASSENT_HISTORIES", "15"))


@pytest.fixture
def book(tmp_path: Path) -> Iterator[WalletDb]:
    made = WalletDb(tmp_path / "coins.sqlite3", WALLET)
    yield made
    made.close()


def read(book: WalletDb, chain: PaperChain) -> None:
    follow(book, chain, (0, 0), 0, lambda done, of: None)


def own(branch: int, index: int) -> bytes:
    return WALLET.script(WalletPath(branch, index))


class Recount:
    """A model of the chain and our unconfirmed payments, recomputed on every query."""

    def __init__(self, chain: PaperChain, waiting: list[ChainTx]) -> None:
        confirmed = [one for _, seen in chain.made for one in seen]
        spent = {point for one in confirmed for point in one.spends}
        alive = [
            one for one in dict.fromkeys(waiting) if one not in confirmed and not spent & set(one.spends)
        ]
        self.standing = [*confirmed, *alive]
        self.spent = {point for one in self.standing for point in one.spends}
        ours = {own(branch, index) for branch in (0, 1) for index in range(60)}
        self.coins = {
            OutPoint(one.txid, vout): sats
            for one in self.standing
            for vout, (script, sats) in enumerate(one.pays)
            if script in ours and OutPoint(one.txid, vout) not in self.spent
        }


def without(gone: ChainTx, waiting: list[ChainTx]) -> list[ChainTx]:
    """Return `waiting` without a transaction and its descendants."""
    for child in [one for one in waiting if any(point.txid == gone.txid for point in one.spends)]:
        waiting = without(child, waiting)
    return [one for one in waiting if one != gone]


def a_history(book: WalletDb, seed: int) -> int:
    """Receive, spend, wait, replace and reorganise at random, checking the database after each block."""
    chain = PaperChain(seed)
    draw, waiting, compared = chain.draw, list[ChainTx](), 0
    for _ in range(25):
        now = Recount(chain, waiting)
        held = sorted(now.coins)
        made = [chain.tx([], [(own(0, draw.randrange(5)), draw.randint(1, 10**6)), (STRANGER, 7)])]
        if held and draw.random() < 0.6:
            coin = draw.choice(held)
            payment = chain.tx([coin], [(STRANGER, 5), (own(1, draw.randrange(5)), now.coins[coin] // 2)])
            waiting.append(payment)
            book.take([payment], at_s=1_900_000_000)
        if draw.random() < 0.25 and len(chain.made) > 4:
            waiting += chain.undo(draw.randint(1, 3))  # the block's transactions are unconfirmed again
        free = set(Recount(chain, []).coins)
        mined = {one for _, seen in chain.made for one in seen}
        made += [
            one
            for one in dict.fromkeys(waiting)
            if one not in mined and set(one.spends) <= free and draw.random() < 0.5
        ]
        chain.mine(made)
        read(book, chain)
        for deposit in {one for one in waiting if one.txid in book.reverted()}:
            assert not deposit.spends
            assert all(deposit not in seen for _, seen in chain.made)
            waiting = without(deposit, waiting)
        now = Recount(chain, waiting)
        assert {one.coin.outpoint: one.coin.amount_sats for one in book.coins()} == now.coins, seed
        assert sum(one.change_sats for one in book.history() if not one.reverted) == sum(
            now.coins.values()
        ), seed
        ripe = sum(one.coin.amount_sats for one in book.coins() if one.ripe)
        assert book.totals() == (ripe, sum(now.coins.values()) - ripe), seed
        compared += len(now.coins)
    return compared


def test_random_histories_equal_a_recount(tmp_path: Path) -> None:
    compared = 0
    for seed in range(HISTORIES):
        book = WalletDb(tmp_path / f"{seed}.sqlite3", WALLET)
        compared += a_history(book, seed)
        book.close()
    assert compared > 50 * HISTORIES


def test_a_coin_lets_further_addresses_be_looked_for_in_the_same_blocks(book: WalletDb) -> None:
    chain = PaperChain()
    chain.mine([chain.tx([], [(own(0, 8), 800)]), chain.tx([], [(own(0, 4), 400)])])
    read(book, chain)
    assert sorted(one.coin.amount_sats for one in book.coins()) == [400, 800]
    assert book.next_index(0) == 9


def test_a_replaced_payment_and_what_hangs_on_it_are_gone(book: WalletDb) -> None:
    chain = PaperChain()
    got = chain.tx([], [(own(0, 0), 1_000)])
    chain.mine([got])
    read(book, chain)
    first = chain.tx([OutPoint(got.txid, 0)], [(STRANGER, 400), (own(1, 0), 500)])
    child = chain.tx([OutPoint(first.txid, 1)], [(own(1, 1), 450)])
    second = chain.tx([OutPoint(got.txid, 0)], [(STRANGER, 400), (own(1, 2), 300)])
    for at_s, one in enumerate((first, child, second), 1_900_000_000):
        book.take([one], at_s=at_s)
    assert [one.coin.amount_sats for one in book.coins()] == [300]
    assert (book.state(first.txid), book.state(child.txid), book.state(second.txid)) == (
        "replaced",
        "replaced",
        "waiting",
    )
    book.drop(second.txid)  # the network refused it
    assert [one.coin.amount_sats for one in book.coins()] == [450]


def test_mined_coins_ripen_and_vanish_with_their_block(book: WalletDb) -> None:
    chain = PaperChain()
    chain.mine([chain.tx([], [(own(0, 0), 50)], minted=True)])
    read(book, chain)
    assert [one.ripe for one in book.coins()] == [False]
    assert book.totals() == (0, 50)
    for _ in range(99):
        chain.mine([])
    read(book, chain)
    assert [one.ripe for one in book.coins()] == [True]
    chain.undo(100)
    for _ in range(101):
        chain.mine([])
    read(book, chain)
    assert book.coins() == []
    assert book.history() == []


def test_a_reorganisation_while_blocks_are_read_hides_nothing(book: WalletDb) -> None:
    class Racing(PaperChain):
        def blocks(self, *asked):
            yield from list(super().blocks(*asked))
            if not self.made[1][1]:
                self.undo(1)
                self.mine([self.tx([], [(own(0, 0), 50)])])

    chain = Racing()
    chain.mine([])
    read(book, chain)
    read(book, chain)
    assert [one.height for one in book.coins()] == [1]


def test_a_slower_command_takes_back_no_block_that_a_quicker_one_has_read(book: WalletDb) -> None:
    class Overtaken(PaperChain):
        def follow(self):
            tip = super().follow()
            if tip.height == 1:
                self.mine([self.tx([], [(own(0, 0), 50)])])
                read(book, self)
            return tip

    chain = Overtaken()
    chain.mine([])
    read(book, chain)
    assert [one.height for one in book.coins()] == [2]


def test_a_half_read_chain_shows_no_confirmations_that_are_none(book: WalletDb) -> None:
    chain = PaperChain()
    chain.mine([])
    chain.mine([chain.tx([OutPoint(bytes(32), 0)], [(own(0, 0), 50)])])

    class Breaking(PaperChain):
        def blocks(self, *asked):
            yield from chain.blocks(*asked)
            raise ChainFault("hung up")

    breaking = Breaking()
    breaking.made = chain.made
    with pytest.raises(ChainFault):
        read(book, breaking)
    assert [(one.confirmations, one.ripe) for one in book.coins()] == [(0, False)]
    assert book.totals() == (0, 50)


def test_a_reorganisation_deeper_than_what_is_remembered_reads_all_anew(book: WalletDb) -> None:
    chain = PaperChain()
    chain.mine([chain.tx([], [(own(0, 0), 50)])])
    for _ in range(2_100):
        chain.mine([])
    read(book, chain)
    gone = chain.undo(2_101)
    chain.mine(gone)
    for _ in range(2_102):
        chain.mine([])
    read(book, chain)
    assert [one.height for one in book.coins()] == [1]


def test_addresses_that_somebody_used_are_looked_for_in_old_blocks(book: WalletDb) -> None:
    chain = PaperChain()
    chain.mine([chain.tx([], [(own(0, 50), 500)])])
    read(book, chain)
    assert book.coins() == []
    follow(book, chain, (51, 0), 0, lambda done, of: None)
    assert [one.coin.amount_sats for one in book.coins()] == [500]


def test_change_of_a_coin_that_a_reorganisation_took_back_waits_too(book: WalletDb) -> None:
    chain = PaperChain()
    got = chain.tx([OutPoint(bytes(32), 0)], [(own(0, 0), 900)])
    chain.mine([got])
    read(book, chain)
    payment = chain.tx([OutPoint(got.txid, 0)], [(STRANGER, 400), (own(1, 0), 450)])
    child = chain.tx([OutPoint(payment.txid, 1)], [(own(1, 1), 440)])
    book.take([payment, child])
    assert [one.ripe for one in book.coins()] == [True]
    chain.undo(1)
    chain.mine([])
    read(book, chain)
    assert [(one.coin.amount_sats, one.ripe) for one in book.coins()] == [(440, False)]
    assert book.totals() == (0, 440)
