"""A payment spends the coins that it needs and shows them, and only `consolidate` merges coins."""

from operator import attrgetter, itemgetter

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket
from worlds.suppliers import ACME, OTHER

from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.drafting.drafting import AttemptTerms, selector_for
from assent._client.signing.forecasts import Forecast
from assent.phone.instructions import DeviceInstructions
from cluster.errors import Waiting
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.payments import Role
from cluster.protocol.requests.service.wallet_payloads import Drafted, DraftTransfer, Payee, QuoteFees
from taproot import Payment, WalletPath

SAVER = [("old savings", 50_000_000), *(("exchange", 150_000 + 731 * n) for n in range(20))]
ASKING = POLICY.replace("then: approve", "then: ask")
FEE = ("--fee", "2sat/vB")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(rows, policy=POLICY):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        monkeypatch.setattr("assent._client.payments.commands.dry_run.forecast", no_answers)
        pocket.earn(*(sats for _, sats in rows))
        with pocket.program() as (wallet, _):
            wallet.sync()
            for index, (label, _) in enumerate(rows):
                wallet.labels.put("addr", wallet.book.wallet.address(WalletPath(0, index)), label)
        return pocket

    return funded


def no_answers(client, subject):
    return tuple(Forecast(f"node {n}", None, (), None) for n in subject.route.nodes), ""


def spent(pocket):
    return sorted(str(point) for tx in pocket.node.pool.values() for point in tx.spends)


@pytest.mark.parametrize(
    ("amount", "rate", "fee_sats"), [("0.014BTC", 200, 28_400), ("0.2BTC", 3, 426), ("0.014BTC", 37, 5_254)]
)
def test_a_saver_pays_from_one_coin_as_the_dry_run_shows(make, amount, rate, fee_sats):
    pocket, words = make(SAVER), ("pay", ACME, amount, "--fee", f"{rate}sat/vB")
    preview = pocket(*words, "--dry-run")
    assert (len(preview["coins"]), preview["labels"]) == (1, ["old savings"])
    assert preview["fee_sats"] == pocket(*words)["fee_sats"] == fee_sats
    assert spent(pocket) == preview["coins"]


def test_a_waiting_payment_leaves_the_other_coins_for_the_rent(make):
    pocket = make(SAVER, ASKING)
    pocket("pay", ACME, "0.4BTC", "--fee", "3sat/vB", "--wait", "0s", fails=Waiting.exit_code)
    preview = pocket("pay", OTHER, "0.014BTC", *FEE, "--dry-run")
    assert (len(preview["coins"]), preview["labels"]) == (9, ["exchange"])


@pytest.mark.parametrize(
    ("first_rate", "amount", "count"), [(20, "0.014BTC", 1), (1, "0.002BTC", 2), (20, "0.001BTC", 1)]
)
def test_unconfirmed_change_goes_before_many_coins_if_that_is_cheaper(make, first_rate, amount, count):
    """The change of a cheap payment is dear, since its child must raise that payment's fee rate too."""
    pocket = make(SAVER)
    first = pocket("pay", ACME, "0.2BTC", "--fee", f"{first_rate}sat/vB")["txid"]
    coins = pocket("pay", OTHER, amount, "--fee", "20sat/vB", "--dry-run")["coins"]
    assert (len(coins), coins[0].startswith(first)) == (count, amount == "0.014BTC")


def with_unconfirmed_change(make, unconfirmed, confirmed=(), rate=20):
    """Return a wallet in which a payment of 1,000 sat from each coin of `unconfirmed` waits for a block."""
    pocket = make([*unconfirmed, *confirmed])
    for number, coin in enumerate(pocket("coins")["coins"]):
        if (coin["label"], coin["sats"]) in unconfirmed:
            pocket(
                "pay",
                ACME,
                "1000sat",
                "--fee",
                f"{rate}sat/vB",
                "--coins",
                coin["coin"],
                "--key",
                f"k{number}",
            )
    return pocket


@pytest.mark.parametrize(
    ("unconfirmed", "confirmed", "labels", "count"),
    [
        ([("a", 900_000)], [("tips", 30_000)] * 40, ["a", "tips"], 5),
        ([("a", 900_000)] * 2, [("tips", 30_000)] * 40, ["a"], 2),
        ([("savings", 650_000), ("exchange", 550_000), ("savings", 500_000)], [], ["savings"], 2),
        ([("a", 900_000)], [("tips", 300_000)] * 4, ["tips"], 4),
        ([("a", 600_000)] * 2, [("b", 600_000), ("c", 600_000)], ["b", "c"], 2),
    ],
)
def test_unconfirmed_change_is_weighed_by_its_labels_and_its_saving(
    make, unconfirmed, confirmed, labels, count
):
    pocket = with_unconfirmed_change(make, unconfirmed, confirmed)
    preview = pocket("pay", OTHER, "1000000sat", "--fee", "20sat/vB", "--dry-run")
    assert (sorted(preview["labels"]), len(preview["coins"])) == (labels, count)


def test_no_cheap_parents_are_paid_for_in_order_to_save_a_label(make):
    unconfirmed = [("b", 400_000)] * 3
    pocket = with_unconfirmed_change(make, unconfirmed, [("a", 700_000)], rate=1)
    preview = pocket("pay", OTHER, "1000000sat", "--fee", "20sat/vB", "--dry-run")
    assert (sorted(preview["labels"]), len(preview["coins"])) == (["a", "b"], 2)


