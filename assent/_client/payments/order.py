"""A payment as a user or a device asks for it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from assent._client.payment_state.database.sources import SourceBill
from assent._client.payment_state.rules.model import LONG_LIFE_MS, fingerprint
from assent._client.payments.fees import Fee
from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import invoice_to_pay, read_destination
from cluster.protocol.inputs.sources import Source, linked_source
from cluster.protocol.messages.types import MAX_NOTE_CHARS, SignedMessage
from cluster.protocol.records.client.payments import (
    MAX_KEY_CHARS,
    MAX_NAME_CHARS,
    Origin,
    PayeeTextsRecord,
    PaymentKind,
    PaymentLinkRecord,
    PaymentOutput,
    PaymentRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.requests.service.payment_results import PayeeTexts
from taproot import MAX_INPUTS, Invoice, Network, OutPoint

if TYPE_CHECKING:
    from assent._client.parsing.payees import Payee

__all__ = ["Intending", "Link", "Merging", "Order", "output_of"]


@dataclass(frozen=True, slots=True)
class Link:
    """One bill that can be paid in two ways: by an output, or by an invoice. `sats` is 0 if all funds are sent."""

    script: bytes
    sats: int
    invoice: Invoice


@dataclass(frozen=True, slots=True)
class Merging:
    """Which coins a consolidation merges: the smallest `most` of those below `below_sats`."""

    most: int = MAX_INPUTS
    below_sats: int = 1_000_000


@dataclass(frozen=True, slots=True)
class Intending:
    """Where an instruction's intent comes from: it is `given`, or the user's own command `signs` one, or neither."""

    given: SignedMessage | None = None
    signs: bool = False

    def __post_init__(self) -> None:
        if self.given is not None and self.signs:
            raise UsageError("give an intent, or have one signed here, but not both", code="invalid-intent")

    def __bool__(self) -> bool:
        return self.signs or self.given is not None


@dataclass(frozen=True, slots=True)
class Order:
    """What to pay, and how. Raises UsageError if the key or the note is invalid.

    Attributes:
        reference: an invoice's payment hash, or the lockup script of a swap to refund.
        coins: spend exactly these UTXOs. By default they are selected.
        coin_names: instead of `coins`, a comma-separated list of their labels, outpoints or beginnings of those.
        leaf: the recovery leaf to spend by; "" for the key path.
        offline: an air-gapped signer is needed, so the request stays valid for a round trip.
        again: pay a second time, although an equal payment was broadcast.
        key: the idempotency key, if any. The same key always means the same payment.
        replaces: the id or key of a stopped payment that this one retries.
        device: the name of the phone or computer that asks, if it is not this one.
        expires_ms: a time by which the payment must be broadcast, if earlier than the usual deadline.
        merging: the coins that a consolidation may take.
        invoice: the invoice to pay through channels; None for any other payment, also one by a swap.
        max_fee_msat: the most that its routing may cost, or None for the default.
        swapped: the invoice to pay by a swap, if any.
        links: the links that the order pays, by either half.
        is_move: the order is a part of a wallet move, whose key counts only in that wallet.
        intent: where its intent comes from, for a policy that demands one.
        life_ms: how long it may wait for its signature, or None for the usual deadline.
        usual_life_ms: lengthens the usual deadline. Unlike with `life_ms`, a policy's delay still extends it, and
            an equal payment that already waits keeps its own.
        may_queue: if only waiting payments keep it from its coins, it is queued behind them.
        front_end: `dashboard` or `python`, if that and not a terminal asks on this device.
        source: the offer, Lightning address or LNURL that the order pays, or that its only link also names.
        is_key_random: the key only names one confirmation, so an equal payment to the source is still a repeat.
        ignores_links: pay the invoice or the source, although another part of a link that named it was paid.
        payee_texts: what an LNURL's server sent with the invoice, if anything.
        new_addresses: the scripts of the payees whose address the requester says to have changed.
        typed: the scripts of the payees that were found by their names.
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
    merging: Merging = field(default_factory=Merging)
    invoice: Invoice | None = None
    max_fee_msat: int | None = None
    swapped: Invoice | None = None
    links: tuple[Link, ...] = ()
    is_move: bool = False
    intent: Intending = field(default_factory=Intending)
    life_ms: int | None = None
    may_queue: bool = False
    front_end: str = ""
    source: SourceBill | None = None
    is_key_random: bool = False
    ignores_links: bool = False
    usual_life_ms: int = 0
    payee_texts: PayeeTexts | None = None
    coin_names: str = ""
    new_addresses: tuple[bytes, ...] = ()
    typed: frozenset[bytes] = frozenset()

    def __post_init__(self) -> None:
        # An empty key is usually a script's unset variable, and must not silently mean "no key".
        if self.key is not None and not (0 < len(self.key) <= MAX_KEY_CHARS and self.key.isprintable()):
            raise UsageError(f"a key must have 1 to {MAX_KEY_CHARS} printable characters", code="invalid-key")
        if len(self.note) > MAX_NOTE_CHARS or _as_unicode(self.note) != self.note:
            raise UsageError(
                f"a note must be text of at most {MAX_NOTE_CHARS} characters", code="invalid-note"
            )
        is_life_valid = self.life_ms is None or 0 < self.life_ms <= LONG_LIFE_MS
        if not is_life_valid or self.usual_life_ms > LONG_LIFE_MS:
            raise UsageError(
                "a payment can wait for at most 7 days, since no node keeps a request longer; choose a shorter expiry",
                code="invalid-duration",
            )

    @property
    def relies_on_key(self) -> bool:
        """True if the caller chose a key and may repeat it, as opposed to one that a move or a screen has made up."""
        is_from_screen = self.invoice is not None and (
            self.origin is Origin.DEVICE or self.front_end == "dashboard"
        )
        return self.key is not None and not (self.is_move or self.is_key_random or is_from_screen)

    @property
    def chooses_coins(self) -> bool:
        """True if the order does not leave its coins to the wallet."""
        return bool(self.coins or self.coin_names)

    @property
    def is_plain(self) -> bool:
        """True if the order pays amounts to addresses, and leaves the coins and the signers to the wallet."""
        return self.kind is PaymentKind.PAY and not (self.chooses_coins or self.leaf or self.offline)

    @property
    def source_name(self) -> str:
        """The name of the source from which the order's invoice is fetched, or "" for any other order."""
        return "" if self.source is None else self.source.name

    @property
    def description(self) -> str:
        """What the payee says that `invoice` is for: in the invoice, or else through its server."""
        words = "" if self.invoice is None else self.invoice.words
        return words or self.payee_description

    @property
    def payee_description(self) -> str:
        """What an LNURL's server said that the payment is for, or ""."""
        return "" if self.payee_texts is None else self.payee_texts.description

    @property
    def fingerprint(self) -> bytes:
        """The hash that this order shares with equal payments."""
        return fingerprint(self.kind, self.outputs, self.reference)

    @property
    def invoices(self) -> list[Invoice]:
        """The invoices that this order settles, in whatever way."""
        direct = self.invoice or self.swapped
        return [link.invoice for link in self.links] if direct is None else [direct]

    def paying(self, payees: Sequence[Payee]) -> Order:
        """Return the order with the outputs and the links of `payees`. Raise UsageError if two share an invoice."""
        links = tuple(Link(p.script, p.sats, p.invoice) for p in payees if p.invoice is not None)
        if len({link.invoice.payment_hash for link in links}) < len(links):
            raise UsageError(
                "two links have the same Lightning invoice; give it once", code="invalid-payment"
            )
        order = self.beside(payees[0].source, 1000 * payees[0].sats) if len(payees) == 1 else self
        outputs = tuple(output_of(p.script, p.sats, p.name) for p in payees)
        new_addresses = tuple(payee.script for payee in payees if payee.new_address)
        typed = frozenset(payee.script for payee in payees if payee.is_typed)
        return replace(order, outputs=outputs, links=links, new_addresses=new_addresses, typed=typed)

    def beside(self, source: Source | None, msat: int) -> Order:
        """Return the order for the address or the invoice of a link that may also have a source."""
        return replace(self, source=SourceBill(source.id, msat, source.script)) if source and msat else self

    def with_link(self, text: str, network: Network, msat: int | None = None) -> Order:
        """Return the order for the invoice in `text`, with the other half if that is a link with a valid address."""
        order = self
        with suppress(UsageError):
            if (source := linked_source(text, network)) is not None:
                order = self.beside(source, invoice_to_pay(text, network, msat).amount_msat)
            place = read_destination(text, network, "the link")
            if place.invoice is not None:
                invoice = invoice_to_pay(text, network, msat)
                return replace(order, links=(Link(place.script, invoice.amount_sats, invoice),))
        return order

    def bill_records(self, payment: PaymentRecord) -> list[Body]:
        """Return the records to store with a new payment. An output of less than an invoice does not settle it."""
        records: list[Body] = [
            PaymentLinkRecord(payment.at_ms, payment.id, link.invoice.payment_hash, link.script, link.sats)
            for link in self.links
            if not 0 < link.sats < link.invoice.amount_msat // 1000
        ]
        if (texts := self.payee_texts) is not None:
            records.append(
                PayeeTextsRecord(
                    payment.at_ms, payment.reference, texts.description, texts.message, texts.url
                )
            )
        return records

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
            life_ms=self.life_ms,
            front_end=self.front_end,
            source=None if self.source is None else self.source[:4],
            new_addresses=self.new_addresses,
        )


def output_of(script: bytes, sats: int, name: str = "") -> PaymentOutput:
    """Return a payment's output, with the name cut to the length that a record allows."""
    return PaymentOutput(script, sats, _as_unicode(name)[:MAX_NAME_CHARS])


def _as_unicode(text: str) -> str:
    return text.encode(errors="replace").decode()
