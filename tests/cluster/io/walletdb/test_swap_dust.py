# tier: quick
"""Anybody can pay to a swap's address. Only a real lockup changes the swap's state."""

from contextlib import closing

import pytest
from btclib.tx import OutPoint as Spent
from btclib.tx import Tx, TxIn, TxOut
from coincurve import PublicKey
from worlds.paper_chain import PaperChain
from worlds.swaps import invoice, swap_for

from chain.source import ChainTx
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.swaps import Swaps
from cluster.io.walletdb.sync import follow
from taproot import Network, OutPoint, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
OWN, CHANGE = (WALLET.script(WalletPath(branch, 0)) for branch in (0, 1))
SWAP = swap_for(invoice(1_800_000_000, sats=50_000))


class Story:
    def __init__(self, book):
        self.book, self.chain, self.swaps = book, PaperChain(), Swaps(book)

    def offer(self, provider="https://swaps.example"):
        self.swap = self.swaps.keep(SWAP, 50_400 if provider else 50_000, provider)

    def sync(self):
        tip = follow(self.book, self.chain, (0, 0), 0, lambda *_: None)
        self.swap = self.swaps.follow(self.swap, self.chain, tip.height)

    def mine(self, script, sats, spends=None):
        """Mine a payment from the coin `spends`, or from a stranger, and return its output."""
        spends = spends or OutPoint(self.chain.draw.randbytes(32), 0)
        tx = ChainTx.of(Tx(2, 0, [TxIn(Spent(spends.txid[::-1], spends.vout))], [TxOut(sats, script)]))
        self.chain.mine([tx])
        self.sync()
        return OutPoint(tx.txid, 0)

    def lock(self, sats):
        return self.mine(self.swap.script, sats, self.mine(OWN, sats + 500))

    @property
    def status(self):
        return self.swaps.state(self.swap), self.swaps.locked_sats()


@pytest.fixture
def story(tmp_path):
    with closing(WalletDb(tmp_path / "coins", WALLET)) as book:
        story = Story(book)
        story.offer()
        yield story


@pytest.mark.parametrize("sats", [330, 49_999])
def test_a_strangers_small_payment_is_no_lockup_but_can_be_taken(story, sats):
    dust = story.mine(story.swap.script, sats)
    assert story.status == ("offered", 0)
    assert story.swaps.locked(story.swap) == {}
    assert story.swaps.refundable(story.swap) == {dust: sats}


@pytest.mark.parametrize("returned", [900, 330])
def test_taking_dust_does_not_refund_the_swap(story, returned):
    story.mine(CHANGE, returned, story.mine(story.swap.script, 1_000))
    assert story.status == ("offered", 0)


def test_dust_neither_joins_a_refund_nor_keeps_a_refunded_swap_locked(story):
    lockup = story.lock(50_400)
    story.mine(story.swap.script, 330)
    assert story.status == ("locked", 50_400)
    assert story.swaps.refundable(story.swap) == {lockup: 50_400}
    story.mine(CHANGE, 50_000, lockup)
    assert story.status == ("refunded", 0)


def test_our_underpaid_lockup_is_locked_and_refundable(story):
    lockup = story.lock(20_000)
    assert story.status == ("locked", 20_000)
    assert story.swaps.refundable(story.swap) == {lockup: 20_000}


def test_a_full_lockup_counts_even_if_its_inputs_are_unknown(story):
    story.mine(story.swap.script, 50_400)
    assert story.status == ("locked", 50_400)


def test_strangers_do_not_set_the_amount_of_a_restored_swap(tmp_path):
    with closing(WalletDb(tmp_path / "coins", WALLET)) as book:
        story = Story(book)
        story.offer(provider="")
        story.mine(story.swap.script, 330)
        assert story.swap.sats == 50_000
        story.lock(50_400)
        story.mine(story.swap.script, 60_000)
        assert story.swap.sats == 50_400


def test_the_locked_sum_follows_a_reorg_and_is_rebuilt_for_an_older_file(story):
    story.lock(50_400)
    story.book.lay_out("DROP TABLE swap_locked")
    assert Swaps(story.book).locked_sats() == 50_400
    story.chain.undo(1)
    story.chain.mine([])
    story.sync()
    assert story.status == ("offered", 0)


@pytest.mark.parametrize("by", ["another server", "rescan"])
def test_a_hidden_lockup_is_found_and_cannot_be_hidden_again(story, by):
    def read_again():
        if by == "rescan":
            story.swaps.start_rescan()
        else:
            story.chain.scanner += "2"
        story.sync()

    story.chain.blocks = lambda *_: iter(())
    story.mine(story.swap.script, 50_400)
    del story.chain.blocks
    story.sync()
    assert story.status == ("offered", 0)
    read_again()
    assert story.status == ("locked", 50_400)
    story.chain.blocks = lambda *_: iter(())
    read_again()
    assert story.status == ("locked", 50_400)
