# tier: all
"""Paying and being paid through channels, from the commands to real members, with a host that may lie."""

import csv
import io
from hashlib import sha256
from pathlib import Path

import pytest
from msgspec.structs import replace
from worlds import swaps
from worlds.channel_client import Purse, lay_down
from worlds.channel_members import HOST
from worlds.provider import Provider

from assent._client.channels.invoices.invoices import InvoiceWish, create_invoices
from assent._client.channels.payments.orders import channel_order
from assent._client.payment_state.events.event_log import EventLog
from assent._client.payments.authority import Authority
from assent._client.payments.order import Order
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.payments.programs.request_share import RequestShare
from assent._client.payments.results.counting import count_payments
from assent._client.payments.results.listing import find_payment
from assent._client.tokens.tokens import TokenOrder, create_token
from assent.events import ignore
from assent.service.channels import drive_channels
from assent.service.delivery.notices import event_notice
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import NoQuorum
from cluster.features.channels.protocol.clients.payments import Progress
from cluster.features.channels.protocol.members.orders import Refused
from cluster.io.walletdb.sqlite_file import SqliteFile
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.records.client.tokens import Scope
from cluster.protocol.records.table import read
from cluster.protocol.requests.request_store import Quota
from cluster.signer.node.owner_commands import Answer
from lightning.gossip.loading import Loading
from lightning.invoices import InvoiceTerms, read_payable, write_invoice
from lightning.log.steps import End
from taproot import Network, WalletPath

CHANNELS = ("--wallet", "channels")
LARGE_MSAT = 60_000_000


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("channel-money")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def cluster(made):
    made[0].lie, made[0].peer.network.is_holding, made[0].is_peer_up = None, False, True
    return made[0]


@pytest.fixture
def purse(made, cluster, monkeypatch, capsys):
    return Purse(*made, monkeypatch, capsys)


@pytest.fixture
def provider(purse, cluster):
    """A swap provider, and coins in the savings."""
    script = cluster.savings.public.script(WalletPath(0, 0))
    purse.node.confirm(purse.node.tx([], [(script, 900_000)]))
    with Provider(lambda: purse.node.follow().height) as found:
        yield found


def refusal(result):
    return result["error"]["code"], result["outcome"]


def standing(result):
    return result["payment"]["status"], result["payment"]["final"]


def events(purse):
    with purse.opened() as (_, wallet):
        return EventLog(wallet.book).after(None, 1_000)


def is_idle(wallet):
    return not any(count_payments(wallet).by_status.values())


def books(purse, *more):
    """Return the rows of the client's own payments. It is new in each test, and gets the earlier ones from the host."""
    rows = csv.DictReader(io.StringIO(purse.printed("export", *CHANNELS, *more).lstrip("\ufeff")))
    own = (row for row in rows if not row["origin"].startswith("member"))
    return [row for row in own if row["kind"] in ("invoice", "received")]


def ours_msat(cluster):
    cluster.wait(lambda: cluster.peer.is_quiet)
    return cluster.channel.ours[-1].balances.ours_msat


def written(cluster, network="regtest", **changes):
    terms = InvoiceTerms(5_000, bytes(range(32)), bytes(32), cluster.now_s, 3_600, "", (), 80)
    return write_invoice(cluster.peer.network.first, network, replace(terms, **changes))


