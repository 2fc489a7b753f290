"""Cross-checks several chain backends, and fails if one of them omits or invents data."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from chain.headed import double_sha256
from chain.source import (
    ChainFault,
    ChainTx,
    Disagreement,
    MerkleProof,
    NoEvidence,
    NotTaken,
    Sender,
    Source,
    Tip,
)
from taproot import OutPoint

_MOST_OFFERS = 20
"""A server among the backends takes a round trip for each transaction."""


def _merged(versions: Sequence[Sequence[ChainTx]], are_whole: Sequence[bool]) -> tuple[ChainTx, ...]:
    """Merge the transaction lists that different backends returned for one block.

    A verified block decides the order and the witnesses, or else the longest list.
    """
    merged: dict[bytes, ChainTx] = {}
    for _, version in sorted(zip(are_whole, versions, strict=True), key=lambda it: (not it[0], -len(it[1]))):
        for tx in version:
            if tx.txid not in merged or not merged[tx.txid].raw:  # a pruned node has no raw transactions
                merged[tx.txid] = tx
    return tuple(merged.values())


class CrossChecked:
    """A chain backend that sends each query to several backends and raises Disagreement if their answers differ."""

    def __init__(self, sources: Sequence[Source]) -> None:
        self._sources = sources

    @property
    def where(self) -> str:
        """The addresses of all backends, for display."""
        return " and ".join(source.where for source in self._sources)

    @property
    def first(self) -> int:
        """The lowest height that every backend can scan."""
        return max(source.first for source in self._sources)

    @property
    def scanner(self) -> str:
        """The names of all backends, in an order that does not depend on the configuration."""
        return " and ".join(sorted(source.scanner for source in self._sources))

    @property
    def stored_from(self) -> int:
        """The lowest height for which some backend reports more than unspent outputs."""
        return min(source.stored_from for source in self._sources)

    @property
    def checks_witnesses(self) -> bool:
        """True if any backend does, since its witnesses replace those of the others."""
        return any(source.checks_witnesses for source in self._sources)

    def follow(self) -> Tip:
        """Sync every backend, and return the newest block that all of them have reached.

        Raise Disagreement if they report different hashes for that block.
        """
        common_tip = min((source.follow() for source in self._sources), key=lambda tip: tip.height)
        if any(source.block_at(common_tip.height) != common_tip.hash for source in self._sources):
            raise Disagreement(f"{self.where} do not agree about block {common_tip.height}")
        return common_tip

    def is_quiet(self) -> bool:
        """Return True if that holds for every backend."""
        return all(source.is_quiet() for source in self._sources)

    def block_at(self, height: int) -> bytes:
        """Return the hash of the block at `height`."""
        return self._sources[0].block_at(height)

    def header_at(self, height: int) -> bytes:
        """Return the raw block header at `height`."""
        return self._sources[0].header_at(height)

    def hash_at(self, height: int) -> bytes:
        """Return a digest of what all backends report for block `height`. If it changes, rescan that block."""
        digests = [source.hash_at(height) for source in self._sources]
        return double_sha256(b"".join(digests)) if all(digests) else b""

    def time_at(self, height: int) -> int:
        """Return the timestamp of the block at `height`."""
        return self._sources[0].time_at(height)

    def height_at(self, time_s: int) -> int:
        """Return the first height whose block may have been mined after `time_s`."""
        return max(self.first, self._sources[0].height_at(time_s))

    def blocks(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        """Yield (height, transactions) for each block from `first` to `last` that may involve `scripts`.

        Raise Disagreement if one backend reports a payment to `scripts` that another backend omits.
        """
        wanted, rechecked_at = set(scripts), None
        while True:
            for height, versions in self._side_by_side(scripts, first, last):
                if disputed := self._disputed(height, versions, wanted):
                    break
                are_whole = [each.checks_witnesses and each.stored_from <= height for each in self._sources]
                yield height, _merged(versions, are_whole)
            else:
                return
            if height == rechecked_at:
                raise Disagreement(f"{self.where} do not agree about who was paid in block {height}")
            self.recheck(
                disputed
            )  # an honest Electrum server announces a block before the scripts that it changed
            first = rechecked_at = height

    def whole_blocks(self, first: int, last: int) -> Iterator[tuple[int, Sequence[ChainTx]]] | None:
        """Return the blocks from the first backend that serves them. A whole block needs no cross-check."""
        served = (source.whole_blocks(first, last) for source in self._sources)
        return next((blocks for blocks in served if blocks is not None), None)

    def merkle_proof(self, height: int, txid: bytes) -> MerkleProof | None:
        """Return the proof from the first backend that serves one. It needs no cross-check."""
        return next(filter(None, (source.merkle_proof(height, txid) for source in self._sources)), None)

    def unlisted(self, coins: Mapping[OutPoint, bytes]) -> set[OutPoint]:
        """Return those of `coins` that every backend's UTXO scan failed to find."""
        return set(coins).intersection(*(source.unlisted(coins) for source in self._sources))

    def _side_by_side(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, list[Sequence[ChainTx]]]]:
        streams = [source.blocks(scripts, first, last) for source in self._sources]
        heads = [next(stream, None) for stream in streams]
        while any(heads):
            height = min(head[0] for head in heads if head is not None)
            yield height, [head[1] if head is not None and head[0] == height else () for head in heads]
            heads = [
                next(stream, None) if head is not None and head[0] == height else head
                for stream, head in zip(streams, heads, strict=True)
            ]

    def _disputed(self, height: int, versions: Sequence[Sequence[ChainTx]], wanted: set[bytes]) -> set[bytes]:
        """Return the `wanted` scripts for which one backend reports a payment in this block and another does not."""
        if any(getattr(source, "stored_from", 0) > height for source in self._sources):
            return set()  # a pruned node knows only what is unspent
        paid = [
            {(tx.txid, script) for tx in version for script, _ in tx.pays if script in wanted}
            for version in versions
        ]
        return {script for _, script in paid[0].union(*paid) - paid[0].intersection(*paid)}

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Make every backend discard what it has cached about `scripts`."""
        scripts = list(scripts)
        for source in self._sources:
            source.recheck(scripts)

    def review(self, likely: Iterable[bytes]) -> float:
        """Have every backend refetch a few histories, and return the longest pause that any needs."""
        likely = list(likely)
        return max(source.review(likely) for source in self._sources)

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return (height, txid) of every confirmed transaction that any backend lists for the queried scripts."""
        return {entry for source in self._sources for entry in source.indexed()}

    def sender(self, *, is_urgent: bool) -> Sender:
        """Return what broadcasts through every backend."""
        return _AllSenders([source.sender(is_urgent=is_urgent) for source in self._sources])

    @property
    def offers_at_once(self) -> int:
        """More than one if any backend gains by that."""
        return min(_MOST_OFFERS, max(source.offers_at_once for source in self._sources))

    def rate(self) -> float:
        """Return the first backend's fee rate estimate (sat/vB)."""
        return self._sources[0].rate()

    def least_rate_kvb(self) -> int:
        """Return the lowest fee rate (sat/kvB) that at least one backend accepts, or 0 if none reports a minimum."""
        return min(filter(None, (source.least_rate_kvb() for source in self._sources)), default=0)

    def warnings(self) -> Sequence[str]:
        """Return the warnings of all backends."""
        return [text for source in self._sources for text in source.warnings()]

    def close(self) -> None:
        """Close every backend."""
        for source in self._sources:
            source.close()


