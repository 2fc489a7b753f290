# tier: quick
"""A sync scans what is missing and nothing else, a rescan loses nothing, and only a reorg reverts a deposit."""

from contextlib import closing

import pytest
from coincurve import PublicKey
from worlds.paper_chain import PaperChain
from worlds.spends import STRANGER

from chain.source import ChainFault, ChainTx
from cluster.io.walletdb import sync
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.events import Events
from taproot import Network, OutPoint, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)


def own(index, branch=0):
    return WALLET.script(WalletPath(branch, index))


class Backend(PaperChain):
    """Reports only what involves the queried scripts. It may be pruned, and fails at block `breaks_at`."""

    def __init__(self):
        super().__init__()
        self.queries, self.breaks_at, self.hidden = [], None, set()

    def deposit(self, index, sats):
        tx = self.tx([OutPoint(self.draw.randbytes(32), 0)], [(own(index), sats)])
        self.mine([tx])
        return tx

    def grow(self, count):
        for _ in range(count):
            self.mine([])

    def outputs(self):
        mined = [tx for _, block in self.made for tx in block]
        return {OutPoint(tx.txid, vout): paid for tx in mined for vout, paid in enumerate(tx.pays)}

    def unlisted(self, coins):
        return {point for _, block in self.made for tx in block for point in tx.spends} & set(coins)

    def blocks(self, scripts, first, last):
        self.queries.append((set(scripts), first, last))
        ours = {point: paid for point, paid in self.outputs().items() if paid[0] in scripts}
        for height in range(first, last + 1):
            if height == self.breaks_at:
                raise ChainFault("hung up")
            for tx in self.made[height][1]:
                paid = {point for point in ours if point.txid == tx.txid}
                if height < self.stored_from:
                    if unspent := {point.vout: ours[point] for point in paid - self.unlisted(paid)}:
                        yield height, [ChainTx.from_utxos(tx.txid, unspent, minted=False)]
                elif (paid or ours.keys() & set(tx.spends)) and tx not in self.hidden:
                    yield height, [tx]


@pytest.fixture
def book(tmp_path, monkeypatch):
    monkeypatch.setattr(sync, "_BATCH_BLOCKS", 4)
    with closing(WalletDb(tmp_path / "coins", WALLET)) as book:
        yield book


@pytest.fixture
def chain():
    return Backend()


def read(book, chain, used=0, since_s=0):
    chain.queries.clear()
    return sync.follow(book, chain, (used, 0), since_s, lambda *_: None)


def amounts(book):
    return sorted(utxo.coin.amount_sats for utxo in book.coins())


def spend(chain, parents, change_sats):
    """Return a payment from the first output of each parent, whose own first output is change."""
    return chain.tx([OutPoint(tx.txid, 0) for tx in parents], [(own(0, 1), change_sats), (STRANGER, 10)])


def test_new_addresses_alone_are_looked_for_in_old_blocks(book, chain):
    chain.deposit(7, 700)
    read(book, chain)
    read(book, chain, used=8)
    assert amounts(book) == [700]
    assert chain.queries == [({own(index) for index in range(5, 13)}, 0, 1)]
    read(book, chain, used=8)
    assert chain.queries == []


def test_an_address_that_was_watched_too_late_is_looked_for_once_it_is_handed_out(book, chain):
    chain.deposit(6, 600)
    read(book, chain)
    chain.deposit(3, 300)
    read(book, chain)
    assert (amounts(book), book.scans.start_of(0, 6)) == ([300], 2)
    read(book, chain, used=7)
    assert (amounts(book), book.scans.start_of(0, 6)) == ([300, 600], 0)


def test_handing_out_addresses_in_turn_never_reads_old_blocks(book, chain):
    for used in range(20):
        chain.mine([])
        tip = read(book, chain, used)
        assert not used or {first for _, first, _ in chain.queries} == {tip.height}


def test_addresses_that_other_software_handed_out_are_looked_for(book, chain):
    chain.deposit(6, 600)
    for used in range(4):
        read(book, chain, used)
    book.scans.recheck_handed_out()
    read(book, chain, used=7)
    assert amounts(book) == [600]


def test_an_earlier_creation_time_adds_the_earlier_blocks(book, chain):
    chain.deposit(0, 100)
    chain.grow(3)
    read(book, chain, since_s=chain.time_at(3 + 288))
    assert amounts(book) == []
    read(book, chain)
    assert amounts(book) == [100]


