"""Describes payments in words, for messages and errors."""

from __future__ import annotations

from collections.abc import Iterable
from string import hexdigits

from assent._client.payment_state.database.sources import source_name
from assent._client.payment_state.rules.by_channel import SENDING, UNDECIDED, ByChannel
from assent._client.payment_state.rules.model import REQUEST_DIGITS, SWEEPING, InvoiceStage, Payment
from assent._client.signing.awaited_words import awaited_text
from cluster.errors import one_line
from cluster.protocol.records.client.payments import PaymentKind, StopReason, StopRecord
from cluster.protocol.requests.service.payment_results import NodeVerdict
from policy.judging.tags import OWNER_NO
from policy.profile.wording import counted, sats
from taproot import Network, script_to_address
from taproot.spend import offer_of

__all__ = [
    "IN_DOUBT",
    "NOT_KEPT",
    "NEEDS_INTENT",
    "PAYEE_HAS_SPENT",
    "PERHAPS_PAID",
    "RULED_OUT",
    "cancel_advice",
    "describe",
    "explain_channel",
    "explain_equal_rival",
    "explain_queued",
    "explain_stage",
    "explain_stop",
    "msats",
    "node_text",
    "short_id_advice",
    "shown_txid",
    "summarise",
]

_NOUNS = {
    PaymentKind.CONSOLIDATE: "consolidation",
    PaymentKind.INVOICE: "Lightning invoice",
    PaymentKind.REFUND: "refund of a swap",
}

_STOPS = {
    StopReason.WITHDRAW: "it was withdrawn",
    StopReason.CANCEL: "it was cancelled",
    StopReason.REFUSED: "the nodes refused it",
    StopReason.REJECTED: "the network rejected it",
    StopReason.EXPIRED: "it was not signed and broadcast before its deadline",
    StopReason.CONFLICT: "another transaction spent its coins",
    StopReason.DUPLICATE: "the stopped payment that it replaces was mined after all",
    StopReason.REFUNDED: "its swap was refunded",
}

_STAGES = {
    InvoiceStage.LOCKUP_BROADCAST: "the provider pays the invoice once the lockup is confirmed",
    InvoiceStage.LOCKED: "the provider has not shown that it paid the invoice; see `assent swap show {swap}`",
    InvoiceStage.CLAIMED: "the provider took the coins, but the receipt is missing; see `assent swap show {swap}`",
    InvoiceStage.REFUND_DUE: "the swap has timed out; `assent swap refund {swap}` takes the coins back",
    InvoiceStage.REFUNDED: "the provider did not claim the coins, and they are back in the wallet",
}


NOT_KEPT = "it waits for the state store to confirm it; repeat it with the same key until then"

IN_DOUBT = (
    "it is held, because this client has missed payments and may have paid it already; do not pay another way, "
    "its owner decides with `assent service resume`"
)

NEEDS_INTENT = (
    "its coins were replaced, and a new transaction needs a new intent; repeat the payment with one"
)

PERHAPS_PAID = "the invoice was perhaps paid elsewhere, so ask the payee before you pay this bill in any way"

PAYEE_HAS_SPENT = (
    "a replacement usually fails because a payee has already spent the payment, and their fees must be outbid too; "
    "wait for the earlier transaction to confirm, or try again with a much higher fee"
)

RULED_OUT = "a confirmed transaction has spent its coins"

_PROGRESS = {UNDECIDED: "it waits for an approval or a delay", SENDING: "its HTLCs are on their way"}


def describe(payment: Payment, network: Network) -> str:
    """Return what a payment does, such as "5_000sat to 3 payees: bc1q... (named “Acme”) and 2 more"."""
    from cluster.admin.signing.payee_lines import quoted  # imported late: `balance` describes no payment

    record = payment.record
    purpose = f"to {one_line(name)}" if (name := source_name(record)) else "for a Lightning invoice"
    if payment.channel is not None:
        return f"{msats(payment.channel.order.amount_msat)} {purpose}"
    if record.kind is PaymentKind.INVOICE and record.outputs:
        return f"{sats(record.outputs[0].sats)} {purpose}"
    if record.kind in _NOUNS or not record.outputs:
        return _NOUNS.get(record.kind, "transfer within the wallet")
    if (count := len(payment.members)) > 0:
        payees = counted(len(record.outputs), "payee")
        return f"{sats(sum(output.sats for output in record.outputs))} to {payees}, in a batch of {count:,}"
    first = record.outputs[0]
    address = script_to_address(first.script, network) or "a script"
    payee = f"{address} (named {quoted(first.name)})" if first.name else address
    total = "all funds" if record.kind in SWEEPING else sats(sum(output.sats for output in record.outputs))
    if record.kind is PaymentKind.RESCUE and payment.paying:  # a rescue can have several transactions
        total = counted(len(payment.paying[-1].inputs), "coin")
    if (count := len(record.outputs)) > 1:
        return f"{total} to {count:,} payees: {payee} and {count - 1:,} more"
    return f"{total} to {payee}"


