"""A client's change stays below index 1,000, and it reuses those addresses once it has used them all."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.suppliers import ACME

from assent._client.payment_state.channel_accounts import write_accounts
from assent._client.payments.drafting.coins import classify
from cluster.protocol.records.client.channel_accounts import AccountStage, ChannelAccountRecord
from cluster.protocol.records.journal import UsedRecord
from policy.judging.facts import WalletFacts
from taproot import CHANGE, OWN_INDEXES, OutPoint, PublicWallet, WalletPath

FEE = ("--fee", "2sat/vB")
SATS = 5_000_000


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    return QueuePocket(a_home(tmp_path), monkeypatch, capsys)


def use(pocket, *indexes):
    """Confirm a deposit, and then move it through these change addresses. The first four moves get a block each."""
    moves = [pocket.node.tx([], [(pocket.own(0), SATS)])]
    for index in indexes:
        moves.append(pocket.node.tx([OutPoint(moves[-1].txid, 0)], [(pocket.own(index, CHANGE), SATS)]))
    for block in (*([tx] for tx in moves[:5]), moves[5:]):
        pocket.node.mine(block)
    pocket("balance")


def change_of_a_payment(pocket, sats=10_000):
    pocket("pay", ACME, f"{sats}sat", *FEE)
    [sent] = pocket.node.pool.values()
    pocket.node.confirm()
    return pocket.wallet.public.find_own(sent.pays[-1][0]).index


def next_change(pocket, *taken):
    with pocket.program() as (wallet, _), wallet.ledger.locked():
        return wallet.next_change(wallet.ledger.state(), taken)


def forget_the_order(pocket):
    """Leave the wallet's database as version 2 stored it."""
    [file] = Path("client/regtest").glob("coins-*.sqlite3")
    with closing(sqlite3.connect(file)) as db:
        db.executescript(
            "DROP TABLE change_use; DROP TABLE coin_source; DROP TABLE stale_sources;"
            " DROP INDEX change_unspent; PRAGMA user_version = 2"
        )


def test_after_the_last_address_the_unused_ones_come_first(pocket):
    use(pocket, 0, 2, OWN_INDEXES - 2)
    assert [change_of_a_payment(pocket, sats) for sats in (1_000, 2_000, 3_000)] == [OWN_INDEXES - 1, 1, 3]


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_the_address_that_has_been_empty_longest_is_reused(pocket, is_upgraded):
    use(pocket, 5)  # it keeps its coin
    use(pocket, 9, 3, 8, *(index for index in range(OWN_INDEXES) if index not in {3, 5, 8, 9}))
    if is_upgraded:
        forget_the_order(pocket)
    assert [next_change(pocket), next_change(pocket, 9), next_change(pocket, 9, 3)] == [9, 3, 8]


def test_if_every_address_holds_a_coin_the_one_used_longest_ago_is_reused(pocket):
    order = [7, 4, *(index for index in range(OWN_INDEXES) if index not in {4, 7})]
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(index, CHANGE), 100_000) for index in order]))
    pocket("balance")
    assert [next_change(pocket), next_change(pocket, 7), next_change(pocket, *order)] == [7, 4, 7]


@pytest.mark.parametrize("used", [0, OWN_INDEXES])
def test_a_channels_closing_address_waits_until_the_channel_is_resolved(pocket, used):
    def store(stage):
        with pocket.program() as (wallet, _), wallet.ledger.locked():
            account = ChannelAccountRecord(0, bytes(32), (bytes(32), 0), SATS, False, stage, closing_index=0)
            write_accounts(wallet.ledger, [account], {})

    with pocket.program() as (wallet, _), wallet.ledger.locked():
        wallet.ledger.append([UsedRecord(0, 0, used)])
    store(AccountStage.CLOSING)
    assert (next_change(pocket), next_change(pocket, *range(1, OWN_INDEXES))) == (1, 1)
    store(AccountStage.RESOLVED)
    assert next_change(pocket) == 0