def test_a_generous_parent_makes_up_for_the_cheap_parent_of_a_required_coin(make):
    pocket = make([("a", 100_000), ("a", 60_000), ("a", 50_000)])
    for coin, rate in zip(sorted(pocket("coins")["coins"], key=itemgetter("sats"))[1:], (40, 2), strict=True):
        pocket("pay", ACME, f"{1_000 + rate}sat", "--fee", f"{rate}sat/vB", "--coins", coin["coin"])
    with pocket.program() as (wallet, _):
        wallet.sync()
        selector = selector_for(wallet, wallet.ledger.state(), AttemptTerms(Role.PAY, 20_000, 0), ())
        largest = max((held.coin for held in selector.candidates.values()), key=attrgetter("amount_sats"))
        draft = selector.pay([largest], [Payment(bytes([0, 20, *range(20)]), 196_000)])
    assert len(draft.coins) == 3


def test_labels_are_joined_only_if_no_single_one_suffices(make):
    pocket = make([("a", 900_000), ("b", 800_000), *[("c", 400_000)] * 3])
    assert pocket("pay", ACME, "1100000sat", *FEE, "--dry-run")["labels"] == ["c"]
    assert pocket("pay", ACME, "1500000sat", *FEE, "--dry-run")["labels"] == ["a", "b"]
    pocket("label", pocket("coins")["coins"][0]["coin"], "own label")
    assert "own label" in pocket("pay", ACME, "--all", *FEE, "--dry-run")["labels"]


def test_the_coins_are_shown_before_the_passphrase(make, monkeypatch):
    pocket, init, shown = make([("a", 900_000), ("b\x1b", 800_000)]), PaymentCommand.__init__, []

    def asking(command, *args, **options):
        init(command, *args, **options)
        command.confirm = lambda: shown.append(pocket.capsys.readouterr().err)

    monkeypatch.setattr(PaymentCommand, "__init__", asking)
    pocket("pay", ACME, "1500000sat", *FEE)
    assert 'spends 2 coins, labelled "a", "b' in shown[0] and "\x1b" not in shown[0]


def test_a_device_is_told_the_first_labels_of_its_draft(make):
    pocket = make([(f"{n}{'é' * 200}", 100_000 - n) for n in range(6)])
    with pocket.program() as (wallet, _):
        wallet.sync()
        wish = DraftTransfer((Payee(ACME, 550_000),), rate_kvb=2_000)
        drafted = DeviceInstructions().draft_payment(wallet, "phone", wish)
    received = decode(encode(drafted), Drafted)
    assert (received.labels, received.more_labels) == (tuple(f"{n}{'é' * 200}" for n in range(4)), 2)


def test_a_slower_payment_is_cheaper(make, monkeypatch):
    pocket = make([("", 200_000_000), *[("", 20_000)] * 30])
    monkeypatch.setattr(pocket.node, "rate", lambda: 9.4)
    with pocket.program() as (wallet, _):
        wallet.sync()
        wish = QuoteFees((Payee(ACME, 150_000_000),), everything=False, targets=(2, 6, 144))
        quotes = DeviceInstructions().quote_fees(wallet, "phone", wish).quotes
    assert [quote.fee_sats for quote in quotes] == [2_003, 1_335, 1_002]


def stop_a_payment(pocket, amount):
    """Withdraw an unsigned payment, and return its coins."""
    coins = pocket("pay", OTHER, amount, *FEE, "--dry-run")["coins"]
    pocket("pay", OTHER, amount, *FEE, "--key", "first", "--wait", "0s", fails=Waiting.exit_code)
    pocket("cancel")
    return coins


def test_the_coin_of_a_stopped_payment_is_no_needless_input(make):
    pocket = make([("small", 100_000), ("large", 5_000_000)], ASKING)
    [small] = stop_a_payment(pocket, "50000sat")
    assert pocket("pay", ACME, "1000000sat", *FEE, "--dry-run")["labels"] == ["large"]
    retry = pocket("pay", ACME, "1000000sat", *FEE, "--replaces", "first", "--dry-run")["coins"]
    assert small in retry and len(retry) == 2


def test_the_coin_of_a_stopped_payment_is_preferred_if_that_costs_nothing(make):
    pocket = make([("small", 100_000), ("large", 5_000_000)], ASKING)
    large = stop_a_payment(pocket, "1000000sat")
    assert pocket("pay", ACME, "50000sat", *FEE, "--dry-run")["coins"] == large


def test_consolidate_merges_only_small_coins_and_has_a_dry_run(make):
    pocket = make([("treasury", 2_000_000_000), ("treasury", 1_000_000), *[("deposit", 40_000)] * 5])
    preview = pocket("consolidate", *FEE, "--dry-run")
    assert (len(preview["coins"]), preview["labels"]) == (5, ["deposit"])
    assert (pocket("payments")["payments"], pocket.asked) == ([], 0)
    assert len(pocket("consolidate", *FEE, "--below", "1BTC", "--dry-run")["coins"]) == 6
    for below, code in (("40000sat", "nothing-to-consolidate"), ("much", "invalid-amount")):
        assert pocket("consolidate", *FEE, "--below", below, fails=2)["error"]["code"] == code
    pocket("consolidate", *FEE)
    assert spent(pocket) == sorted(preview["coins"])
