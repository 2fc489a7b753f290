"""Several sources that watch each other: what one of them hides, or makes up, stops everything."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from chain.headed import twice
from chain.source import ChainFault, Disagreement, NoEvidence, NotTaken, Seen, Source, Tip


def _merged(versions: Sequence[Sequence[Seen]]) -> tuple[Seen, ...]:
    """Merge what the sources have of one block. A whole block wins: it has the order, and proves its witnesses."""
    merged: dict[bytes, Seen] = {}
    for version in sorted(versions, key=len, reverse=True):
        for tx in version:
            if tx.txid not in merged or not merged[tx.txid].raw:  # a pruned node has no raw transactions
                merged[tx.txid] = tx
    return tuple(merged.values())


class Agreeing:
    """See `chain.source.Source`; each of them has a file of headers of its own."""

    def __init__(self, sources: Sequence[Source]) -> None:
        self._sources = sources

    @property
    def where(self) -> str:
        """Who answers."""
        return " and ".join(one.where for one in self._sources)

    @property
    def first(self) -> int:
        """The first height that all can look at."""
        return max(one.first for one in self._sources)

    def follow(self) -> Tip:
        """The newest block that all have, which must be the same."""
        found = min((one.follow() for one in self._sources), key=lambda tip: tip.height)
        if any(one.block_at(found.height) != found.hash for one in self._sources):
            raise Disagreement(f"{self.where} do not agree about block {found.height}")
        return found

    def block_at(self, height: int) -> bytes:
        """The hash of the block at this height."""
        return self._sources[0].block_at(height)

    def hash_at(self, height: int) -> bytes:
        """Changes with what any of them says."""
        said = [one.hash_at(height) for one in self._sources]
        return twice(b"".join(said)) if all(said) else b""

    def time_at(self, height: int) -> int:
        """When the block at this height was made."""
        return self._sources[0].time_at(height)

    def height_at(self, time_s: int) -> int:
        """The first height that may be younger than this."""
        return max(self.first, self._sources[0].height_at(time_s))

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """Yield what they have of each block, merged, once they agree about who was paid in it."""
        wanted, rechecked_at = set(scripts), None
        while True:
            for height, versions in self._side_by_side(scripts, first, last):
                if disputed := self._disputed(height, versions, wanted):
                    break
                yield height, _merged(versions)
            else:
                return
            if height == rechecked_at:
                raise Disagreement(f"{self.where} do not agree about who was paid in block {height}")
            self.recheck(
                disputed
            )  # an honest Electrum server announces a block before the scripts that it changed
            first = rechecked_at = height

    def _side_by_side(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, list[Sequence[Seen]]]]:
        streams = [source.blocks(scripts, first, last) for source in self._sources]
        heads = [next(stream, None) for stream in streams]
        while any(heads):
            height = min(head[0] for head in heads if head is not None)
            yield height, [head[1] if head is not None and head[0] == height else () for head in heads]
            heads = [
                next(stream, None) if head is not None and head[0] == height else head
                for stream, head in zip(streams, heads, strict=True)
            ]

    def _disputed(self, height: int, versions: Sequence[Sequence[Seen]], wanted: set[bytes]) -> set[bytes]:
        """Return the wanted scripts that are paid in some versions of a block, and not in all."""
        if any(getattr(source, "stored_from", 0) > height for source in self._sources):
            return set()  # a pruned node knows only what is unspent
        paid = [
            {(tx.txid, script) for tx in version for script, _ in tx.pays if script in wanted}
            for version in versions
        ]
        return {script for _, script in paid[0].union(*paid) - paid[0].intersection(*paid)}

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Pass it on to each."""
        scripts = list(scripts)
        for source in self._sources:
            source.recheck(scripts)

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return what any of them lists."""
        return {entry for source in self._sources for entry in source.indexed()}

    def send(self, raw: bytes) -> None:
        """Give a transaction to each; evidence from one is enough, and NotTaken needs a rejection by all."""
        faults = []
        for one in self._sources:
            try:
                one.send(raw)
            except ChainFault as fault:
                faults.append(fault)
        if len(faults) == len(self._sources):
            if all(isinstance(fault, NotTaken) for fault in faults):
                raise faults[0]
            was_handed_over = any(isinstance(fault, NoEvidence | NotTaken) for fault in faults)
            raise (NoEvidence if was_handed_over else ChainFault)("; ".join(map(str, faults)))

    def rate(self) -> float:
        """As the first says it."""
        return self._sources[0].rate()

    def least_rate_kvb(self) -> int:
        """Return the lowest of their minimum rates that is known."""
        return min(filter(None, (source.least_rate_kvb() for source in self._sources)), default=0)

    def warnings(self) -> Sequence[str]:
        """Return the warnings of all."""
        return [text for source in self._sources for text in source.warnings()]

    def close(self) -> None:
        """Hang up."""
        for one in self._sources:
            one.close()
