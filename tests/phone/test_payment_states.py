"""The payment screen in every state that the first device reports, at three sizes, light and dark."""

from contextlib import closing

import pytest
from handset import channels, reports
from handset.invoices import FirstDevice
from handset.reports import ENTRIES, STATES
from handset.viewer import Viewer
from msgspec import to_builtins
from msgspec.structs import replace

from assent._client.payment_state.rules.model import InvoiceStage
from cluster.admin.control.pending import InvoiceOrdered
from cluster.errors import PeerError, Refused
from cluster.protocol.records.client.payment_terms import PaymentCondition, Status
from cluster.protocol.records.client.payments import StopReason
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.requests.service.payment_results import NodeVerdict, OutputInfo

HOSTILE = '<img src=x onerror="window.ran=1">”\u202e{text}' + "x" * 150


@pytest.fixture(scope="module")
def at(browser):
    viewer = Viewer(browser)
    with closing(viewer.phone):
        yield viewer
    viewer.server.shutdown()


def opens(at, payment, heading):
    at.worker.acts["payment"] = lambda **_: reports.shown(payment)
    at.worker.acts["holdings"] = reports.holdings([payment])
    at.phone.reload()
    at.phone.press((payment.outputs[0].name or payment.note)[:8])
    at.phone.sees(heading)
    at.phone.reads("Requested")


def test_the_states_cover_all_that_a_first_device_can_report():
    payments = [payment for payment, _ in STATES.values()]
    assert {payment.status for payment in payments} == set(Status)
    assert {payment.reason for payment in payments} >= set(StopReason) - {
        StopReason.WITHDRAW,
        StopReason.CANCEL,
    }
    early = {InvoiceStage.UNFUNDED, InvoiceStage.LOCKUP_BROADCAST}  # shown like a waiting and a locked one
    stages = {payment.invoice.stage for payment in payments if payment.invoice}
    by_channel = {InvoiceStage.SENDING}  # those payments have reports and pages of their own
    assert stages == set(InvoiceStage) - early - by_channel


@pytest.mark.parametrize("condition", [None, PaymentCondition.RULED_OUT])
def test_only_the_condition_ends_the_warning_that_a_stopped_payment_can_confirm(at, condition):
    payment, heading = STATES["still-payable"][0], STATES["rejected" if condition else "still-payable"][1]
    text = "in other words" if condition else "the backend said: a confirmed transaction has spent its coins"
    opens(at, replace(payment, explanation=text, condition=condition), heading)
    assert ("can still be confirmed" in at.phone.text) == (condition is None)


@pytest.mark.parametrize("name", STATES)
def test_each_state_of_a_payment(at, looked, name):
    payment, heading = STATES[name]
    opens(at, payment, heading)
    if payment.approvals and name != "speeding-up":
        at.phone.reads("of 2 approvals")
    if (facts := reports.shown(payment))["can_cancel"]:
        at.phone.reads("Cancel payment")
    text = at.phone.text
    assert ("Speed up" in text, "Cancel payment" in text) == (facts["can_bump"], facts["can_cancel"])
    assert ("158\u202f243" in text) == bool(payment.number)
    is_struck = (
        at.phone.run("getComputedStyle(document.querySelector('.amount span')).textDecorationLine") != "none"
    )
    assert is_struck == (payment.status in ("failed", "withdrawn", "cancelled") and name != "still-payable")
    looked(at.phone, f"state-{name}", everywhere=True)


@pytest.mark.parametrize("name", ENTRIES)
def test_each_state_of_a_transaction_without_a_payment(at, looked, name):
    entry, heading = ENTRIES[name]
    at.worker.acts["holdings"] = reports.holdings(history=[entry])
    at.opens("history", wallet="savings")
    at.phone.press(entry.label or "Only a fee")
    at.phone.sees(heading)
    looked(at.phone, f"state-{name}", everywhere=True)


def test_hostile_names_and_notes_stay_text(at, looked):
    output = OutputInfo(reports.MINER, 600_000, HOSTILE)
    opens(at, replace(reports.WAITING, outputs=(output,), note=HOSTILE), "Waiting for approval")
    assert at.phone.text.count('“<img src=x onerror="window.ran=1">"\\u{202e}{text}x') == 2
    looked(at.phone, "hostile-payment")
    at.worker.acts["holdings"] = reports.holdings(history=[replace(reports.SALARY, label=HOSTILE)])
    at.opens("history", wallet="savings")
    at.phone.reads("<img src=x")
    looked(at.phone, "hostile-history")
    assert at.phone.run("[window.ran, document.querySelectorAll('main img').length]") == [None, 0]