def test_a_payment_over_two_hops_has_its_receipt_and_exact_fee_everywhere(purse, cluster):
    network = cluster.peer.network
    payee = network.node()
    network.link(cluster.peer.node_id, payee, cluster.graph)
    (text, preimage), before = cluster.peer_invoice(2_000_500, payee, note="tea\x1b[2J"), ours_msat(cluster)
    assert purse("pay", text, "--dry-run")["fee_msat"] == 1_200
    paid = purse("pay", text, "--note", "=lunch")
    assert (paid["preimage"], paid["fee_msat"], paid["outcome"]) == (preimage.hex(), 1_200, "paid")
    assert (standing(paid), before - ours_msat(cluster)) == (("confirmed", True), 2_001_700)
    assert "\x1b" not in purse.said
    told = events(purse)
    assert [event.type for event in told][-2:] == ["payment.confirmed", "payment.final"]
    assert (told[0].type, told[-1].payment.fee_msat) == ("payment.queued", 1_200)
    assert purse("balance")["channels"][0]["sendable_msat"] > 0

    purse.lose_database()
    assert purse("payments", paid["payment"]["id"][:12])["payment"] == paid["payment"]
    assert "“tea" in purse.printed("payments", *CHANNELS) and "\x1b" not in purse.out
    assert "\x1b" not in purse.printed("payments", paid["payment"]["id"])
    assert preimage.hex() in purse.out
    [row] = books(purse)
    assert (row["channel_msat"], row["channel_fee_msat"], row["preimage"]) == (
        "-2000500",
        "1200",
        preimage.hex(),
    )
    assert (row["balance"], row["address"], row["note"]) == ("0", f"node:{payee.hex()}", "'=lunch")
    assert "-2_000_500msat" in purse.printed("history", *CHANNELS)
    assert events(purse) == []
    assert refusal(purse("pay", text, fails=4)) == ("invoice-already-paid", "already_paid")
    assert refusal(purse("cancel", paid["payment"]["id"], fails=11)) == ("already-paid", "already_paid")
    assert purse("bump", paid["payment"]["id"], fails=2)["error"]["code"] == "no-transaction"


def test_commands_that_look_into_the_channel_wallet_load_the_record_log_once(purse, cluster, monkeypatch):
    purse("pay", cluster.peer_invoice(5_000)[0], "--key", "tea")
    purse("balance")  # a wallet's first sync reads the log once more
    loads, load = [], ClientWallets.of
    monkeypatch.setattr(ClientWallets, "of", lambda records: loads.append(1) or load(records))
    for words, code in (
        (["payments", "tea"], 0),
        (["payments"], 0),
        (["balance"], 0),
        (["bump", "tea"], 2),
        (["cancel", "tea"], 11),
    ):
        loads.clear()
        purse(*words, fails=code)
        assert len(loads) == 1, words


def test_a_key_means_one_payment_and_an_invoice_has_one_key(purse, cluster):
    (text, _), (other, _) = cluster.peer_invoice(5_000), cluster.peer_invoice(5_000)
    first = purse("pay", text, "--key", "tea")
    again = purse("pay", text, "--key", "tea")
    assert (again["outcome"], again["payment"]) == ("already_paid", first["payment"])
    assert refusal(purse("pay", other, "--key", "tea", fails=2)) == ("key-reused", None)
    assert refusal(purse("pay", text, "--key", "cake", fails=4)) == ("invoice-already-paid", "already_paid")
    twin = written(cluster, payment_hash=read_payable(text, "regtest").payment_hash, msat=9_000)
    assert purse("pay", twin, fails=4)["error"]["code"] == "payment-hash-reused"


def test_a_payment_without_a_route_and_the_list_say_that_the_graph_is_loading(purse, cluster, monkeypatch):
    monkeypatch.setattr(cluster.graph, "loading", Loading(1_500, 48_500))
    error = purse("pay", cluster.peer_invoice(5_000, cluster.peer.network.node())[0], fails=7)["error"]
    assert error["code"] == "no-route" and "1,500 of 50,000" in error["text"]
    assert purse("channel", "list")["graph_loading"] == {"known": 1_500, "missing": 48_500}
    assert "1,500 of 50,000" in purse.printed("channel", "list")


