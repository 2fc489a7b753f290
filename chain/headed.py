"""Base classes for chain backends that keep a local, verified copy of the block headers."""

from __future__ import annotations

import hashlib
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from btclib.block.block_header import BlockHeader

from chain.connection import parsing_reply
from chain.headers import Headers
from chain.source import ChainFault, ChainTx, MerkleProof, NotTaken, Reporter, Sender, Step, Tip
from taproot import Network, OutPoint

HEADERS_PER_BATCH = 2_000


def double_sha256(data: bytes) -> bytes:
    """Return SHA256(SHA256(data)), in internal byte order."""
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


class HeaderBackend:
    """A base class for chain backends that looks up block hashes, times and heights in locally stored headers."""

    stored_from = 0
    """The lowest height for which the backend has the full block."""

    checks_witnesses = False

    def __init__(self, file: Path, network: Network, reporter: Reporter) -> None:
        self._header_store, self._reporter = Headers(file, network), reporter
        # Only on regtest can two honest backends have nothing in common.
        self._new_chain_hint = (
            f" (if it is a new regtest chain, delete {file})" if network is Network.REGTEST else ""
        )

    def is_quiet(self) -> bool:
        """Return False, since a backend that does not announce its blocks must be asked."""
        return False

    def block_at(self, height: int) -> bytes:
        """Return the hash of the block at `height`, or empty bytes if it is unknown."""
        return self._header_store.hash_at(height)

    def header_at(self, height: int) -> bytes:
        """Return the raw block header at `height`, or empty bytes if it is unknown."""
        return self._header_store.header_at(height)

    @property
    def first(self) -> int:
        """The lowest height that can be scanned."""
        return self._header_store.first

    def time_at(self, height: int) -> int:
        """Return the timestamp of the block at `height`."""
        return self._header_store.time_at(height)

    def height_at(self, time_s: int) -> int:
        """Return the first height whose block may have been mined after `time_s`."""
        return self._header_store.height_at(time_s)

    def whole_blocks(self, first: int, last: int) -> Iterator[tuple[int, Sequence[ChainTx]]] | None:
        """Return None. Backends that serve blocks override this."""
        return None

    def merkle_proof(self, height: int, txid: bytes) -> MerkleProof | None:
        """Return None, because only an Electrum server serves merkle branches."""
        return None

    def unlisted(self, coins: Mapping[OutPoint, bytes]) -> set[OutPoint]:
        """Return no coins, because only Bitcoin Core's RPC scans the UTXO set."""
        return set()

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return an empty list of transactions, because only an Electrum server indexes transactions by script."""
        return ()

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Do nothing. The Electrum backend overrides this to discard its cached transaction history of `scripts`."""

    def review(self, likely: Iterable[bytes]) -> float:
        """Do nothing, because only the Electrum backend relies on notifications."""
        return 0.0

    def close(self) -> None:
        """Close the header store. Safe to call repeatedly."""
        self._header_store.close()


class Server(HeaderBackend, ABC):
    """A base class for backends that use a single server: Bitcoin Core's RPC or an Electrum server.

    It downloads the server's block headers and verifies their proof of work.
    """

    offers_at_once = 1

    def __init__(self, file: Path, network: Network, where: str, reporter: Reporter) -> None:
        super().__init__(file, network, reporter)
        self.where = where

    @property
    def scanner(self) -> str:
        """The server's address, since nothing shows whether it has left out a transaction."""
        return self.where

    def hash_at(self, height: int) -> bytes:
        """Return the digest that a wallet stores to mark block `height` as scanned, or b"" if the block is
        unknown.

        The digest covers the block hash and the backend's type, so switching to another type forces a rescan.
        """
        block_hash = self._header_store.hash_at(height)
        return block_hash and double_sha256(block_hash + type(self).__name__.encode())

    def sender(self, *, is_urgent: bool) -> Sender:
        """Return the server itself, which the owner has named."""
        return self

    @abstractmethod
    def send(self, raw: bytes) -> None:
        """Broadcast a transaction; see `chain.source.Sender.send`."""

    def offer(self, raw: bytes) -> None:
        """Rebroadcast a transaction. A server answers at once, so this is the same as `send`."""
        self.send(raw)

    def offer_many(self, raws: Sequence[bytes]) -> list[ChainFault | None]:
        """Offer transactions one by one. Stop if the server fails, because each further one could time out too."""
        faults: list[ChainFault | None] = []
        for raw in raws:
            try:
                self.offer(raw)
            except NotTaken as fault:
                faults.append(fault)
            except ChainFault as fault:
                return [*faults, fault, *(ChainFault(str(fault)) for _ in raws[len(faults) + 1 :])]
            else:
                faults.append(None)
        return faults

    def offer_package(self, parent: bytes, child: bytes) -> None:
        """Raise NotTaken, because only Bitcoin Core's RPC takes packages."""
        raise NotTaken("this backend takes no packages")

    def _catch_up(
        self, fetch_height: Callable[[], int], fetch_headers: Callable[[int, int], Sequence[bytes]]
    ) -> Tip:
        """Sync headers up to the server's tip. Raise ChainFault if the server lags or follows another chain.

        `fetch_headers(first, count)` returns raw headers, and `fetch_height()` returns the server's height.
        """
        heads, step = self._header_store, 1
        known = heads.height  # read before querying, since another process may store a newer block meanwhile
        tip = fetch_height()
        at = min(tip, known)
        while double_sha256(fetch_headers(at, 1)[0])[::-1] != heads.hash_at(at):
            if at <= heads.first:
                raise ChainFault(f"{self.where}: the server follows another chain{self._new_chain_hint}")
            at, step = max(heads.first, at - step), 2 * step
        while at < tip:
            with parsing_reply(self.where):
                batch = [
                    BlockHeader.parse(raw) for raw in fetch_headers(at + 1, min(HEADERS_PER_BATCH, tip - at))
                ]
                if not batch or batch[0].previous_block_hash != heads.hash_at(at):
                    raise ChainFault(f"{self.where}: received other headers than were requested")
                if not heads.connect(batch, int(time.time())):
                    raise ChainFault(
                        f"{self.where}: the server's chain has less work than the stored one{self._new_chain_hint}"
                    )
                at += len(batch)
            self._reporter.progress(Step.HEADERS, at, tip)
        if tip < min(known, heads.height):
            raise ChainFault(
                f"{self.where}: the server has not caught up: {heads.height - tip} blocks are missing"
                f"{self._new_chain_hint}"
            )
        return heads.tip
