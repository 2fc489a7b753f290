"""The chain of headers that one untrusted party shows, kept in memory on top of a header store."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from btclib.block.block_header import BlockHeader

from chain.connection import parsing_reply
from chain.headers import Headers, work_of
from chain.source import ChainFault
from taproot import Network

MAX_FORK_HEADERS = 100_000
"""The most headers beyond the store: two years of blocks, in about 35 MB."""

_COMPARED_BLOCKS = 100
"""How many of the store's blocks a fork must outweigh. To be longer from further back takes months of real work."""


class Fork(Headers):
    """Validates headers as the store does, but never writes to it. So no party can displace what another has shown."""

    def __init__(self, file: Path, network: Network) -> None:
        super().__init__(file, network)
        self._own: list[tuple[bytes, bytes]] = []
        """The hash and bytes of each header above `_base`."""
        self._heights: dict[bytes, int] = {}
        self._base = self._stored(super().height)

    @property
    def height(self) -> int:
        """The height of the last header that was shown, or else of the store's tip when the fork began."""
        return self._base[0] + len(self._own)

    def hash_at(self, height: int) -> bytes:
        """Return the block hash at `height`, or empty bytes if it is unknown."""
        return super().hash_at(height) if height <= self._base[0] else self._row(height)[0]

    def header_at(self, height: int) -> bytes:
        """Return the raw block header at `height`, or empty bytes if it is unknown."""
        return super().header_at(height) if height <= self._base[0] else self._row(height)[1]

    def height_of(self, block_hash: bytes) -> int | None:
        """Return the height of a block of this chain, or None."""
        stored = super().height_of(block_hash)
        return stored if stored is not None and stored <= self._base[0] else self._heights.get(block_hash)

    def rebase(self) -> None:
        """Forget the headers that the store has by now, or all of them if it has lost their parent."""
        if self._stored(self._base[0]) != self._base:
            self._base, self._own, self._heights = self._stored(super().height), [], {}
        shared = 0
        while shared < len(self._own) and super().hash_at(self._base[0] + shared + 1) == self._own[shared][0]:
            del self._heights[self._own[shared][0]]
            shared += 1
        if shared:
            self._base, self._own = (self._base[0] + shared, self._own[shared - 1][0]), self._own[shared:]

    def extend(self, raw_headers: Sequence[bytes], now_s: int) -> None:
        """Put headers in place of whatever follows their parent.

        Raises:
            ChainFault: the headers do not connect, break a consensus rule, or are too many. Nothing changes.
        """
        self.rebase()
        with parsing_reply("block headers"):
            batch = [BlockHeader.parse(raw) for raw in raw_headers]
            if (parent := self.height_of(batch[0].previous_block_hash)) is None:
                raise ChainFault("received headers that do not connect to any known block")
            kept = max(0, parent - self._base[0])
            if kept + len(batch) > MAX_FORK_HEADERS:
                raise ChainFault(f"received more than {MAX_FORK_HEADERS:_} headers beyond this node's own")
            rows = self._validate(batch, parent, now_s)
        for block_hash, _ in self._own[kept:]:
            del self._heights[block_hash]
        if not kept:
            self._base = parent, batch[0].previous_block_hash
        self._own[kept:] = [(block_hash, raw) for _, raw, block_hash in rows]
        self._heights.update((block_hash, height) for height, _, block_hash in rows)
        self._recent.clear()
        self.rebase()

    def outweighs(self, height: int) -> bool:
        """Return True if this chain has the store's block at `height`, or else more work than the store up to there."""
        if height <= self._base[0]:
            return True
        first = max(self._base[0], height - _COMPARED_BLOCKS) + 1
        stored = [raw for at in range(first, height + 1) if (raw := Headers.header_at(self, at))]
        missing = work_of(stored)
        # Twice as many blocks are enough, unless they are test blocks at the lowest difficulty.
        for at in range(first, min(self.height, height + _COMPARED_BLOCKS) + 1):
            if (missing := missing - work_of([self.header_at(at)])) < 0:
                return True
        return False

    def _stored(self, height: int) -> tuple[int, bytes]:
        return height, super().hash_at(height)

    def _row(self, height: int) -> tuple[bytes, bytes]:
        return self._own[height - self._base[0] - 1] if height <= self.height else (b"", b"")

    def _header(self, wanted: bytes) -> BlockHeader:
        if wanted not in self._recent and wanted in self._heights:
            self._recent[wanted] = BlockHeader.parse(self._row(self._heights[wanted])[1])
        return super()._header(wanted)
