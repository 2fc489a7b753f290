"""A node's records of swaps, which pay Lightning invoices on chain. Only open swaps are loaded at start-up."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog, invoice_mark, swaps_mark
from cluster.protocol.records.signer.swaps import SwapLocked, SwapRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from policy.judging.facts import Facts
from policy.judging.swapping import ended_swaps
from taproot import OutPoint, Spend
from taproot.lightning.swaps import write_swap


class NodeSwaps:
    """A node's Lightning swaps: the terms of each, and the signed transactions that fund them (lockups)."""

    def __init__(self, chain: RecordLog) -> None:
        self._log = chain
        self._recent: dict[bytes, list[tuple[bytes, Body]]] = {}
        self._open: dict[bytes, dict[bytes, SwapLocked]] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the swap state from one log record, live or during replay."""
        if isinstance(entry, SnapshotRecord):
            self._recent.clear()
        if isinstance(entry, SwapRecord | SwapLocked):
            self._recent.setdefault(invoice_mark(entry.payment_hash), []).append((wallet_id, entry))
        if isinstance(entry, SwapRecord):
            self._recent.setdefault(swaps_mark(wallet_id), []).append((wallet_id, entry))
        if isinstance(entry, SwapLocked):
            open_swaps = self._open.setdefault(wallet_id, {})
            for payment_hash in entry.ended:
                open_swaps.pop(payment_hash, None)
            if entry.timeout >= open_swaps.get(entry.payment_hash, entry).timeout:
                open_swaps[entry.payment_hash] = entry

    def needs(self, entry: SwapRecord | SwapLocked, wallet_id: bytes) -> bool:
        """Return True if start-up must replay this record, because it records the funding of a swap still open."""
        return self._open.get(wallet_id, {}).get(entry.payment_hash) == entry

    def open_of(self, wallet_id: bytes) -> dict[bytes, int]:
        """Map the payment hash of each of the wallet's unfinished swaps to the block height at which it times out."""
        return {
            payment_hash: lockup.timeout for payment_hash, lockup in self._open.get(wallet_id, {}).items()
        }

    def lockups_for(self, spend: Spend) -> dict[bytes, tuple[frozenset[OutPoint], ...]]:
        """Find earlier payments of the invoices in `spend`. Map each payment hash to those payments' input sets."""
        return {
            payment_hash: tuple(
                frozenset(OutPoint(*coin) for coin in record.outpoints)
                for _, record in self._find(invoice_mark(payment_hash))
                if isinstance(record, SwapLocked)
            )
            for payment_hash in {invoice.payment_hash for invoice in spend.invoices}
        }

    def terms_of(self, wallet_id: bytes) -> Iterator[bytes]:
        """Return the terms of every swap of a wallet, newest first."""
        return (
            record.terms for _, record in self._find(swaps_mark(wallet_id)) if isinstance(record, SwapRecord)
        )

    def new_records(self, facts: Facts, wallet_id: bytes, at_ms: int, *, is_signed: bool) -> list[Body]:
        """Return the log records still to be written for a spend's Lightning swaps: terms and, if signed, funding."""
        coins = tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in facts.spend.inputs)
        records: list[Body] = []
        for _, swap in facts.spend.swaps:
            payment_hash, terms = swap.invoice.payment_hash, write_swap(swap)
            known = [
                record
                for record_wallet, record in self._find(invoice_mark(payment_hash))
                if record_wallet == wallet_id
            ]
            if terms not in (record.terms for record in known if isinstance(record, SwapRecord)):
                records.append(SwapRecord(at_ms, payment_hash, terms))
            locked = (
                (record.timeout, record.outpoints) for record in known if isinstance(record, SwapLocked)
            )
            if is_signed and (swap.timeout, coins) not in locked:
                records.append(
                    SwapLocked(at_ms, payment_hash, swap.timeout, coins, tuple(sorted(ended_swaps(facts))))
                )
        return records

    def _find(self, mark: bytes) -> Iterator[tuple[bytes, Body]]:
        yield from reversed(self._recent.get(mark, []))
        yield from ((record.wallet_id, read(record)) for record in self._log.find(mark))
