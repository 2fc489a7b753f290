"""What a phone remembers of the payments that its owner entered. None of it comes from the first device."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from msgspec import Struct
from msgspec.structs import replace

from cluster.admin.signing.draft_facts import MAX_PAYEES
from cluster.features.phone.device.host import Journal
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.signer.swaps import SwapLocked
from cluster.protocol.records.table import read
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.wallet_results import HistoryEntry
from taproot import Spend, SpendOutput

__all__ = ["OwnPayments"]

PAYMENTS = "own-payments/"
"""The storage key prefix of a wallet's `OwnPaymentsRecord`. The wallet id follows."""

UNSIGNED = "unsigned-payees/"
"""The same for its `UnsignedPayeesRecord`."""

_MAX_SWEEPS = 50

SavedPayee = tuple[str, str, int]
"""An address, the name that the owner typed or "", and when the owner confirmed the payment."""

_Unsigned = tuple[tuple[Bytes32, SavedPayee], ...]


class OwnPaymentsRecord(Struct, array_like=True, frozen=True):
    """The payees with their names and times, and the txids of the payments of all funds. Both are newest first."""

    payees: tuple[SavedPayee, ...] = ()
    sweeps: tuple[Bytes32, ...] = ()


class UnsignedPayeesRecord(Struct, array_like=True, frozen=True):
    """The txid and the payee of each payment that is not known to be signed, newest first."""

    payees: _Unsigned = ()


@dataclass(frozen=True, slots=True)
class OwnPayments:
    """The stored payees and payments of one wallet."""

    journal: Journal
    wallet_id: bytes

    @property
    def stored(self) -> OwnPaymentsRecord:
        """What is stored now."""
        raw = self.journal.things.get(PAYMENTS + self.wallet_id.hex())
        return decode(raw, OwnPaymentsRecord) if raw else OwnPaymentsRecord()

    async def add(self, txid: bytes, payee: SavedPayee, *, is_sweep: bool) -> None:
        """Store a transaction that the owner has confirmed. Its payee, if that has an address, waits to be known."""
        stored, unsigned = self.stored, self._unsigned
        if payee[0]:
            unsigned = ((txid, payee), *unsigned)[:MAX_PAYEES]
        if is_sweep:
            stored = replace(stored, sweeps=(txid, *stored.sweeps)[:_MAX_SWEEPS])
        await self._store(stored, unsigned)

    async def note_signed(
        self, payments: Iterable[PaymentInfo], history: Iterable[HistoryEntry] = ()
    ) -> None:
        """Make the payees of signed payments known. A payee without a name keeps its old one.

        The first device reports what is signed, but can only choose among what the owner has entered and confirmed.
        """
        if not (unsigned := self._unsigned):
            return
        signed = {entry.txid for entry in history}
        for payment in payments:
            if any(attempt.signed and attempt.role != "cancel" for attempt in payment.attempts):
                signed.update(attempt.txid for attempt in payment.attempts)
        payees = self.stored.payees
        for txid, (to, name, at_ms) in reversed(unsigned):
            if txid[::-1].hex() in signed:
                kept_name = name or next((old_name for old, old_name, _ in payees if old == to), "")
                payees = ((to, kept_name, at_ms), *(payee for payee in payees if payee[0] != to))
        left = tuple(entry for entry in unsigned if entry[0][::-1].hex() not in signed)
        await self._store(replace(self.stored, payees=payees[:MAX_PAYEES]), left)

    async def forget(self, to: str) -> None:
        """Forget an address and its name, also if a payment to it is signed later."""
        payees = tuple(payee for payee in self.stored.payees if payee[0] != to)
        unsigned = tuple((txid, payee) for txid, payee in self._unsigned if payee[0] != to)
        await self._store(replace(self.stored, payees=payees), unsigned)

    @property
    def _unsigned(self) -> _Unsigned:
        raw = self.journal.things.get(UNSIGNED + self.wallet_id.hex())
        return decode(raw, UnsignedPayeesRecord).payees if raw else ()

    async def _store(self, stored: OwnPaymentsRecord, unsigned: _Unsigned) -> None:
        if (stored, unsigned) != (self.stored, self._unsigned):
            records = {PAYMENTS: stored, UNSIGNED: UnsignedPayeesRecord(unsigned)}
            await self.journal.commit(
                things={key + self.wallet_id.hex(): encode(it) for key, it in records.items()}
            )

    def duplicate_signed_s(self, paid: SpendOutput, spend: Spend) -> int:
        """Return the Unix time when this phone last signed a duplicate of the payment `paid`, or 0 if it never did.

        A duplicate has the same payee and amount (or invoice hash) but shares no input with `spend`, so both
        could confirm. This exposes a server that falsely reports a payment as failed to make the owner pay twice.
        """
        coins = {(coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs}
        payment_hash = None if paid.swap is None else paid.swap.invoice.payment_hash
        for record in reversed(self.journal.records):
            entry = read(record) if record.kind in {"signed", "swap-locked"} else None
            if isinstance(entry, SwapLocked):
                is_same = entry.payment_hash == payment_hash
            elif isinstance(entry, SignedRecord):
                is_same = (paid.script_pubkey, paid.amount_sats) in entry.payments
            else:
                continue
            if is_same and coins.isdisjoint(entry.outpoints):
                return entry.at_ms // 1000
        return 0
