"""What a phone remembers of the payments that its owner entered. None of it comes from the first device."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import Struct

from cluster.admin.draft_facts import MAX_PAYEES
from cluster.features.phone.device.host import Journal
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.swaps import SwapLocked
from cluster.protocol.records.table import read
from taproot import Spend, SpendOutput

__all__ = ["OwnPayments"]

PAYMENTS = "own-payments/"
"""The storage key prefix of a wallet's `OwnPaymentsRecord`. The wallet id follows."""

_MAX_SWEEPS = 50


class OwnPaymentsRecord(Struct, array_like=True, frozen=True):
    """The payees with their names and times, and the txids of the payments of all funds. Both are newest first."""

    payees: tuple[tuple[str, str, int], ...] = ()
    sweeps: tuple[Bytes32, ...] = ()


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

    async def add(self, to: str, name: str, sweep_txid: bytes, at_ms: int) -> None:
        """Store the address `to` and the txid of a sweep, unless they are empty. An empty `name` keeps the old one."""
        payees, sweeps = self.stored.payees, self.stored.sweeps
        if to:
            name = name or next((old_name for old, old_name, _ in payees if old == to), "")
            payees = ((to, name, at_ms), *(payee for payee in payees if payee[0] != to))[:MAX_PAYEES]
        if sweep_txid:
            sweeps = (sweep_txid, *sweeps)[:_MAX_SWEEPS]
        if (record := OwnPaymentsRecord(payees, sweeps)) != self.stored:
            await self.journal.commit(things={PAYMENTS + self.wallet_id.hex(): encode(record)})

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
