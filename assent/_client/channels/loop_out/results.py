"""What users and programs are told about loop outs. This needs neither keys nor the network."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from assent._client.channels.kept import never_confirmed
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import all_loops, open_loops
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.errors import channel_failure
from assent._client.payments.wording import explain_channel, explain_stop
from cluster.errors import ChainError, ClusterError, Misbehaviour, NoQuorum, UsageError, one_line
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from taproot import CHANGE, WalletPath

__all__ = ["LoopOut", "LoopOutStatus", "failure_of", "find_loop_out", "list_loop_outs", "loop_out_of"]

_MIN_PREFIX = 4


class LoopOutStatus(StrEnum):
    """How far a loop out has come. The values appear in output that scripts parse.

    With PROVING the coins are back, and not every member has taken the proof. FAILING waits for the payment to come
    back. FAILED has paid nothing. LOST has paid, and got no coins.
    """

    PAYING = "paying"
    CLAIMING = "claiming"
    PROVING = "proving"
    DONE = "done"
    FAILING = "failing"
    FAILED = "failed"
    LOST = "lost"


class LoopOut(Struct, frozen=True, kw_only=True):
    """A loop out, which has the `id` and the `key` of its payment.

    Attributes:
        amount_sats: what the provider is paid through channels. Routing comes on top.
        routing_fee_msat: None until the payment has succeeded and ended.
        claim_fee_sats: the mining fee of the newest or the mined claim, or else the estimate.
        received_sats: None until the claim has six confirmations.
        timeout_height: the block after which the provider can take its coins back.
        code, detail: the error code of a failure or ""; and in words, why it failed or what it waits for.
    """

    id: str
    key: str | None
    status: LoopOutStatus
    final: bool
    provider: str
    channel: str | None
    payment_hash: str
    amount_sats: int
    provider_fee_sats: int
    max_routing_fee_msat: int
    routing_fee_msat: int | None
    claim_fee_sats: int
    received_sats: int | None
    address: str
    timeout_height: int
    claim_txid: str | None
    code: str
    detail: str
    created_ms: int
    ended_ms: int | None


def loop_out_of(ledger: Ledger, loop: LoopOutRecord) -> LoopOut:
    """Return the facts of a stored loop out."""
    payment, offer = ledger.index.load(loop.payment), loop.offer
    assert payment is not None  # they are stored together
    assert payment.channel is not None
    channel, error = payment.channel, failure_of(loop, payment)
    claim = loop.returned or (loop.claims[-1] if loop.claims else None)
    [(awaited,)] = ledger.book.rows("SELECT awaited FROM loop_out WHERE payment = ?", loop.payment)
    if not awaited and not loop.claims:
        awaited = explain_channel(channel, payment.stop)
    return LoopOut(
        id=loop.payment.hex(),
        key=payment.record.key or None,
        status=_status(loop, has_paid=bool(channel.preimage or channel.sent_msat)),
        final=bool(loop.ended_ms),
        provider=offer.provider,
        channel=offer.channel.hex() or None,
        payment_hash=offer.payment_hash.hex(),
        amount_sats=offer.amount_sats,
        provider_fee_sats=offer.amount_sats - offer.lockup_sats,
        max_routing_fee_msat=channel.order.max_fee_msat,
        routing_fee_msat=channel.fee_msat,
        claim_fee_sats=claim.fee_sats if claim else offer.claim_fee_sats,
        received_sats=loop.returned.sats if loop.returned else None,
        address=ledger.book.wallet.address(WalletPath(CHANGE, loop.address_index)),
        timeout_height=offer.timeout,
        claim_txid=claim.txid[::-1].hex() if claim else None,
        code=error.code if error else "",
        detail=str(error or awaited),
        created_ms=payment.record.at_ms,
        ended_ms=loop.ended_ms or None,
    )


def list_loop_outs(ledger: Ledger, most: int = 20) -> tuple[LoopOut, ...]:
    """Return the newest `most` loop outs and all open ones, newest first."""
    loops = {it.payment: it for it in (*all_loops(ledger.book, most), *open_loops(ledger.book)[::-1])}
    has_failures = any(loop.failure for loop in loops.values())
    unkept = never_confirmed(ledger, "loop-out") if has_failures else []
    return tuple(
        _unconfirmed(loop_out_of(ledger, loop)) if loop in unkept else loop_out_of(ledger, loop)
        for loop in loops.values()
    )


def _unconfirmed(shown: LoopOut) -> LoopOut:
    """Another writer may still finish what has failed here."""
    if shown.status not in (LoopOutStatus.FAILING, LoopOutStatus.FAILED):
        return shown
    detail = f"{shown.detail}; the state store has not confirmed that, so it may still go on"
    return replace(shown, status=LoopOutStatus.FAILING, final=False, code="", detail=detail, ended_ms=None)


def find_loop_out(ledger: Ledger, name: str) -> LoopOut:
    """Return the loop out with this key, or whose id starts so. Raise UsageError unless there is exactly one."""
    loops = list_loop_outs(ledger, -1)
    by_id = [loop for loop in loops if len(name) >= _MIN_PREFIX and loop.id.startswith(name.lower())]
    if len(matches := [loop for loop in loops if loop.key == name] or by_id) != 1:
        raise UsageError(
            f"{one_line(name[:64])} is not the key or id of one loop out; see `assent channel loop-outs`",
            code="unknown-loop-out",
        )
    return matches[0]


def failure_of(loop: LoopOutRecord, payment: Payment) -> ClusterError | None:
    """Return why a loop out brings no coins, or None unless that is certain."""
    if not loop.failure:
        return None
    errors = (
        NoQuorum("its payment was not approved and sent in time", code="loop-not-sent"),
        Misbehaviour("the provider locked no coins in time", code="loop-lockup-missing"),
        Misbehaviour("the provider locked less than it had offered", code="loop-lockup-short"),
        Misbehaviour("the provider's coins are in a coinbase, or spent", code="loop-lockup-unusable"),
        ChainError("the provider's coins could not be claimed safely in time", code="loop-lockup-late"),
        ChainError("the provider took its coins back before the claim was mined", code="loop-claim-lost"),
    )
    if known := next((error for error in errors if error.code == loop.failure), None):
        return known
    if payment.stop is not None:
        error = channel_failure(payment)
        error.args = (explain_stop(payment.stop),)  # its HTLC may still be out
        return error
    return ChainError("the payment ended in a closed channel", code="loop-payment-failed")


def _status(loop: LoopOutRecord, *, has_paid: bool) -> LoopOutStatus:
    if loop.returned:
        return LoopOutStatus.DONE if loop.ended_ms else LoopOutStatus.PROVING
    if not loop.failure:
        return LoopOutStatus.CLAIMING if loop.claims else LoopOutStatus.PAYING
    if has_paid:
        return LoopOutStatus.LOST
    return LoopOutStatus.FAILED if loop.ended_ms else LoopOutStatus.FAILING