def test_bad_input_gets_one_line_and_starts_nothing(purse, cluster):
    network, known = cluster.peer.network, len(cluster.payments)
    dear = network.node()
    network.link(cluster.peer.node_id, dear, cluster.graph, base_msat=8_000)
    good = cluster.peer_invoice(5_000)[0]
    for words, code, exit_code in (
        ([written(cluster, made_s=cluster.now_s - 4_000)], "invoice-expired", 2),
        ([swaps.invoice(cluster.now_s, sats=0)], "invoice-without-amount", 2),
        ([written(cluster, "signet")], "invalid-invoice", 2),
        ([good[:-9]], "invalid-invoice", 2),
        ([cluster.peer_invoice(5_000, network.node())[0]], "no-route", 7),
        ([cluster.peer_invoice(900_000_000)[0]], "channel-capacity", 4),
        ([cluster.peer_invoice(5_000, dear)[0]], "routing-fee-too-high", 4),
        ([good, "--max-fee", "lots"], "invalid-amount", 2),
        ([good, "--max-fee", "5sat", "--via", "swap"], "invalid-payment", 2),
        ([good, "--via", "channel", "--wallet", "vault"], "no-channel-wallet", 3),
    ):
        is_looked_up = not code.startswith("invalid-") and code != "invoice-without-amount"
        outcome = "not_paid" if is_looked_up else None
        assert refusal(purse("pay", *words, fails=exit_code)) == (code, outcome)
    cluster.is_peer_up = False
    cluster.cut()
    assert (purse.printed("pay", good, fails=7), purse.said.count("\n")) == ("", 1)
    cluster.is_peer_up = True
    assert (purse("payments", *CHANNELS)["payments"], len(cluster.payments)) == ([], known)
    cluster.run(ms=2_000)
    text = cluster.peer_invoice(5_000, dear)[0]
    assert refusal(purse("pay", text, "--max-fee", "60 sat", fails=4)) == ("refused-by-nodes", "not_paid")
    assert purse("pay", text, "--max-fee", "9 sat")["fee_msat"] == 8_000


def test_the_books_of_a_channel_wallet_are_written_to_a_file(purse, cluster):
    purse("pay", cluster.peer_invoice(5_000)[0], "--note", "tea")
    purse("export", *CHANNELS, "--out", "sales.csv")
    with Path("sales.csv").open(encoding="utf-8-sig", newline="") as file:
        assert [row for row in csv.DictReader(file) if row["note"] == "tea"] == books(purse) != []


def test_a_failure_is_final_and_the_invoice_can_be_paid_anew(purse, cluster):
    text, preimage = cluster.peer_invoice(5_000)
    known = cluster.peer.network.invoices.pop(sha256(preimage).digest())
    failed = purse("pay", text, "--key", "a", fails=7)
    assert (refusal(failed), standing(failed)) == (("invoice-rejected", "not_paid"), ("failed", True))
    assert [row["unpaid_sats"] for row in books(purse, "--all")] == ["5"]
    cluster.peer.network.invoices[sha256(preimage).digest()] = known
    assert purse("pay", text, "--key", "a", fails=7)["payment"] == failed["payment"]
    assert purse("pay", text)["payment"]["replaces"] == failed["payment"]["id"]


def test_nothing_that_the_host_merely_says_ends_a_payment(purse, cluster):
    purse("pay", cluster.peer_invoice(5_000)[0])
    real = next(news.proofs[0] for news in reversed(cluster.news) if news.proofs)
    (text, preimage), cluster.peer.network.is_holding = cluster.peer_invoice(5_000), True

    def lie(news):
        said = {
            "progress": Progress.ENDED,
            "preimage": bytes(32),
            "trouble": Refused("payment-no-route", "no"),
        }
        payments = tuple(replace(item, **said) for item in news.payments)
        state = cluster.hosted().parts.records.state
        ends = tuple(End(paying.payment) for paying in state.payments)
        forged = replace(real, entry=replace(real.entry, steps=ends))
        return replace(news, payments=payments, proofs=(real, forged))

    cluster.lie = lie
    pending = purse("pay", text, "--wait", "0s", fails=5)
    assert (refusal(pending), pending["payment"]["final"]) == (("payment-pending", "pending"), False)
    assert refusal(purse("pay", text, "--via", "swap", fails=4)) == ("invoice-already-funded", "pending")
    assert refusal(purse("pay", text, "--via", "swap", *CHANNELS, fails=4)) == (
        "invoice-already-funded",
        "pending",
    )
    assert purse("cancel", fails=3)["error"]["code"] == "ambiguous-wallet"
    cluster.lie = None
    cancelled = purse("cancel", pending["payment"]["id"], "--wait", "0s", fails=5)
    assert (cancelled["outcome"], standing(cancelled)) == ("pending", ("cancelling", False))
    assert "unsigned" not in purse.said
    cluster.peer.release()
    assert purse("pay", text)["preimage"] == preimage.hex()
    assert "payment.paid_after_stop" in [event.type for event in events(purse)]
    assert "payment.failed" not in [event.type for event in events(purse)]


