"""An in-memory blockchain in which tests mine and undo blocks."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence

from chain.source import ChainFault, ChainTx, Tip
from taproot import OutPoint


class PaperChain:
    """A fake `chain.source.Source` whose blocks the test controls."""

    first = stored_from = 0
    scanner = "paper"
    checks_witnesses = False
    offers_at_once = 100

    def __init__(self, seed: int = 0) -> None:
        self.draw = random.Random(seed)
        self.made: list[tuple[bytes, list[ChainTx]]] = []
        self.mine([])

    def mine(self, seen: Sequence[ChainTx]) -> None:
        self.made.append((self.draw.randbytes(32), list(seen)))

    def undo(self, count: int) -> list[ChainTx]:
        """Remove the newest `count` blocks and return their transactions."""
        gone = self.made[-count:]
        del self.made[-count:]
        return [one for _, seen in gone for one in seen]

    def tx(
        self, spends: Sequence[OutPoint], pays: Sequence[tuple[bytes, int]], *, minted: bool = False
    ) -> ChainTx:
        txid = self.draw.randbytes(32)
        return ChainTx(txid, txid, tuple(spends), tuple(pays), 100, minted)

    # The `Source` interface.

    def follow(self) -> Tip:
        return Tip(len(self.made) - 1, self.made[-1][0], self.time_at(len(self.made) - 1))

    def hash_at(self, height: int) -> bytes:
        return self.block_at(height)

    def block_at(self, height: int) -> bytes:
        return self.made[height][0] if 0 <= height < len(self.made) else b""

    def header_at(self, height: int) -> bytes:
        """Return no header, because the block hashes here are random."""
        return b""

    def time_at(self, height: int) -> int:
        return 1_800_000_000 + 600 * height

    def height_at(self, time_s: int) -> int:
        return max(0, (time_s - 1_800_000_000) // 600)

    def blocks(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        """Yield every block in the range, which is valid because filters may have false positives."""
        yield from ((height, self.made[height][1]) for height in range(first, last + 1))

    def whole_blocks(self, first: int, last: int) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        return ((height, self.made[height][1]) for height in range(first, last + 1))

    def unlisted(self, coins: Mapping[OutPoint, bytes]) -> set[OutPoint]:
        return set()

    def sender(self, *, is_urgent: bool) -> PaperChain:
        return self

    def send(self, raw: bytes) -> None:
        raise AssertionError("nobody sends on paper")

    def offer(self, raw: bytes) -> None:
        self.send(raw)

    def offer_many(self, raws: Sequence[bytes]) -> list[ChainFault | None]:
        return [self._fault_of(raw) for raw in raws]

    def _fault_of(self, raw: bytes) -> ChainFault | None:
        try:
            self.offer(raw)
        except ChainFault as fault:
            return fault
        return None

    def rate(self) -> float:
        return 0.0

    def least_rate_kvb(self) -> int:
        return 0

    def indexed(self):
        return ()

    def close(self) -> None:
        pass
