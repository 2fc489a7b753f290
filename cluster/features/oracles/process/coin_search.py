"""Decides which blocks a node checks again for coins that a request spends and that no proof has shown.

A proof can leave out a deposit. Any client can name a coin that does not exist, so the work is limited.
"""

from __future__ import annotations

from collections.abc import Set

from cluster.features.oracles.signer.proven_coins import ProvenCoins
from taproot import OutPoint

_DEPTHS = (16, 128, 1_024, 8_192, 1 << 32)
"""The numbers of newest blocks that are checked, one after the other, until the coins are found."""

_PAUSE_MS_PER_BLOCK = 2 * 60_000
"""After a check, its depth is not checked again for this long for each block that was read."""

_MAX_MISSING = 10_000


class CoinSearch:
    """The coins that are missing, and the depths that are still to be checked for them."""

    def __init__(self) -> None:
        self._missing: set[OutPoint] = set()
        self._depths: list[int] = []
        self._free_ms = dict.fromkeys(_DEPTHS, 0)
        self._running: int | None = None
        self.is_new = False
        """True until the first check for the latest coins has ended."""

    def update(self, proven: ProvenCoins, asked: Set[OutPoint]) -> None:
        """Add the coins of a new request, and drop those that a block has shown by now."""
        if added := proven.unknown(asked - self._missing):
            self._missing = added if len(self._missing) > _MAX_MISSING else added | self._missing
            self._depths, self.is_new = list(_DEPTHS), True
        self._missing = proven.unknown(self._missing)

    @property
    def is_needless(self) -> bool:
        """True if a check is running although no coin is missing any more."""
        return self._running is not None and not self._missing

    def begin(self, proven: ProvenCoins, now_ms: int) -> int | None:
        """Return the height from which to check the blocks again, or None if no check is due."""
        for index, depth in enumerate(self._depths if self._missing else ()):
            start = max(proven.start, proven.height - depth + 1)
            if now_ms >= self._free_ms[depth]:
                self._running = depth
                self._depths = [] if start == proven.start else self._depths[index + 1 :]
                return start
            if start == proven.start:
                break
        return None

    def end(self, blocks: int, now_ms: int) -> None:
        """Note that the running check, if there is one, has ended after reading this many blocks."""
        if self._running is not None:
            self._free_ms[self._running] = now_ms + max(1, blocks) * _PAUSE_MS_PER_BLOCK
            self._running, self.is_new = None, False
            if not self._depths:
                self._missing = set()