def test_a_request_that_came_too_late_is_made_again_for_the_same_payment(purse, cluster, monkeypatch):
    purse("pay", cluster.peer_invoice(5_000)[0])
    text, preimage = cluster.peer_invoice(5_000)
    monkeypatch.setattr("assent._client.channels.payments.requests._HEIGHTS_AHEAD", 2)
    cluster.lie = lambda news: replace(news, height=0)
    failed = purse("pay", text, fails=4)
    assert (standing(failed), "came too late" in failed["error"]["text"]) == (("failed", True), True)
    cluster.lie = lambda news: replace(news, height=0) if news.quote else news
    assert purse("pay", text)["preimage"] == preimage.hex()


def test_a_large_payment_waits_for_the_owners_and_can_be_withdrawn(purse, cluster):
    (text, preimage), before = cluster.peer_invoice(LARGE_MSAT), ours_msat(cluster)
    waiting = purse("pay", text, "--wait", "0s", fails=5)
    assert (refusal(waiting), standing(waiting)) == (
        ("awaiting-approval", "pending"),
        ("awaiting_approval", False),
    )
    assert any(event.payment.approval and event.payment.approval.asked for event in events(purse))
    assert standing(purse("cancel", waiting["payment"]["id"][:12])) == ("withdrawn", True)
    assert ours_msat(cluster) == before

    asked = purse("pay", text, "--wait", "0s", fails=5)["payment"]
    for name in cluster.node_names:
        cluster.answer(name, Answer(bytes.fromhex(asked["request_id"]), True))
    paid = purse("pay", text)
    assert (paid["payment"]["id"], paid["preimage"]) == (asked["id"], preimage.hex())


def test_nobody_is_asked_to_approve_what_the_channels_cannot_pay(purse, cluster):
    own = purse("invoice", "create", "60,000 sat")["invoice"]
    purse.queue({"own": own, "huge": cluster.peer_invoice(5_000_000_000)[0]})
    purse.serve(is_idle)
    said = {payment["key"]: payment["explanation"] for payment in purse("payments", *CHANNELS)["payments"]}
    assert ("own invoices" in said["own"], "payment-no-capacity" in said["huge"]) == (True, True)
    assert "payment.approval" not in [event.type for event in events(purse)]


def test_a_refusal_names_the_command_that_explains_it(purse, cluster):
    purse.printed("pay", cluster.peer_invoice(5_000)[0], "--max-fee", "60 sat", fails=4)
    assert "the policy refuses" in purse.said and "`assent policy explain policy-payment-fee`" in purse.said


