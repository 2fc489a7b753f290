"""Turns the rows of one payment into its records."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from assent._client.payment_state.rules.model import FINAL_DEPTH, SWEEPING, fingerprint, life_ms
from assent_migrations.payments.rows import LOST, NEVER_SENT, STATES
from assent_migrations.payments.sources import OldTx, Sources
from cluster.errors import one_line
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.client.payments import (
    MAX_NAME_CHARS,
    AttemptRecord,
    Origin,
    PaymentKind,
    PaymentOutput,
    PaymentRecord,
    Role,
    SettledRecord,
    StopReason,
    StopRecord,
)
from cluster.protocol.records.log import Body
from curve import tagged_hash
from taproot import CHANGE

__all__ = ["Converter", "evidence_of", "is_damaged", "payment_id_of"]

_Stop = tuple[StopReason, str]

_OVERPAYS = "an earlier release drafted it to pay more than the payment says, so it was dropped"
_DAMAGED = "an earlier release stored it in a form that cannot be read, so it was dropped"
_LOST = "an earlier release requested it, and the wallet database was lost since"


def payment_id_of(txid: bytes) -> bytes:
    """Return the id of the payment that starts with this transaction. A restarted migration gets the same."""
    return tagged_hash("assent/payment/migrated", txid)[:16]


def evidence_of(tx: OldTx) -> tuple[bool, bool, bool]:
    """Return an attempt's `was_offered`, `was_broadcast` and `has_evidence`."""
    row = tx.row
    if not tx.raw:
        return False, False, False
    if tx.height is not None or row.state in ("sent", "confirmed", "replaced"):
        return True, True, row.state != "replaced"
    # Every release stored a transaction in the database before it gave it to a backend.
    is_unsent = (row.state, row.why) == ("signed", NEVER_SENT) or (row.state == "asked" and not tx.is_stored)
    return not is_unsent, False, False


def is_damaged(tx: OldTx) -> bool:
    """Return True if a row's state, intention or transaction cannot be read."""
    has_transaction = tx.spend is not None or bool(tx.raw)
    return not (tx.row.state in STATES and tx.row.intention.is_readable and has_transaction)