@pytest.mark.parametrize("cause", ["request", "server", "addresses"])
def test_an_interrupted_rescan_changes_nothing_and_resumes(book, chain, cause):
    chain.grow(9)
    chain.deposit(0, 100)
    chain.grow(9)
    tip, events = read(book, chain), Events(book, 1)
    events.gather(tip.height)
    before = book.coins(), book.history(), list(events.after(0))
    used = 9 if cause == "addresses" else 0
    if cause == "request":
        sync.start_rescan(book, 0)
    elif cause == "server":
        chain.scanner = "another"
    chain.breaks_at = 9
    with pytest.raises(ChainFault):
        read(book, chain, used)
    events.gather(tip.height)
    assert (book.height, book.totals(), book.reverted()) == (7, (100, 0), set())
    chain.breaks_at = None
    read(book, chain, used)
    events.gather(tip.height)
    assert (chain.queries[0][1], book.height) == (8, tip.height)
    assert (book.coins(), book.history(), list(events.after(0))) == before


def test_a_further_output_of_a_reported_transaction_is_reported_once(book, chain):
    chain.mine([chain.tx([OutPoint(bytes(32), 0)], [(own(0), 100), (own(30), 200)])])
    events = Events(book, 1)
    for used in (0, 31, 31):
        sync.start_rescan(book, 0)
        events.gather(read(book, chain, used).height)
    assert [(facts["event"], facts["sats"]) for _, facts in events.after(0)] == [
        ("received", 100),
        ("received", 200),
    ]


def test_a_rescan_that_another_process_starts_is_not_skipped(book, chain):
    chain.hidden = {chain.deposit(0, 100)}
    read(book, chain)
    chain.hidden, blocks = set(), chain.blocks

    def interfering(*query):
        del chain.blocks
        sync.start_rescan(book, 0)
        return blocks(*query)

    chain.mine([])
    chain.blocks = interfering
    read(book, chain)
    assert amounts(book) == [100]


def test_a_server_cannot_hide_what_another_has_proven(book, chain):
    deposit = chain.deposit(0, 100)
    chain.grow(9)
    read(book, chain)
    chain.hidden, chain.scanner = {deposit}, "liar"
    read(book, chain)
    assert book.totals() == (100, 0)
    assert book.held_sats() == sum(book.totals())


def test_a_reorg_after_an_interrupted_scan_is_noticed(book, chain):
    read(book, chain)
    chain.deposit(0, 100)
    chain.grow(1)
    chain.breaks_at = 2
    with pytest.raises(ChainFault):
        read(book, chain)
    chain.breaks_at = None
    chain.undo(2)
    chain.grow(3)
    read(book, chain)
    assert book.totals() == (0, 100)
    assert book.held_sats() == sum(book.totals())


def test_a_rescan_with_a_pruned_node_keeps_the_history(book, chain):
    chain.mine([spend(chain, [chain.deposit(0, 100)], 80)])
    chain.grow(9)
    read(book, chain)
    before = book.history(), book.coins()
    chain.stored_from = 8
    sync.start_rescan(book, 0)
    read(book, chain)
    assert (book.history(), book.coins()) == before


def test_payments_mined_in_pruned_blocks_are_confirmed_by_their_last_change(book, chain):
    first = spend(chain, [chain.deposit(0, 100)], 80)
    second = spend(chain, [first], 60)
    read(book, chain)
    book.take([first, second])
    chain.mine([first, second])
    chain.grow(3)
    chain.stored_from = 4
    read(book, chain)
    assert (book.state(first.txid), book.raw(second.txid), book.totals()) == (
        "confirmed",
        second.raw,
        (60, 0),
    )


def test_change_does_not_count_if_its_input_was_spent_in_a_pruned_block(book, chain):
    deposit = chain.deposit(0, 100)
    read(book, chain)
    book.take([spend(chain, [deposit], 80)])
    chain.mine([chain.tx([OutPoint(deposit.txid, 0)], [(STRANGER, 90)])])
    chain.grow(3)
    chain.stored_from = 4
    read(book, chain)
    assert book.totals() == (0, 0)
    assert book.held_sats() == sum(book.totals())


def test_a_full_node_completes_what_a_pruned_one_reported_and_refutes_what_it_invented(book, chain):
    real, invented = chain.deposit(0, 100), chain.deposit(1, 900)
    chain.grow(9)
    chain.stored_from = 4
    read(book, chain)
    chain.made[2][1].remove(invented)
    chain.stored_from, chain.scanner = 0, "full"
    read(book, chain)
    assert (book.raw(real.txid), book.totals()[0]) == (real.raw, 100)


