"""Payments and the history as the page gets them, on a phone or in the dashboard: the typed results, with stages."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec import to_builtins

from cluster.errors import PeerError
from cluster.features.phone.device.wallet.wallet_acts import GetStages
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.payment_stages import merged_stage, stage_of
from cluster.protocol.requests.service.received import checked_balance
from cluster.protocol.requests.service.wallet_payloads import Overview, PaymentList
from cluster.protocol.requests.service.wallet_results import HistoryEntry
from cluster.protocol.wallets.channel_wallet import channel_quorum, is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["named_payment", "overview_facts", "payment_details", "payment_facts", "stages"]

Facts = dict[str, Any]


def payment_facts(payment: PaymentInfo, history: Sequence[HistoryEntry] = ()) -> Facts:
    """Return a payment with its stage, the sum of its outputs and the fee of its current transaction."""
    entry = next((entry for entry in history if entry.txid == payment.txid), None)
    return {
        **to_builtins(payment),
        "stage": stage_of(payment, entry).value,
        "can_be_mined": payment.can_be_mined,
        "sent_sats": sum(output.sats for output in payment.outputs),
        "fee_sats": next(
            (attempt.fee_sats for attempt in payment.attempts if attempt.txid == payment.txid), 0
        ),
    }


def named_payment(answer: PaymentList, payment_id: str) -> PaymentInfo:
    """Return the one payment that was asked for. Raise PeerError if the answer has another."""
    if [payment.id for payment in answer.payments] != [payment_id]:
        raise PeerError("the first device answered about another payment", code="malformed-reply")
    return answer.payments[0]


def payment_details(
    answer: PaymentList, wallet: Wallet, history: Sequence[HistoryEntry], *, is_own: bool
) -> Facts:
    """Return a named payment, whether this device can cancel it or raise its fee, and how many nodes must sign."""
    [payment] = answer.payments
    # Only a client's terminal finishes or cancels what was signed elsewhere.
    is_signed = payment.status == "broadcast" or (payment.status == "signed" and payment.origin != "chain")
    is_open = is_signed or payment.status in ("queued", "awaiting_approval")
    route = wallet.routes.get(payment.attempts[-1].leaf if payment.attempts else "", wallet.routes[""])
    is_by_channel = payment.channel is not None and is_channel_wallet(wallet.charter)
    facts = payment_facts(payment, history) | {
        "can_cancel": is_own and is_open and payment.kind != "refund",
        "can_bump": is_own and is_signed and payment.kind in ("pay", "sweep"),
        "nodes_needed": channel_quorum(wallet.charter) if is_by_channel else route.approvals,
    }
    if (receipts := answer.withdrawal) is not None:
        facts["withdrawal"] = {"confirmed": [*receipts.confirmed], "unconfirmed": [*receipts.unconfirmed]}
    return facts


def overview_facts(overview: Overview, at_ms: int, charter: Charter) -> Facts:
    """Return a wallet's balance, payments and history, which were fetched at `at_ms`."""
    balance, history = checked_balance(overview.balance, charter), overview.history
    payments = {payment.id: payment for payment in (*overview.earlier, *overview.payments)}
    return {
        **to_builtins(balance),
        **to_builtins(overview.freshness),
        "leaf_warnings": [
            {**to_builtins(it), "commands": it.commands(charter.name)} for it in balance.leaf_warnings
        ],
        "payments": [payment_facts(payment) for payment in overview.payments],
        "earlier": [payment_facts(payment, history) for payment in overview.earlier],
        "history": [
            {**to_builtins(it), "stage": stage_of(payments.get(it.payment or ""), it).value} for it in history
        ],
        "unfinished": to_builtins(overview.unfinished),
        "left_out": overview.left_out,
        "at_ms": at_ms,
    }


def stages(act: GetStages, now_ms: int) -> Facts:
    """Return the stage of each request that the page has from this device, given the first device's report."""
    return {"stages": [merged_stage(report, request, now_ms).value for report, request in act.pairs]}
