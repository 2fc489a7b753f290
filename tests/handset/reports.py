"""What a first device reports in the tests of the page: payments in every state, and a wallet's overview."""

import time
from types import SimpleNamespace

from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.first_device import PAYMENT

from cluster.features.phone.device.wallet.payment_facts import overview_facts, payment_facts
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.payment_results import (
    AttemptInfo,
    InvoiceProgress,
    NodeVerdict,
    OutputInfo,
    PaymentInfo,
)
from cluster.protocol.requests.service.wallet_payloads import Overview
from cluster.protocol.requests.service.wallet_results import Balance, Freshness, HistoryEntry

NOW_S = int(time.time())
TXID = "5e3a91c7" * 8


def verdicts(**decisions):
    return tuple(NodeVerdict(node, "online", decision, ()) for node, decision in decisions.items())


UNSIGNED = AttemptInfo(TXID, "pay", "", 310, 2_000, False, False, 0, None)
SIGNED = replace(UNSIGNED, signed=True)
SENT = replace(SIGNED, broadcast=True)
BUMP = replace(UNSIGNED, txid="b0" * 32, role="bump")
CANCEL = replace(SENT, txid="ca" * 32, role="cancel", fee_sats=520)

WAITING = replace(
    PAYMENT, outputs=(OutputInfo(MINER, 600_000, "Landlord"),), note="Rent for January", number="158243", txid=TXID,
    created_ms=(NOW_S - 4_000) * 1000, deadline_ms=(NOW_S + 80_000) * 1000, request_id="cd" * 32, attempts=(UNSIGNED,),
    approvals=verdicts(phone="approve", home="ask", offline=None),
)  # fmt: skip
_OVER = replace(WAITING, request_id=None, number=None)
BROADCAST = replace(
    _OVER,
    status="broadcast",
    attempts=(SENT,),
    approvals=verdicts(phone="approve", home="approve", offline=None),
)
CONFIRMED = replace(BROADCAST, status="confirmed", confirmations=3)
REFUSED = replace(
    _OVER,
    status="failed",
    reason="refused",
    approvals=verdicts(phone="approve", home="refuse", offline="refuse"),
)
_TREASURERS = (NodeVerdict("anna", "", "approve", (), True), NodeVerdict("ben", "", None, (), True))


def _invoice(stage, **more):
    shown = InvoiceProgress(stage, "11" * 32, "22" * 8, 244, "33" * 32 if stage == "paid" else None)
    return replace(
        CONFIRMED, kind="invoice", invoice=shown, outputs=(OutputInfo(None, 50_400, ""),), note="Tea", **more
    )


STATES = {
    "queued": (replace(_OVER, status="queued", attempts=(), approvals=(), txid=None), "Waiting for coins"),
    "waiting": (WAITING, "Waiting for approval"),
    "waiting-treasurers": (
        replace(WAITING, approvals=(*verdicts(phone="ask", home="ask"), *_TREASURERS)),
        "Waiting for approval",
    ),
    "signed": (replace(BROADCAST, status="signed", attempts=(SIGNED,)), "Signed, not sent yet"),
    "broadcast": (BROADCAST, "Sent, not confirmed yet"),
    "speeding-up": (replace(WAITING, status="broadcast", attempts=(SENT, BUMP)), "Sent, not"),
    "confirmed": (CONFIRMED, "Paid"),
    "cancelling": (replace(BROADCAST, status="cancelling", attempts=(SENT, CANCEL)), "Being cancelled"),
    "cancelled": (replace(BROADCAST, status="cancelled", final=True, attempts=(SIGNED, CANCEL)), "Cancelled"),
    "withdrawn": (replace(_OVER, status="withdrawn"), "Cancelled, not sent"),
    "refused": (REFUSED, "Refused, not sent"),
    "expired": (replace(_OVER, status="failed", reason="expired"), "Expired, not sent"),
    "rejected": (replace(BROADCAST, status="failed", reason="rejected", final=True), "Failed, not sent"),
    "still-payable": (replace(BROADCAST, status="failed", reason="rejected"), "Stopped, but it may still be paid"),
    "held": (replace(_OVER, condition="held"), "Held, and perhaps paid already"),
    "not-kept": (replace(_OVER, condition="not_kept"), "Its status is not confirmed"),
    "moving": (replace(BROADCAST, stays_in_wallet=True), "Within your wallet, not confirmed yet"),
    "own-address": (replace(CONFIRMED, stays_in_wallet=True), "Moved within your wallet"),
    "conflict": (replace(BROADCAST, status="failed", reason="conflict", final=True), "Failed, not paid"),
    "perhaps-paid": (replace(REFUSED, perhaps_paid=True), "Perhaps paid elsewhere"),
    "duplicate": (replace(_OVER, status="failed", reason="duplicate", final=True), "Not needed any more"),
    "swap-sent": (_invoice("locked"), "Sent, invoice not paid yet"),
    "swap-claimed": (_invoice("claimed"), "Probably paid"),
    "swap-paid": (_invoice("paid"), "Invoice paid"),
    "swap-refund-due": (_invoice("refund_due"), "Invoice not paid"),
    "swap-refunded": (_invoice("refunded", status="failed", reason="refunded"), "Refunded"),
}  # fmt: skip
"""Each state of a payment, with the heading of its screen."""

SALARY = HistoryEntry("34" * 32, 2_000_000, None, 101, NOW_S - 9 * 86_400, "Salary", False, None)
ENTRIES = {
    "incoming": (replace(SALARY, height=None), "Incoming, not confirmed yet"),
    "received": (SALARY, "Received"),
    "reverted": (replace(SALARY, reverted=True, height=None), "Not received"),
    "fee-only": (replace(SALARY, sats=-520, fee_sats=520, label=""), "Moved within your wallet"),
}
"""The same for transactions without a payment."""


def funds(available, reserved=0, unconfirmed=0, frozen=0):
    return Balance("savings", 0, 0, available, reserved, unconfirmed, frozen, 0)


FUNDS = funds(1_200_000)


def received(payment):
    """Return a payment as a device decodes it, with enums in place of the texts that a test has given."""
    return decode(encode(payment), PaymentInfo)


def entry_of(payment, **fields):
    """Return the history entry of a payment's unconfirmed transaction."""
    entry = replace(
        SALARY, txid=payment.txid, sats=-600_310, fee_sats=310, height=None, label="", payment=payment.id
    )
    return replace(entry, **fields)


def shown(payment):
    """Return a payment as the worker gives it to the page of the device that started it."""
    return {
        **payment_facts(received(payment)),
        "nodes_needed": 2,
        "can_cancel": payment.status in ("queued", "awaiting_approval", "signed", "broadcast"),
        "can_bump": payment.status in ("signed", "broadcast") and not payment.request_id,
    }


def holdings(payments=(), history=(), funds=FUNDS, earlier=()):
    """Return an act that answers with this overview."""
    overview = Overview(funds, Freshness(110, NOW_S, NOW_S, ""), payments, history, earlier=earlier)
    overview, charter = decode(encode(overview), Overview), SimpleNamespace(name="savings", leaves=())
    return lambda **_: overview_facts(overview, int(time.time() * 1000), charter)