def test_a_removed_deposit_is_reverted_after_six_blocks_and_returns_if_mined(book, chain):
    old, deposit = chain.deposit(0, 1_000), chain.deposit(1, 100)
    read(book, chain)
    payment = spend(chain, [old, deposit], 1_050)
    book.take([payment, spend(chain, [payment], 1_000 - 1)])
    chain.undo(1)
    chain.grow(6)
    read(book, chain)
    assert (book.reverted(), book.totals()) == (set(), (0, 999))
    chain.grow(1)
    read(book, chain)
    assert (book.reverted(), book.totals(), amounts(book)) == ({deposit.txid}, (1_000, 0), [1_000])
    assert [(row.txid, row.reverted) for row in book.history()] == [(old.txid, False), (deposit.txid, True)]
    chain.mine([deposit])
    read(book, chain)
    assert (book.reverted(), book.totals()) == (set(), (999, 0))


def test_a_spender_of_a_reverted_deposit_replaces_nothing(book, chain):
    old, deposit = chain.deposit(0, 1_000), chain.deposit(1, 100)
    read(book, chain)
    book.take([spend(chain, [old], 900), spend(chain, [old, deposit], 1_050)])
    chain.undo(1)
    chain.grow(150)
    read(book, chain)
    assert amounts(book) == [900]


def test_our_own_payment_is_never_reverted(book, chain):
    chain.mine([spend(chain, [chain.deposit(0, 100)], 80)])
    read(book, chain)
    chain.undo(1)
    chain.grow(9)
    read(book, chain)
    assert (book.reverted(), book.totals()) == (set(), (80, 0))


def test_coins_of_an_earlier_regtest_chain_do_not_count(book, chain):
    chain.grow(20)
    chain.deposit(0, 100)
    read(book, chain)
    chain.undo(21)
    chain.grow(2)
    read(book, chain)
    assert (book.totals(), book.height) == ((0, 0), 2)


@pytest.mark.parametrize("serves_blocks", [True, False])
def test_a_wallet_with_many_scripts_finds_deposits_and_spends(book, chain, monkeypatch, serves_blocks):
    coin = spend(chain, [chain.deposit(0, 100)], 80)
    chain.mine([coin])
    sync.follow(book, chain, (0, 40), 0, lambda *_: None)
    monkeypatch.setattr(sync, "_MANY_SCRIPTS", 10)
    if not serves_blocks:
        chain.whole_blocks = lambda *_: None
    chain.deposit(0, 500)
    chain.mine([chain.tx([OutPoint(coin.txid, 0)], [(STRANGER, 70)])])
    chain.mine([chain.tx([], [(own(4, 1), 30)])])  # a channel may close to any own change address
    read(book, chain)
    assert sorted(amounts(book)) == [30, 500]
    assert not any(own(5, 1) in scripts for scripts, _, _ in chain.queries)


def test_reading_sees_one_state_while_another_process_writes(book, chain):
    chain.deposit(0, 100)
    with closing(WalletDb(book.file, WALLET)) as other, book.reading():
        assert book.height == -1
        read(other, chain)
        with book.reading():
            assert book.coins() == []
        assert book.height == -1
    with book.writing(), book.reading():
        assert book.height == 1


def steps_of_a_day(book, chain, payments):
    """Return how many SQLite instructions the everyday calls take after this many earlier payments."""
    tx, mined = chain.deposit(0, 10**9), []
    for index in range(payments):
        tx = chain.tx([OutPoint(tx.txid, 0)], [(own(index, 1), 10**9 - index - 1)])
        mined.append(tx)
    chain.mine(mined[:-1])
    sync.follow(book, chain, (0, payments), 0, lambda *_: None)
    steps = []
    with book.writing() as db:
        db.set_progress_handler(lambda: steps.append(1), 10)
    book.take(mined[-1:])
    book.coins(), book.totals(), book.reverted(), book.state(tx.txid), book.next_index(1), book.watched(1)
    chain.mine(mined[-1:])
    for _ in range(2):
        sync.follow(book, chain, (0, payments), 0, lambda *_: None)
    return len(steps)


def test_everyday_queries_do_not_read_the_history(tmp_path, monkeypatch):
    monkeypatch.setattr(sync, "_MANY_SCRIPTS", 10)
    steps = []
    for payments in (10, 400):
        with closing(WalletDb(tmp_path / str(payments), WALLET)) as book:
            steps.append(steps_of_a_day(book, Backend(), payments))
    assert steps[1] < 1.1 * steps[0]
