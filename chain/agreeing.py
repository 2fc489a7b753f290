"""Several sources that watch each other: what one of them hides, or makes up, stops everything."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from chain.headed import twice
from chain.source import ChainFault, Disagreement, NotTaken, Seen, Source, Tip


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
        """What they say of each block, put together, once they agree about who was paid in it."""
        paid, told = set(scripts), [one.blocks(scripts, first, last) for one in self._sources]
        next_ones = [next(one, None) for one in told]
        while any(next_ones):
            height = min(one[0] for one in next_ones if one is not None)
            said = [one[1] if one is not None and one[0] == height else () for one in next_ones]
            hits = [{seen.txid for seen in one if any(out[0] in paid for out in seen.pays)} for one in said]
            whole = all(getattr(one, "stored_from", 0) <= height for one in self._sources)
            if whole and any(one != hits[0] for one in hits):
                raise Disagreement(f"{self.where} do not agree about who was paid in block {height}")
            # The longest first: whole blocks have the order in which coins pass on.
            together = {seen.txid: seen for one in sorted(said, key=len, reverse=True) for seen in one}
            yield height, tuple(together.values())
            next_ones = [
                next(told[at], None) if one is not None and one[0] == height else one
                for at, one in enumerate(next_ones)
            ]

    def send(self, raw: bytes) -> None:
        """Give a transaction to each; NotTaken when all say why not."""
        faults = []
        for one in self._sources:
            try:
                one.send(raw)
            except ChainFault as fault:
                faults.append(fault)
        if len(faults) == len(self._sources):
            raise next((fault for fault in faults if not isinstance(fault, NotTaken)), faults[0])

    def rate(self) -> float:
        """As the first says it."""
        return self._sources[0].rate()

    def close(self) -> None:
        """Hang up."""
        for one in self._sources:
            one.close()