def test_a_treasurers_refusal_and_a_device_that_is_off_are_named(at):
    said = NodeVerdict("home", "online", "refuse", ("policy-person-no",))
    opens(at, replace(reports.REFUSED, approvals=(said,)), "Refused, not sent")
    at.phone.reads("because a treasurer did")
    opens(at, replace(reports.WAITING, approvals=(NodeVerdict("home", "unreachable", None, ()),)), "Waiting")
    at.phone.reads("“home” is not connected")


def test_channels_appear_only_with_a_channel_wallet_and_a_peers_text_stays_text(at, looked):
    phone, at.worker.acts["holdings"] = at.phone, reports.holdings()
    at.opens("home")
    phone.at("home")
    assert "channel" not in phone.text.lower()
    assert {channel.phase for channel in channels.CHANNELS} == set(ChannelPhase)
    at.worker.acts["channels"] = channels.channels(*channels.CHANNELS)
    at.opens("home")
    phone.reads("1 channel needs attention")
    assert "800\u202f000\xa0sat" in phone.text and "no outsider has reviewed" in phone.text
    looked(phone, "channels-home")
    phone.press("See all")
    phone.sees("Lightning channels")
    for text in (
        "3 of 4 (3\xa0needed)",
        "2 of 6",
        "from block 2\u202f141",
        "Not connected",
        "Open, but the peer is away",
        "check that it runs",
        "In channels that are opening",
        "the dealer",
    ):
        assert text in phone.text
    assert '“<img src=x onerror="window.ran=1">"\\u{202e}{text}x' in phone.text
    phone.run("document.querySelectorAll('details').forEach((one, at) => { one.open = at < 4; })")
    looked(phone, "channels")
    assert phone.run("[window.ran, document.querySelectorAll('main img').length]") == [None, 0]
    at.worker.acts["channels"] = channels.channels(channels.OPEN, awake=2, fault="channel-host-unreachable")
    at.opens("home")
    phone.reads("coins are at risk")
    phone.reads("may be out of date")


def test_a_request_is_called_a_funding_on_its_nodes_word_or_as_the_first_devices_claim(
    at, looked, monkeypatch
):
    txid = at.asks().subject.spend.txid_hex
    assert "Lightning" not in at.phone.text
    [request] = at.worker.ask({"do": "pending"})["pending"]
    listed = channels.channels(replace(channels.OPEN, funding_txid=txid, sats=600_000))()["wallets"]
    at.worker.acts["channels"] = lambda **_: {"wallets": [{**listed[0], "wallet": "savings"}]}
    at.opens("approval", id=request["id"])
    at.phone.reads("According to “home”, this funds a Lightning channel of 600\u202f000 sat")
    looked(at.phone, "channel-funding")
    ask, funded = at.worker.ask, {"sats": 600_000, "peer": channels.OPEN.peer}
    pending = {"pending": [{**request, "why": ["in other words"], "funds_channel": funded}]}
    monkeypatch.setattr(
        at.worker, "ask", lambda asked, **how: pending if asked["do"] == "pending" else ask(asked, **how)
    )
    at.opens("approval", id=request["id"])
    at.phone.reads("600\u202f000 sat with the peer 02c6047f…c6047f94. This device has checked that.")


def test_an_invoice_is_paid_through_channels_and_is_called_paid_only_with_its_receipt(
    at, looked, monkeypatch
):
    phone, first = at.phone, FirstDevice()
    with_channels = {"channels": channels.channels(channels.OPEN), "holdings": reports.holdings()}
    monkeypatch.setattr(at.worker, "acts", at.worker.acts | first.for_page() | with_channels)
    at.opens("home")
    phone.reload()
    phone.reads("780\u202f000")
    phone.press("See all")
    phone.reads("Two coffees")
    looked(phone, "lightning")
    phone.press("Pay an invoice")
    phone.type("To", first.theirs)
    first.error = Refused("no route to the payee was found", code="no-route")
    phone.press("Continue")
    phone.sees("Your channels cannot pay this")
    looked(phone, "no-channel")
    first.error = None
    phone.run("history.back()")
    phone.press("Continue")
    phone.sees("Pay this invoice?")
    assert all(text in phone.text for text in ("about 2\xa0sat", "2\u202f121\xa0sat", "<img src=x"))
    looked(phone, "pay-invoice")
    phone.press("Pay")
    phone.sees("On its way")
    first.reports(status="confirmed", preimage="00" * 32)
    phone.sees("Reported as paid")
    first.reports(preimage=first.receipt, fee_msat=1_001)
    phone.sees("Invoice paid")
    phone.unfold()
    assert (
        first.receipt in phone.text and "1\u202f001\xa0msat" in phone.text and phone.run("window.ran") is None
    )
    looked(phone, "channel-payment")
    at.opens("new-invoice", wallet="savings", holder="channels")
    phone.type("Amount", "5000")
    looked(phone, "new-invoice")
    phone.press("Create the invoice")
    phone.sees("Waiting for the payment")
    looked(phone, "invoice")
    first.invoice = replace(first.invoice, status="paid", received_msat=5_000_000)
    phone.sees("Received")