def explain_equal_rival(rival: Payment) -> str:
    """Return why a bill is perhaps paid although its payment was not mined; see `PaymentState.equal_rival`."""
    return (
        f"payment {rival.short_id}, which was started elsewhere, has paid the same payees and amounts from the same "
        "coins, so this bill is perhaps paid; only if that was another bill, pay with a new key that replaces nothing"
    )


def summarise(payment: Payment, network: Network) -> str:
    """Return a payment's id and purpose for use inside a sentence: "payment 3f2a... (5_000sat to bc1q...)"."""
    return f"payment {payment.short_id} ({describe(payment, network)})"


def explain_stop(stop: StopRecord) -> str:
    """Return why a payment or an attempt was stopped."""
    return stop.detail or _STOPS[stop.reason]


def cancel_advice(payment: Payment, verdicts: Iterable[NodeVerdict]) -> str:
    """Return how to end an unsigned payment that an owner has refused, or "" for any other."""
    refusing = [verdict.node for verdict in verdicts if OWNER_NO in verdict.codes]
    is_plain = payment.record.kind is not PaymentKind.RESCUE and not payment.is_funding and not payment.stop
    if not refusing or not is_plain or any(attempt.raw for attempt in payment.attempts):
        return ""
    where = " and ".join(refusing)
    return f"refused on {where}: `assent cancel {payment.short_id}` ends the payment and frees its coins"


def explain_queued(payment: Payment) -> str:
    """Return what a queued payment waits for, or "" if it does not wait."""
    if payment.queued is None or not payment.queued.is_waiting:
        return ""
    return payment.queued.obstacle or (
        "it waits for its batch"
        if payment.queued.record.batch
        else "the wallet service drafts it once it reaches the chain backend and its token may request more; "
        "after its start, it waits up to five minutes for a coordinator that is off"
    )


def explain_channel(channel: ByChannel, stop: StopRecord | None) -> str:
    """Return what a payment through channels waits for, or why it has failed; "" once it is paid."""
    if channel.preimage:
        return ""
    if channel.is_unproven:
        return "its HTLCs were lost in a closed channel without a receipt; ask the payee before you pay again"
    if stop is not None and not channel.can_succeed:
        return explain_stop(stop)
    if stop is not None:
        return f"{explain_stop(stop)}, but can still succeed until the members have certified its end"
    if channel.request is None:
        return (
            channel.trouble
            or "it is sent to the channels' host once that answers and its token may request more"
        )
    awaited = awaited_text(channel.verdicts) if channel.progress == UNDECIDED else ""
    return channel.trouble or awaited or _PROGRESS.get(channel.progress, "the nodes have not approved it yet")


def msats(amount_msat: int) -> str:
    """Return an amount in sats, or in msat if it has a fraction of a sat."""
    return f"{amount_msat:_}msat" if amount_msat % 1000 else sats(amount_msat // 1000)


def node_text(payee: bytes) -> str:
    """Return the pseudo-script of a Lightning node as `node:KEY`, and that of an offer as `offer:ID`."""
    return f"offer:{offer_of(payee).hex()}" if offer_of(payee) else f"node:{payee[1:].hex()}"


def explain_stage(payment: Payment, stage: InvoiceStage | None) -> str:
    """Return why an invoice whose lockup was sent does not count as paid, or "" at any other stage."""
    swap_id = payment.lockups[0].swap_id if payment.lockups else "ID"
    return "" if stage is None else _STAGES.get(stage, "").format(swap=swap_id)


def shown_txid(txid: bytes) -> str:
    """Return a txid as block explorers show it."""
    return txid[::-1].hex()


def short_id_advice(name: str) -> str:
    """Return advice to append if an unknown `name` may be too few digits of a request's id; otherwise ""."""
    digits = name.strip()
    if 0 < len(digits) < REQUEST_DIGITS and set(digits) <= set(hexdigits):
        return f"; that is too short for the id of a request, which needs at least {REQUEST_DIGITS} digits"
    return ""
