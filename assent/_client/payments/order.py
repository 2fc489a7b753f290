"""A payment as a user or a device asks for it."""

from __future__ import annotations

from dataclasses import dataclass, field

from assent._client.fees import Fee
from assent._client.payment_state.model import fingerprint
from cluster.errors import UsageError
from cluster.messages.types import MAX_NOTE_CHARS
from cluster.records.payments import (
    MAX_KEY_CHARS,
    MAX_NAME_CHARS,
    Origin,
    PaymentKind,
    PaymentOutput,
    PaymentRecord,
)
from taproot import MAX_INPUTS, Invoice, OutPoint

__all__ = ["Order", "output_of"]


@dataclass(frozen=True, slots=True)
class Order:
    """What to pay, and how. Raises UsageError if the key or the note is invalid.

    Attributes:
        reference: an invoice's payment hash, or the lockup script of a swap to refund.
        coins: spend exactly these UTXOs. By default they are selected.
        leaf: the recovery leaf to spend by; "" for the key path.
        offline: an air-gapped signer is needed, so the request stays valid for a round trip.
        again: pay a second time, although an equal payment was broadcast.
        key: the idempotency key, if any. The same key always means the same payment.
        replaces: the id or key of a stopped payment that this one retries.
        device: the name of the phone or computer that asks, if it is not this one.
        expires_ms: a time by which the payment must be broadcast, if earlier than the usual deadline.
        most: the most coins that a consolidation merges.
        invoice: the invoice to pay through channels; None for any other payment, also one by a swap.
        max_fee_msat: the most that its routing may cost, or None for the default.
    """

    kind: PaymentKind
    outputs: tuple[PaymentOutput, ...] = ()
    fee: Fee = field(default_factory=Fee)
    reference: bytes = b""
    coins: frozenset[OutPoint] = frozenset()
    leaf: str = ""
    offline: bool = False
    again: bool = False
    key: str | None = None
    note: str = ""
    replaces: str | None = None
    origin: Origin = Origin.TERMINAL
    device: str = ""
    expires_ms: int | None = None
    most: int = MAX_INPUTS
    invoice: Invoice | None = None
    max_fee_msat: int | None = None

    def __post_init__(self) -> None:
        # An empty key is usually a script's unset variable, and must not silently mean "no key".
        if self.key is not None and not (0 < len(self.key) <= MAX_KEY_CHARS and self.key.isprintable()):
            raise UsageError(f"a key must have 1 to {MAX_KEY_CHARS} printable characters", code="invalid-key")
        if len(self.note) > MAX_NOTE_CHARS or _as_unicode(self.note) != self.note:
            raise UsageError(
                f"a note must be text of at most {MAX_NOTE_CHARS} characters", code="invalid-note"
            )

    @property
    def fingerprint(self) -> bytes:
        """The hash that this order shares with equal payments."""
        return fingerprint(self.kind, self.outputs, self.reference)

    def record(
        self, payment_id: bytes, at_ms: int, rate_kvb: int, deadline_ms: int, replaces: bytes = b""
    ) -> PaymentRecord:
        """Return the record of a new payment for this order. `replaces` is the id of the payment that it retries."""
        return PaymentRecord(
            at_ms,
            id=payment_id,
            key=self.key or "",
            kind=self.kind,
            outputs=self.outputs,
            reference=self.reference,
            note=self.note,
            origin=self.origin,
            device=self.device,
            rate_kvb=rate_kvb,
            again=self.again,
            replaces=replaces,
            deadline_ms=deadline_ms,
            is_named_retry=self.replaces is not None,
        )


def output_of(script: bytes, sats: int, name: str = "") -> PaymentOutput:
    """Return a payment's output, with the name cut to the length that a record allows."""
    return PaymentOutput(script, sats, _as_unicode(name)[:MAX_NAME_CHARS])


def _as_unicode(text: str) -> str:
    return text.encode(errors="replace").decode()