def test_a_held_payment_says_once_what_it_waits_for_and_ctrl_c_names_it(purse, cluster, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    (text, _), cluster.peer.network.is_holding = cluster.peer_invoice(5_000), True
    name = purse("pay", text, "--wait", "15s", fails=5)["payment"]["id"][:12]
    assert purse.said.count(f"waiting for payment {name}: its HTLCs are on their way") == 1
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.channels.payments.settling._follow", interrupt)
        purse.printed("pay", text, fails=130)
    assert f"payment {name} goes on" in purse.said
    cluster.peer.release()
    assert purse("pay", text)["outcome"] == "paid"


def test_a_swap_is_offered_and_then_keeps_the_channels_from_paying(purse, cluster, provider, monkeypatch):
    def away(*_, **__):
        raise NoQuorum("away")

    monkeypatch.setattr("assent._client.payments.driving.signer.Signer.request", away)
    payable = cluster.peer_invoice(20_000_000)[0]
    swap = purse("pay", payable, "--provider", provider.url, fails=6)["payment"]
    assert purse("pay", payable, fails=6)["payment"]["id"] == swap["id"]
    assert refusal(purse("pay", payable, "--via", "channel", fails=4)) == (
        "invoice-already-funded",
        "pending",
    )
    assert standing(purse("cancel", swap["id"])) == ("withdrawn", False)
    assert refusal(purse("pay", payable, *CHANNELS, fails=4)) == ("invoice-already-funded", "pending")
    [refused] = purse.queue({"k": payable})
    assert refused.code == "invoice-already-funded"

    lost = cluster.peer_invoice(20_000_000, cluster.peer.network.node())[0]
    assert purse("pay", lost, "--max-fee", "9sat", fails=7)["error"]["code"] == "no-route"
    assert purse("pay", lost, fails=6)["payment"]["invoice"]["swap"]
    assert "payment-no-route" in purse.said


def test_the_service_pays_a_batch_once_each_across_a_restart_of_the_host(purse, cluster):
    invoices, before = {f"k{n}": cluster.peer_invoice(1_000 + n) for n in range(40)}, ours_msat(cluster)
    texts = [(key, text) for key, (text, _) in invoices.items()]
    *accepted, same, twin = purse.queue([*texts, texts[0], ("other", texts[1][1])])
    assert (same.is_new, same.payment.id, twin.code) == (
        False,
        accepted[0].payment.id,
        "invoice-already-funded",
    )
    assert standing(purse("cancel", "k39")) == ("withdrawn", True)
    purse.serve(lambda wallet: cluster.hosted().parts.records.state.payments)
    cluster.restart(HOST)
    purse.serve(is_idle, ms=120_000)
    assert before - ours_msat(cluster) == sum(1_000 + n for n in range(39))
    final = [event.payment for event in events(purse) if event.type == "payment.final"]
    receipts = {key: preimage.hex() for key, (_, preimage) in invoices.items()} | {"k39": None}
    assert (len(final), {payment.key: payment.preimage for payment in final}) == (40, receipts)


def test_the_service_goes_on_paying_while_a_peer_holds_its_earlier_payments(purse, cluster, monkeypatch):
    for limit in ("_MOST_ACTIVE", "_MOST_OPEN"):
        monkeypatch.setattr(f"assent._client.channels.payments.requests.{limit}", 2)
    cluster.peer.network.is_holding = True
    purse.queue({f"held{n}": cluster.peer_invoice(1_000)[0] for n in range(3)})
    purse.serve(lambda wallet: len(cluster.peer.network.held) == 3)
    cluster.peer.release()
    purse.serve(is_idle)


def test_a_revoked_token_s_payments_end_unpaid(purse, cluster):
    with purse.opened() as (client, _):
        token = create_token(
            client.party, purse.keys, TokenOrder("shop", (Scope.PAY,), max_unsigned=1)
        ).record
    purse.queue({key: cluster.peer_invoice(LARGE_MSAT)[0] for key in "ab"}, token)
    purse.serve(lambda wallet: any(row.progress for row in wallet.ledger.index.channels.requested()))
    withdrawn = purse("token", "revoke", "shop")["withdrawn"]
    assert [(p["status"], p["can_be_mined"]) for p in withdrawn] == [
        ("cancelling", True),
        ("withdrawn", False),
    ]
    purse.serve(is_idle)
    assert {payment["status"] for payment in purse("payments", *CHANNELS)["payments"]} == {"withdrawn"}


def test_refused_payments_of_a_token_leave_the_client_its_quota(purse, cluster, monkeypatch):
    monkeypatch.setattr("assent._client.payments.programs.request_share._QUOTA", Quota(failed=4))
    with purse.opened() as (client, _):
        token = create_token(client.party, purse.keys, TokenOrder("shop", (Scope.PAY,))).record
    purse.queue({key: cluster.peer_invoice(1_000)[0] for key in "abc"}, token, max_fee_msat=99_000)
    purse.serve(
        lambda wallet: (
            count_payments(wallet).by_status["queued"] == 1 == sum(count_payments(wallet).by_status.values())
        )
    )
    purse.queue({"own": cluster.peer_invoice(1_000)[0]})
    purse.serve(lambda wallet: find_payment(wallet, "own").final)
    statuses = [payment["status"] for payment in purse("payments", *CHANNELS)["payments"]]
    assert statuses == ["failed", "failed", "queued", "confirmed"]


def test_refused_invoices_of_tokens_hold_up_neither_transactions_nor_the_owner(purse, cluster, monkeypatch):
    monkeypatch.setattr("assent._client.payments.programs.request_share._QUOTA", Quota(failed=4))
    for name, keys in (("shop", "ab"), ("till", "c")):
        with purse.opened() as (client, _):
            token = create_token(client.party, purse.keys, TokenOrder(name, (Scope.PAY,))).record
        purse.queue({key: cluster.peer_invoice(1_000)[0] for key in keys}, token, max_fee_msat=99_000)
        purse.serve(is_idle)
    with purse.opened() as (_, wallet):
        assert not RequestShare(wallet.ledger, by_channel=True).has_room(token.id)
        assert RequestShare(wallet.ledger).has_room(token.id)
    purse.queue({"own": cluster.peer_invoice(1_000)[0]})
    purse.serve(lambda wallet: find_payment(wallet, "own").status == "confirmed")


def test_a_queued_payment_expires_with_its_invoice_if_the_host_never_answers(purse, cluster):
    cluster.lie = lambda news: None
    purse.queue({"a": cluster.peer_invoice(1_000, life_s=15)[0]})
    purse.serve(lambda wallet: "does not answer" in find_payment(wallet, "a").explanation)
    purse.serve(is_idle)
    assert purse("payments", "a")["payment"]["reason"] == "expired"


def test_an_order_that_the_client_did_not_sign_is_never_requested(purse, cluster):
    [queued] = purse.queue({"a": cluster.peer_invoice(1_000)[0]})
    with purse.opened() as (_, wallet):
        order = wallet.ledger.index.channels.load(bytes.fromhex(queued.payment.id)).order
        wallet.book.rows("UPDATE channel_payment SET body = ?", encode(replace(order, max_fee_msat=9_000)))
    purse.serve(is_idle)
    assert "instruction" in purse("payments", "a")["payment"]["explanation"]


def codes(result):
    return [warning["code"] for warning in result["warnings"]]


def test_the_balance_promises_only_what_the_coins_could_claim_on_chain(purse, cluster, monkeypatch):
    coins = cluster.coins()
    with monkeypatch.context() as patch:
        patch.setattr(cluster, "coins", lambda: [replace(coins[0], amount_sats=160_000)])
        cluster.wait(lambda: cluster.hosted().parts.members.channels_covered() == 0)
        assert codes(purse("invoice", "create", "2999sat")) == []
        assert "channel-no-coins" in purse("invoice", "create", "3000sat", fails=4)["error"]["text"]
        [shown] = purse("balance")["channels"]
        assert (shown["receivable_msat"], codes(shown)) == (2_999_999, ["too-few-coins"])
        purse.printed("balance")
        assert "receive 2_999sat" in purse.said and "sat more in one payment" in purse.said
        listed = purse("channel", "list")
        assert (codes(listed), listed["channels"][0]["trouble"]) == (["too-few-coins"], "")
    cluster.wait(lambda: cluster.hosted().parts.members.channels_covered())
    purse("channel", "list")
    [shown] = purse("balance")["channels"]
    assert (shown["receivable_msat"] > 500_000_000, codes(shown)) == (True, [])


def test_a_new_invoice_says_that_the_peer_is_away(purse, cluster):
    cluster.is_peer_up = False
    cluster.cut()
    assert codes(purse("invoice", "create", "1btc")) == ["too-little-capacity", "peer-away"]
    assert "assent channel address" in purse.said and "channel renew" not in purse.said
    cluster.is_peer_up = True
    cluster.wait(lambda: cluster.shown().facts.is_resumed)
    assert codes(purse("invoice", "create", "5sat")) == []


def test_an_invoice_is_paid_only_by_its_preimage(purse, cluster):
    made = purse("invoice", "create", "5,000", "sat", "--note", "tea", "--key", "order-1", "--qr")
    assert purse("invoice", "create", "5000sat", "--note", "tea", "--key", "order-1") == made | {
        "is_new": False
    }
    assert purse("invoice", "create", "6000sat", "--key", "order-1", fails=2)["error"]["code"] == "key-reused"
    said = {"preimage": bytes(32), "received_msat": 5_000_000, "paid_at_ms": 1}
    cluster.lie = lambda news: replace(news, invoices=tuple(replace(item, **said) for item in news.invoices))
    assert purse("invoice", "status", "order-1", "--wait", "1s", fails=5)["invoice"]["status"] == "open"

    cluster.lie = lambda news: replace(
        news, invoices=tuple(replace(i, received_msat=10**15) for i in news.invoices)
    )
    cluster.peer.pay(made["invoice"], cluster.blocks.tip + 147, 2_000_000, 3_000_000)
    paid = purse("invoice", "status", made["invoice"], "--wait", "1m")
    assert sha256(bytes.fromhex(paid["preimage"])).hexdigest() == made["payment_hash"]
    [event] = events(purse)
    assert (event.type, event.invoice.key, event.invoice.amount_msat) == (
        "invoice.paid",
        "order-1",
        5_000_000,
    )
    assert "5,000 sat" in event_notice(event, amounts=True).text
    purse.lose_database()
    assert purse("invoice", "list")["invoices"] == [paid]
    assert [(row["kind"], row["channel_msat"]) for row in books(purse)] == [("received", "5000000")]
    assert "paid on" in purse.printed("invoice", "status", made["payment_hash"][:12])
    for shown in (purse.out, purse.printed("invoice", "list")):
        assert "“tea”" in shown and "unverified" not in shown


@pytest.mark.parametrize(
    "change",
    [{"msat": 1_000}, {"payment_hash": bytes(32)}, {"final_delta": 18}, {"note": "x"}, {"life_s": 99}],
    ids=lambda change: next(iter(change)),
)
def test_an_invoice_that_the_host_has_altered_is_not_shown(purse, cluster, change):
    def altered(item):
        real = read_payable(item.invoice, "regtest")
        terms = {"msat": real.msat, "payment_hash": real.payment_hash, "final_delta": real.final_delta}
        terms["made_s"] = real.invoice.expires_s - 3_600
        return replace(item, invoice=written(cluster, **terms | changes))

    cluster.lie, changes = lambda news: replace(news, invoices=tuple(map(altered, news.invoices))), {}
    purse("invoice", "create", "5sat")
    changes = change
    assert purse("invoice", "create", "5sat", fails=8)["error"]["code"] == "channel-host-invalid"


def test_bad_invoice_orders_get_their_own_errors(purse):
    for words, code in (
        (["create", "0sat"], "invalid-amount"),
        (["create", "5000"], "invalid-amount"),
        (["create", "5sat", "--note", "é" * 320], "invalid-note"),
        (["create", "5sat", "--expires", "5s"], "invalid-duration"),
        (["create", "5sat", "--key", ""], "invalid-key"),
        (["status", "0" * 64], "unknown-invoice"),
    ):
        assert purse("invoice", *words, fails=2)["error"]["code"] == code
    assert (
        purse("invoice", "create", "5sat", "--wallet", "vault", fails=3)["error"]["code"]
        == "no-channel-wallet"
    )


def test_the_service_learns_of_an_invoice_that_was_paid_while_it_was_off(purse, cluster):
    with purse.opened() as (client, wallet):
        made = create_invoices(client, wallet, [InvoiceWish(1_000_001, key=key) for key in "abb"])
    assert [is_new for _, is_new in made].count(True) == 2
    assert made[1][0] == made[2][0]
    cluster.be_paid(made[0][0])
    end_ms = cluster.now.monotonic_ms + 3_000  # a new roster then ends the service's thread
    drive_channels(
        ignore, purse.datadir, purse.keys, cluster.wallet.wallet_id, lambda: cluster.now.monotonic_ms > end_ms
    )
    assert [event.invoice.key for event in events(purse)] == ["a"]


def test_an_idle_service_sleeps_between_its_questions(purse, cluster):
    end_ms = cluster.now.monotonic_ms + 25_000
    purse.serve(lambda wallet: cluster.now.monotonic_ms > end_ms)
    assert purse.rounds < 25


def old_payments(wallet, count):
    """Store copies of the wallet's only payment and its invoice, under other ids."""
    party = wallet.ledger.party
    with wallet.ledger.locked():
        kinds = ("payment", "invoice")
        records = [read(record) for record in party.store.read() if record.kind.startswith(kinds)]
    copies = []
    for n in range(count):
        short, long = n.to_bytes(16), n.to_bytes(32)
        new = {"id": short, "payment": short, "reference": long, "payment_hash": long, "key": f"old-{n}"}
        copies += (replace(r, **{f: new[f] for f in r.__struct_fields__ if f in new}) for r in records)
    wallet.ledger.append(copies)
    with wallet.book.writing() as db:  # the host has long been told of old payments
        db.execute("DELETE FROM untold_booking")


def test_one_more_payment_does_no_more_database_work_after_many(purse, cluster, monkeypatch):
    def pay_and_be_paid():
        purse("pay", cluster.peer_invoice(1_000)[0])
        made = purse("invoice", "create", "1000sat")
        cluster.peer.pay(made["invoice"], cluster.blocks.tip + 147)
        purse("invoice", "status", made["payment_hash"], "--wait", "1m")

    def steps():
        counted.clear()
        pay_and_be_paid()
        purse.queue({str(cluster.now): cluster.peer_invoice(1_000)[0]})
        purse.serve(is_idle)
        return len(counted)

    def counting(file, path):
        open_file(file, path)
        file._db.set_progress_handler(lambda: counted.append(1), 10)

    counted, open_file = [], SqliteFile.__init__
    monkeypatch.setattr(SqliteFile, "__init__", counting)
    pay_and_be_paid()
    with purse.opened() as (_, wallet):
        standing_before = len(list(wallet.ledger.party.standing))
        old_payments(wallet, 400)
    steps()
    after_many = steps()
    with purse.opened() as (_, wallet):
        assert len(list(wallet.ledger.party.standing)) < standing_before + 50
    Purse(cluster, purse.datadir.root.parent, monkeypatch, purse.capsys)
    steps()
    assert after_many < steps() + 100, "reading 400 rows takes over 100 of these steps"


def test_an_invoice_is_not_queued_without_the_rules_of_channels(purse, cluster):
    order = channel_order(
        Order(PaymentKind.INVOICE, key="k"), cluster.peer_invoice(1_000)[0], Network.REGTEST
    )
    with purse.opened() as (client, wallet):
        with pytest.raises(ValueError, match="ChannelIntake"):
            accept(wallet, Authority.of(client, wallet.ledger.wallet_id), [Submission(order)])
        assert wallet.ledger.index.with_key("k") is None


def test_the_bare_figure_under_the_channels_lines_has_a_label(purse):
    purse.printed("balance")
    assert purse.said.rstrip().endswith(", on chain:")