def test_stored_change_beyond_the_bound_counts_and_is_spent(pocket):
    use(pocket, 900, 1_800, 2_700)
    forget_the_order(pocket)
    assert pocket("balance")["available_sats"] == SATS
    pocket("rescan")
    assert pocket("balance")["available_sats"] == SATS
    assert change_of_a_payment(pocket) == 0
    assert SATS - 11_000 < pocket("balance")["available_sats"] < SATS - 10_000


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_change_keeps_the_label_of_its_largest_input(pocket, is_upgraded):
    def labels():
        return [coin["label"] for coin in sorted(pocket("coins")["coins"], key=lambda coin: -coin["sats"])]

    pocket.earn(900_000, 500_000, 400_000, 300_000)
    for index, label in enumerate(("savings", "exchange", "shop", "shop")):
        pocket("label", pocket.wallet.public.address(WalletPath(0, index)), label)
    for sats in (510_000, 410_000, 305_000):  # the first coin pays twice
        change_of_a_payment(pocket, sats)
    if is_upgraded:
        forget_the_order(pocket)
    assert labels() == ["shop", "shop", "exchange", "savings"]
    [savings] = (coin["coin"] for coin in pocket("coins")["coins"] if coin["label"] == "savings")
    pocket("label", savings, "holiday")
    for sats in (50_000, 20_000):
        if is_upgraded:
            forget_the_order(pocket)
        change_of_a_payment(pocket, sats)
    pocket("rescan")
    assert labels() == ["shop", "shop", "exchange", "holiday"]


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_change_inherits_the_same_label_whenever_that_was_given_or_removed(pocket, is_upgraded):
    def coin():
        if is_upgraded:
            forget_the_order(pocket)
        [only] = pocket("coins")["coins"]
        return only

    pocket.earn(900_000)
    pocket("label", pocket("coins")["coins"][0]["coin"], "savings")
    change = []
    for sats in (1_000, 2_000, 3_000):
        change_of_a_payment(pocket, sats)
        change.append(coin()["coin"])
    for place, label, shown in [
        (2, "mistake", "mistake"),
        (2, "", "savings"),
        (0, "shop", "shop"),
        (1, "holiday", "holiday"),
        (0, "bakery", "holiday"),
        (1, "", "bakery"),
        (0, "", "savings"),
    ]:
        with pocket.program() as (wallet, _):
            wallet.labels.put("output", change[place], label)
        assert coin()["label"] == shown


def test_small_change_on_a_reused_address_is_no_strangers_dust(pocket):
    use(pocket, *range(OWN_INDEXES))
    assert change_of_a_payment(pocket, SATS - 1_000) == 0
    with pocket.program() as (wallet, _), wallet.ledger.locked():
        wallet.sync()
        assert not classify(wallet, wallet.ledger.state(), ()).linking


@pytest.mark.parametrize("way", ["program", "command", "chosen coin"])
def test_a_stored_payment_with_change_beyond_the_bound_is_drafted_again(tmp_path, monkeypatch, capsys, way):
    home = a_home(tmp_path, policy=POLICY.replace("then: approve", "then: ask"))
    pocket = QueuePocket(home, monkeypatch, capsys)
    pocket.earn(SATS, 2 * SATS)
    chosen = max(pocket("coins")["coins"], key=lambda coin: coin["sats"])["coin"]
    with monkeypatch.context() as before_the_upgrade:
        before_the_upgrade.setattr(PublicWallet, "own_indexes", range(OWN_INDEXES + 1))
        before_the_upgrade.setattr("assent._client.syncing.state.choose_change", lambda *_: OWN_INDEXES)
        before_the_upgrade.setattr("assent._client.payment_state.rules.machine.OWN_INDEXES", OWN_INDEXES + 1)
        before_the_upgrade.setattr(
            "cluster.signer.judge.policy_judge.WalletFacts",
            lambda **facts: WalletFacts(**facts | {"gap_limit": OWN_INDEXES + 1}),
        )
        if way == "program":
            pocket.submit(submission(1, pocket.token()))
            with pocket.serving():
                assert pocket.serve(30, pocket.questions)
        else:
            coin = ("--coins", chosen) if way == "chosen coin" else ()
            pocket("pay", ACME, "10_000sat", "--key", "w1", *coin, *FEE, fails=5)
    [old] = pocket.questions()
    with pocket.serving():
        assert pocket.serve(30, lambda: set(pocket.questions()) - {old})
        pocket.serve(2)
        [new] = pocket.questions()
        pocket.answer(new)
        assert pocket.serve(30, lambda: pocket.node.pool)
        [sent] = pocket.node.pool.values()
        pocket.mine()
    assert pocket.statuses(1) == ["confirmed"]
    assert pocket.wallet.public.find_own(sent.pays[-1][0]).branch == CHANGE
    assert way != "chosen coin" or [str(point) for point in sent.spends] == [chosen]