@dataclass(slots=True)
class Converter:
    """Converts a wallet's payments, oldest first. `height` is that of the last scanned block."""

    sources: Sources
    now_ms: int
    height: int
    _stopped: dict[bytes, bytes] = field(default_factory=dict)
    """By fingerprint, the id of the newest payment if it is stopped and unpaid."""
    _unconfirmed: set[bytes] = field(default_factory=set)
    """The fingerprints whose newest payment is broadcast and unconfirmed."""

    def convert(self, payment_id: bytes, txs: Sequence[OldTx], *, keeps_psbt: bool = True) -> list[Body]:
        """Return the records of a payment. `txs` are its first transaction, and its bumps and cancellations."""
        payment = self._payment(payment_id, txs[0])
        roles = [Role.PAY, *(Role.CANCEL if tx.row.intention.cancels else Role.BUMP for tx in txs[1:])]
        records: list[Body] = [payment]
        paying: list[tuple[OldTx, _Stop | None]] = []
        for index, (tx, role) in enumerate(zip(txs, roles, strict=True)):
            stop = self._attempt_stop(payment, tx, role, is_outdated=Role.BUMP in roles[index + 1 :])
            if (
                tx.inputs
            ):  # nothing could conflict with an attempt without inputs, so it would block every retry
                records.append(self._attempt(payment, tx, role, keeps_psbt=keeps_psbt))
                records += [StopRecord(self.now_ms, payment_id, tx.row.txid, *stop)] if stop else []
            if role is not Role.CANCEL:
                paying.append((tx, stop))
        mined = next((tx for tx, _ in paying if tx.height is not None), None)
        stop = (StopReason.CANCEL, "") if Role.CANCEL in roles else None if mined else self._failure(paying)
        if stop is not None:
            records.append(StopRecord(self.now_ms, payment_id, b"", *stop))
        if mined is not None:
            records += self._settled(payment, mined)
        equal = fingerprint(payment.kind, payment.outputs, payment.reference)
        self._unconfirmed.discard(equal)
        if mined is None and stop is not None:
            self._stopped[equal] = payment_id
        elif mined is None and any(evidence_of(tx)[1] for tx in txs):
            self._unconfirmed.add(equal)
        return records

    def _settled(self, payment: PaymentRecord, mined: OldTx) -> list[SettledRecord]:
        """Return the final result, if there is one, so that no command has to load the whole history.

        The result of an invoice depends on its swap, and is left to the next sync.
        """
        height = mined.height
        if height is None or self.height - height + 1 < FINAL_DEPTH or payment.kind is PaymentKind.INVOICE:
            return []
        return [SettledRecord(self.now_ms, payment.id, mined.row.txid, height)]

    def _payment(self, payment_id: bytes, first: OldTx) -> PaymentRecord:
        kind, outputs, reference = _purpose(first)
        equal = fingerprint(kind, outputs, reference)
        return PaymentRecord(
            self._time_ms(first),
            id=payment_id,
            key="",
            kind=kind,
            outputs=outputs,
            reference=reference,
            note="rescue" if kind is PaymentKind.RESCUE else "",
            origin=Origin.TERMINAL if first.row.device is None else Origin.DEVICE,
            device=(first.row.device or "")[:MAX_NAME_CHARS],
            rate_kvb=_rate_kvb(first),
            again=equal in self._unconfirmed,  # only --again could start it beside an equal payment
            replaces=self._stopped.pop(equal, b""),
            deadline_ms=self._deadline_ms(first),
        )

    def _attempt(self, payment: PaymentRecord, tx: OldTx, role: Role, *, keeps_psbt: bool) -> AttemptRecord:
        paths = (
            () if tx.spend is None else (output.path or output.distant_path for output in tx.spend.outputs)
        )
        return AttemptRecord(
            self._time_ms(tx),
            payments=(payment.id,),
            role=role,
            leaf=tx.row.leaf,
            rate_kvb=_rate_kvb(tx),
            psbt=tx.row.psbt if keeps_psbt and tx.spend is not None else b"",
            txid=tx.row.txid,
            inputs=tuple((outpoint.txid, outpoint.vout) for outpoint in tx.inputs),
            outputs=tx.outputs,
            fee_sats=tx.fee_sats,
            vsize=tx.vsize,
            change_index=max((path.index for path in paths if path and path.branch == CHANGE), default=None),
            has_chosen_coins=True,  # the user may have chosen them, so the driver must not take others
            offline=tx.row.offline,
            deadline_ms=self._deadline_ms(tx),
            transaction=tx.raw,
            instruction=None,
        )

    def _time_ms(self, tx: OldTx) -> int:
        return min(tx.first_ms or self.now_ms, self.now_ms)

    def _deadline_ms(self, tx: OldTx) -> int:
        """Return the old deadline: a day or a week to be signed, and a day after that to be broadcast."""
        row, day_ms = tx.row, life_ms(offline=False)
        made_ms = min(row.made_s * 1000 or tx.first_ms, self.now_ms)
        deadlines = [made_ms + life_ms(offline=row.offline and row.state == "asked")]
        if row.state == "asked" and tx.raw:
            deadlines.append((tx.signed_ms or made_ms) + day_ms)
        swaps = (offer.swap for payee in tx.payees for offer in self.sources.swaps.at(payee.script))
        return min([*deadlines, *(swap.invoice.expires_s * 1000 for swap in swaps)])

    def _attempt_stop(
        self, payment: PaymentRecord, tx: OldTx, role: Role, *, is_outdated: bool
    ) -> _Stop | None:
        """Return why a transaction must be neither requested nor broadcast. `is_outdated`: a bump came after it."""
        row = tx.row
        if _overpays(payment, tx, role):
            return StopReason.REFUSED, _OVERPAYS
        if tx.height is not None:
            return None
        if row.state == "failed" and row.why == LOST:
            return StopReason.EXPIRED, _LOST
        if row.state == "failed":
            return StopReason.REJECTED if tx.raw else StopReason.REFUSED, one_line(row.why)[:MAX_NOTE_CHARS]
        if role is Role.CANCEL and is_outdated:
            return StopReason.WITHDRAW, ""
        if evidence_of(tx)[1]:
            return None
        if is_damaged(tx):
            return StopReason.REFUSED, _DAMAGED
        if payment.kind is PaymentKind.REFUND and tx.raw:
            return None  # it may have been signed long before its timeout, and pays nobody else
        return (StopReason.EXPIRED, "") if self.now_ms >= self._deadline_ms(tx) else None

    def _failure(self, paying: Sequence[tuple[OldTx, _Stop | None]]) -> _Stop | None:
        """Return why an unconfirmed payment has failed, or None if it is open."""
        live = [tx for tx, stop in paying if stop is None]
        if not live:
            return paying[-1][1]
        # The state machine waits for a block to decide a conflict. Until then it would broadcast a payment that a
        # rescue or a retry has replaced.
        own = {tx.row.txid for tx, _ in paying}
        return (StopReason.CONFLICT, "") if all(self.sources.spenders(tx) - own for tx in live) else None


def _purpose(first: OldTx) -> tuple[PaymentKind, tuple[PaymentOutput, ...], bytes]:
    """Return a payment's kind, outputs and reference. Its transaction tells what the intention leaves open."""
    intention, spend = first.row.intention, first.spend
    if intention.kind is PaymentKind.INVOICE:
        return intention.kind, first.payees, intention.reference
    if intention.kind is PaymentKind.RESCUE:
        return intention.kind, tuple(PaymentOutput(script, 0) for script, _ in first.outputs), b""
    if intention.kind is not None:
        return intention.kind, intention.outputs, intention.reference
    if spend is not None and spend.is_refund:
        return PaymentKind.REFUND, (), spend.inputs[0].script_pubkey
    if spend is not None and len(first.payees) == len(spend.swaps) == 1:
        return PaymentKind.INVOICE, first.payees, spend.swaps[0][1].invoice.payment_hash
    is_internal = first.outputs and not first.payees
    return PaymentKind.CONSOLIDATE if is_internal else PaymentKind.PAY, first.payees, b""


def _overpays(payment: PaymentRecord, tx: OldTx, role: Role) -> bool:
    """Return True if a transaction pays somebody more than its payment says, as a bump of release 2 could."""
    owed: Counter[bytes] = Counter()
    for output in () if role is Role.CANCEL else payment.outputs:
        owed[output.script] += (
            sum(sats for _, sats in tx.outputs) if payment.kind in SWEEPING else output.sats
        )
    for payee in tx.payees:
        owed[payee.script] -= payee.sats
    return min(owed.values(), default=0) < 0


def _rate_kvb(tx: OldTx) -> int:
    """Return the roundest fee rate that gives a transaction's fee. The rate that the user typed was not stored."""
    highest = tx.fee_sats * 1000 // tx.vsize
    rounded = (highest // step * step for step in (1000, 100, 10))
    return next((rate for rate in rounded if -(-rate * tx.vsize // 1000) == tx.fee_sats), highest)