class _AllSenders:
    def __init__(self, senders: Sequence[Sender]) -> None:
        self._senders = senders

    def send(self, raw: bytes) -> None:
        """Broadcast through every backend, and succeed if any accepts. Raise NotTaken only if all of them reject."""
        self._through_all(lambda sender: sender.send(raw))

    def offer(self, raw: bytes) -> None:
        """Rebroadcast quickly through every backend, with the same result as `send`."""
        self._through_all(lambda sender: sender.offer(raw))

    def offer_many(self, raws: Sequence[bytes]) -> list[ChainFault | None]:
        """Offer transactions to every backend, and judge each one as `send` does."""
        results = [sender.offer_many(raws) for sender in self._senders]
        return [self._common_fault(list(filter(None, faults))) for faults in zip(*results, strict=True)]

    def offer_package(self, parent: bytes, child: bytes) -> None:
        """Offer a package to every backend, with the same result as `send`."""
        self._through_all(lambda sender: sender.offer_package(parent, child))

    def _through_all(self, broadcast: Callable[[Sender], None]) -> None:
        faults = []
        for sender in self._senders:
            try:
                broadcast(sender)
            except ChainFault as fault:
                faults.append(fault)
        if (common := self._common_fault(faults)) is not None:
            raise common

    def _common_fault(self, faults: Sequence[ChainFault]) -> ChainFault | None:
        if len(faults) < len(self._senders):
            return None
        if all(isinstance(fault, NotTaken) for fault in faults):
            return faults[0]
        was_handed_over = any(isinstance(fault, NoEvidence | NotTaken) for fault in faults)
        return (NoEvidence if was_handed_over else ChainFault)("; ".join(map(str, faults)))
