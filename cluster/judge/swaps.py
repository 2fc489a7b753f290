"""A node's swaps. A start reads only those that are open; all others are found on the disk, for ever."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.records.journal import read
from cluster.records.log import Body
from cluster.records.past import RecordLog, invoice_mark, swaps_mark
from cluster.records.snapshots import SnapshotRecord
from cluster.records.swaps import SwapLocked, SwapRecord
from policy.judging.facts import Facts
from policy.judging.swapping import ended_swaps
from taproot import OutPoint, Spend
from taproot.swaps import write_swap


class SwapBook:
    """See the module."""

    def __init__(self, chain: RecordLog) -> None:
        self._chain = chain
        self._recent: dict[bytes, list[tuple[bytes, Body]]] = {}
        self._open: dict[bytes, dict[bytes, SwapLocked]] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change the state by one record: as it is noted, and again when a restart reads it."""
        if isinstance(entry, SnapshotRecord):
            self._recent.clear()
        if isinstance(entry, SwapRecord | SwapLocked):
            self._recent.setdefault(invoice_mark(entry.payment_hash), []).append((wallet_id, entry))
        if isinstance(entry, SwapRecord):
            self._recent.setdefault(swaps_mark(wallet_id), []).append((wallet_id, entry))
        if isinstance(entry, SwapLocked):
            held = self._open.setdefault(wallet_id, {})
            for hashed in entry.ended:
                held.pop(hashed, None)
            if entry.timeout >= held.get(entry.payment_hash, entry).timeout:
                held[entry.payment_hash] = entry

    def needs(self, entry: SwapRecord | SwapLocked, wallet_id: bytes) -> bool:
        """Whether a start must read it."""
        return self._open.get(wallet_id, {}).get(entry.payment_hash) == entry

    def open_of(self, wallet_id: bytes) -> dict[bytes, int]:
        """As `Facts.open_swaps`."""
        return {hashed: one.timeout for hashed, one in self._open.get(wallet_id, {}).items()}

    def lockups_for(self, spend: Spend) -> dict[bytes, tuple[frozenset[OutPoint], ...]]:
        """As `Facts.lockups`."""
        return {
            hashed: tuple(
                frozenset(OutPoint(*coin) for coin in one.outpoints)
                for _, one in self._marked(invoice_mark(hashed))
                if isinstance(one, SwapLocked)
            )
            for hashed in {swap.invoice.payment_hash for _, swap in spend.swaps}
        }

    def terms_of(self, wallet_id: bytes) -> Iterator[bytes]:
        """Of every swap of a wallet, the newest first."""
        return (one.terms for _, one in self._marked(swaps_mark(wallet_id)) if isinstance(one, SwapRecord))

    def news_in(self, facts: Facts, wallet_id: bytes, at_ms: int, *, is_signed: bool) -> list[Body]:
        """What of a spend's swaps is not written down yet."""
        coins = tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in facts.spend.inputs)
        news: list[Body] = []
        for _, swap in facts.spend.swaps:
            hashed, terms = swap.invoice.payment_hash, write_swap(swap)
            known = [one for whose, one in self._marked(invoice_mark(hashed)) if whose == wallet_id]
            if terms not in (one.terms for one in known if isinstance(one, SwapRecord)):
                news.append(SwapRecord(at_ms, hashed, terms))
            locked = ((one.timeout, one.outpoints) for one in known if isinstance(one, SwapLocked))
            if is_signed and (swap.timeout, coins) not in locked:
                news.append(SwapLocked(at_ms, hashed, swap.timeout, coins, tuple(sorted(ended_swaps(facts)))))
        return news

    def _marked(self, mark: bytes) -> Iterator[tuple[bytes, Body]]:
        yield from reversed(self._recent.get(mark, []))
        yield from ((record.wallet_id, read(record)) for record in self._chain.find(mark))