def test_a_new_invoice_has_the_channels_warnings_and_can_be_cancelled(at, looked, monkeypatch):
    phone, listed = at.phone, {"channels": channels.channels(*channels.CHANNELS[:2])}
    monkeypatch.setattr(at.worker, "acts", at.worker.acts | FirstDevice().for_page() | listed)
    at.opens("channels")
    phone.reads("Receives no less than")
    looked(phone, "channel-minimum")
    at.opens("new-invoice", wallet="savings", holder="channels")
    phone.reads("check that it runs")
    phone.type("Amount", "5000")
    looked(phone, "new-invoice-warning")
    phone.press("Create the invoice")
    phone.sees("Waiting for the payment")
    looked(phone, "invoice-open")
    phone.press("Cancel the invoice")
    phone.sees("Cancelled")
    looked(phone, "invoice-cancelled")


def test_a_move_out_of_a_channel_is_no_income(at, looked):
    entry = replace(reports.SALARY, label="", channel_kind="channel-close")
    at.worker.acts["holdings"] = reports.holdings(history=[entry])
    at.opens("history", wallet="savings")
    at.phone.reads("Moved back from a channel")
    assert "+" not in at.phone.text and "Received" not in at.phone.text
    looked(at.phone, "history-move")
    at.phone.press("Moved back from a channel")
    at.phone.sees("Moved, and still yours")
    looked(at.phone, "state-moved")


def test_a_request_to_pay_through_channels_shows_a_fee_cap_and_no_transaction(at, looked, monkeypatch):
    at.opens("home")
    ask, [request] = at.worker.ask, at.worker.ask({"do": "pending"})["pending"] or [None]
    if request is None:
        at.asks()
        [request] = ask({"do": "pending"})["pending"]
    ordered = to_builtins(InvoiceOrdered(600_000_000, 6_000_500, "A bicycle", "11" * 32))
    payee = [{"to": f"node:{channels.OPEN.peer}", "amount_sats": 600_000, "status": "new"}]
    request |= {
        "channel_payment": ordered,
        "payments": payee,
        "fee_sats": 6_001,
        "change_sats": None,
        "txid": None,
    }
    answers = {"pending": {"pending": [request]}, "find": {"found": [request]}}
    monkeypatch.setattr(at.worker, "ask", lambda asked, **how: answers.get(asked["do"]) or ask(asked, **how))
    at.opens("approval", id=request["id"])
    at.phone.reads("at most 6\u202f001\xa0sat")
    at.phone.unfold()
    assert "A bicycle" in at.phone.text and not {"Network", "Change", "address"} & set(at.phone.text.split())
    looked(at.phone, "channel-approval")
    request |= {"state": "closed", "payment_progress": "paid"}
    answers["pending"] = {"pending": []}
    at.opens("payment", request=request["id"])
    at.phone.sees("Invoice paid")
    assert "Broadcast" not in at.phone.text
    looked(at.phone, "channel-approved")


def test_more_approvals_than_needed_are_all_counted(at):
    approvals = reports.verdicts(home="approve", phone="approve", safe="approve")
    opens(at, replace(reports.CONFIRMED, approvals=approvals), "Paid")
    at.phone.reads("3 approvals, 2 needed")


def test_a_report_from_before_the_signature_names_no_approvers(handler):
    at = handler()
    request = at.asks().subject.request_id.hex()
    old = replace(reports.WAITING, request_id=request, approvals=reports.BROADCAST.approvals)
    at.worker.acts["payment"] = lambda **_: reports.shown(old)
    at.worker.acts["holdings"] = reports.holdings([old])
    at.opens("approval", id=request)
    at.phone.press("Approve")
    at.phone.at("payment")
    ask = at.worker.ask

    def signed(asked, **how):
        reply = ask(asked, **how)
        return {"found": [{**reply["found"][0], "state": "final"}]} if asked["do"] == "find" else reply

    at.worker.ask = signed
    at.phone.sees("Signed, not sent yet")
    assert "Approved by" not in at.phone.text


