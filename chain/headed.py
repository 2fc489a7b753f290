"""What every source answers from the headers on this disk, and how one that knows blocks by height keeps them new."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from btclib.block.block_header import BlockHeader

from chain.connection import believed
from chain.headers import Headers
from chain.source import ChainFault, Reporter, Step, Tip
from taproot import Network

HEADS_AT_ONCE = 2_000


def twice(data: bytes) -> bytes:
    """What Bitcoin calls a hash, in internal order."""
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


class Headed:
    """The part of `chain.source.Source` that is about headers."""

    stored_from = 0
    """The first height whose block it can show whole."""

    def __init__(self, file: Path, network: Network, reporter: Reporter) -> None:
        self._heads, self._reporter = Headers(file, network), reporter
        # Only on regtest can two honest backends have nothing in common.
        self._new_chain_hint = (
            f" (if it is a new regtest chain, delete {file})" if network is Network.REGTEST else ""
        )

    def block_at(self, height: int) -> bytes:
        """The hash of the block at this height; empty where none is known."""
        return self._heads.hash_at(height)

    @property
    def first(self) -> int:
        """The first height that it can look at."""
        return self._heads.first

    def time_at(self, height: int) -> int:
        """When the block at this height was made."""
        return self._heads.time_at(height)

    def height_at(self, time_s: int) -> int:
        """The first height that may be younger than this."""
        return self._heads.height_at(time_s)

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return nothing: only an Electrum server lists transactions by script."""
        return ()

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Do nothing: only an Electrum server's answers are cached by script."""

    def close(self) -> None:
        """Let go of the file; harmless twice."""
        self._heads.close()


class Server(Headed):
    """One server that is asked by height, and believed as far as its headers have their work."""

    def __init__(self, file: Path, network: Network, where: str, reporter: Reporter) -> None:
        super().__init__(file, network, reporter)
        self.where = where

    def hash_at(self, height: int) -> bytes:
        """Another one than other kinds of sources give: what these said is read anew."""
        found = self._heads.hash_at(height)
        return found and twice(found + type(self).__name__.encode())

    def _catch_up(self, newest: Callable[[], int], ask: Callable[[int, int], Sequence[bytes]]) -> Tip:
        """Know its headers up to the newest; `ask` gives so many from a height on. ChainFault for fewer."""
        heads, step = self._heads, 1
        known = heads.height  # before it is asked: another command may hear of a later block meanwhile
        tip = newest()
        at = min(tip, known)
        while twice(ask(at, 1)[0])[::-1] != heads.hash_at(at):
            if at <= heads.first:
                raise ChainFault(f"{self.where}: it follows another chain{self._new_chain_hint}")
            at, step = max(heads.first, at - step), 2 * step
        while at < tip:
            with believed(self.where):
                batch = [BlockHeader.parse(raw) for raw in ask(at + 1, min(HEADS_AT_ONCE, tip - at))]
                if not batch or batch[0].previous_block_hash != heads.hash_at(at):
                    raise ChainFault(f"{self.where}: not the headers asked for")
                if not heads.connect(batch, int(time.time())):
                    raise ChainFault(
                        f"{self.where}: it follows a chain with less work than another{self._new_chain_hint}"
                    )
                at += len(batch)
            self._reporter.progress(Step.HEADERS, at, tip)
        if tip < min(known, heads.height):
            raise ChainFault(
                f"{self.where}: it has not caught up: {heads.height - tip} blocks are missing{self._new_chain_hint}"
            )
        return heads.tip