def test_a_device_that_follows_a_refusal_is_not_named_as_refusing(at, looked):
    codes = {"home": "policy-quorum-rejected", "safe": "policy-owner-no"}
    approvals = tuple(NodeVerdict(name, "online", "refuse", (code,)) for name, code in codes.items())
    opens(at, replace(reports.REFUSED, approvals=approvals), "Refused, not sent")
    for words in ("It was refused on “safe”.", "Refused by safe", "home only follows"):
        at.phone.reads(words)
    looked(at.phone, "tiers-refused")


def test_a_payment_that_the_history_has_confirmed_is_paid_and_cannot_be_cancelled(at):
    payment, _ = STATES["signed"]
    entry = reports.entry_of(payment, height=101)
    at.worker.acts["payment"] = lambda **_: reports.shown(payment)
    at.worker.acts["holdings"] = reports.holdings(history=[entry], earlier=[reports.CONFIRMED])
    at.opens("payment", wallet="savings", id=payment.id)
    at.phone.sees("Paid")
    at.phone.reads("Landlord")
    assert "Cancel payment" not in at.phone.text and "Speed up" not in at.phone.text


def without_home(at, monkeypatch, holdings):
    """Reopen the app with these stored holdings, while the first device is off."""

    def unreachable(**_):
        raise PeerError("it does not answer", code="first-device-unreachable")

    acts = {"payment": unreachable, "holdings": lambda fresh, **_: unreachable() if fresh else holdings()}
    monkeypatch.setattr(at.worker, "acts", at.worker.acts | acts)
    at.opens("home")
    at.phone.reload()


def test_an_unconfirmed_cancellation_is_so_in_the_list_and_without_the_first_device(at, looked, monkeypatch):
    payment, heading = STATES["cancelling"]
    entry = reports.entry_of(payment, txid=reports.CANCEL.txid, sats=-520, fee_sats=520)
    without_home(at, monkeypatch, reports.holdings(history=[entry], earlier=[payment]))
    at.phone.reads("Being cancelled")
    looked(at.phone, "history-cancelling")
    at.phone.press("Landlord")
    at.phone.sees(heading)
    at.phone.reads("The payee may still get the money")
    assert "Rent for January" in at.phone.text and reports.MINER in "".join(at.phone.text.split())


def test_a_stored_entry_without_its_payment_says_what_is_missing_and_has_no_label_for_a_note(
    at, looked, monkeypatch
):
    entry = reports.entry_of(reports.BROADCAST, label="Café Luna")
    without_home(at, monkeypatch, reports.holdings(history=[entry]))
    at.phone.press("Café Luna")
    at.phone.reads("Its payee and other details are missing")
    assert "Label:" in at.phone.text and "Note:" not in at.phone.text
    looked(at.phone, "state-partial")


def test_refusing_a_higher_fee_leaves_the_payment_sent_and_then_paid_by_those_who_signed(handler, looked):
    at = handler()
    view = at.asks()
    bump = replace(reports.BUMP, txid=view.subject.spend.txid_hex, refused_by=("phone",))
    approvals = reports.verdicts(home="approve", phone="refuse")
    sent = replace(reports.BROADCAST, attempts=(reports.SENT, bump))

    def report(payment, height):
        holdings = reports.holdings(history=[reports.entry_of(payment, height=height)], earlier=[payment])
        at.worker.acts |= {"holdings": holdings, "payment": lambda **_: reports.shown(payment)}

    report(replace(sent, request_id=view.subject.request_id.hex(), approvals=approvals), None)
    at.send("phone", view, yes=False)
    at.opens("payment", request=view.subject.request_id.hex())
    at.phone.sees("Sent, not confirmed yet")
    at.phone.reads("Only a higher fee was refused, by you")
    assert "Others may still approve the higher fee" in at.phone.text
    looked(at.phone, "state-bump-refused")
    report(replace(sent, status="confirmed", confirmations=1), 101)
    at.phone.sees("Paid")
    at.phone.reads("Approved by phone and home")
    assert "Refused by" not in at.phone.text
    looked(at.phone, "state-bump-refused-paid")
