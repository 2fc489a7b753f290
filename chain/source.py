"""The interface that every chain backend implements, with its value types and errors."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Protocol

from taproot import OutPoint

if TYPE_CHECKING:
    from btclib.tx import Tx

Progress = Callable[[int, int], None]
"""A callback that periodically receives the height a scan has reached and the height of the tip."""


class Step(StrEnum):
    """A phase of a chain sync that is slow enough to report progress for."""

    HEADERS = "block headers"
    FILTER_HEADERS = "filter headers"
    ADDRESSES = "addresses"
    BLOCKS = "scanning blocks"


class Reporter:
    """Receives a backend's progress and warnings. This base class discards them."""

    def progress(self, step: Step, done: int, total: int) -> None:
        """Report that the sync phase `step` has processed `done` of `total` blocks or addresses."""

    def warn(self, text: str) -> None:
        """Show one line to the user."""


SILENT = Reporter()


class ChainFault(Exception):
    """A backend is unreachable or sent invalid data. The message is one line for the user."""

    def __init__(self, text: str) -> None:
        # The text may quote a peer, so escape terminal control characters.
        super().__init__("".join(char if char.isprintable() else ascii(char)[1:-1] for char in text))


class Disagreement(ChainFault):
    """Backends or peers contradict each other, so one of them is omitting or inventing data."""


class NotTaken(ChainFault):
    """A broadcast transaction was rejected. The message gives the reason."""


class NoEvidence(ChainFault):
    """A transaction was broadcast, but no backend showed that it accepted it. The transaction may still confirm."""


@dataclass(frozen=True, slots=True)
class ChainTx:
    """A transaction reported by a chain backend.

    `txid` is in internal byte order, `spends` holds the inputs' outpoints, and `pays` holds each output's
    script and amount in sats. `minted` is True for a coinbase.
    """

    txid: bytes
    raw: bytes
    spends: tuple[OutPoint, ...]
    pays: tuple[tuple[bytes, int], ...]
    vsize: int
    minted: bool = False

    @classmethod
    def of(cls, tx: Tx) -> ChainTx:
        """Convert a btclib transaction."""
        return cls(
            tx.id[::-1],
            tx.serialize(include_witness=True),
            tuple(OutPoint(txin.prev_out.tx_id[::-1], txin.prev_out.vout) for txin in tx.vin),
            tuple((bytes(out.script_pub_key.script), int(out.value)) for out in tx.vout),
            tx.vsize,
            tx.is_coinbase,
        )

    @classmethod
    def from_utxos(cls, txid: bytes, coins: Mapping[int, tuple[bytes, int]], *, minted: bool) -> ChainTx:
        """Return a stand-in for a pruned transaction, built from its UTXOs (script and amount by output index)."""
        pays = tuple(coins.get(vout, (b"", 0)) for vout in range(max(coins) + 1))
        return cls(txid, b"", (OutPoint(bytes(32), 0xFFFFFFFF),), pays, 0, minted)

    @classmethod
    def read(cls, raw: bytes) -> ChainTx:
        """Parse a raw transaction. Raise ValueError if it is malformed."""
        from btclib.tx import Tx

        return cls.of(Tx.parse(raw))


def unsigned(raw: bytes) -> bytes:
    """Return a raw transaction with its witnesses removed."""
    from btclib.tx import Tx

    return bytes(Tx.parse(raw).serialize(include_witness=False))


MerkleProof = tuple[bytes, int, tuple[bytes, ...]]
"""A transaction without witnesses, its index in its block, and its merkle branch in internal byte order."""


@dataclass(frozen=True, slots=True)
class Tip:
    """The best block: its height, its hash in display order, and its timestamp in Unix seconds."""

    height: int
    hash: bytes
    time_s: int


class Sender(Protocol):
    """Broadcasts transactions through a chain backend. Every method but `offer_many` may raise ChainFault."""

    def send(self, raw: bytes) -> None:
        """Broadcast a transaction, and return only with evidence that it was accepted.

        Evidence is acceptance by Bitcoin Core's RPC or an Electrum server, or a peer that serves or announces it.

        Raises:
            NotTaken: it was rejected, with a reason.
            NoEvidence: it was handed over, and may or may not have been accepted.
        """

    def offer(self, raw: bytes) -> None:
        """Rebroadcast a transaction quickly, with the same result and exceptions as `send`.

        A P2P peer is sent the transaction only if it lacks it, and gets about two seconds to show evidence.
        """

    def offer_many(self, raws: Sequence[bytes]) -> list[ChainFault | None]:
        """Offer transactions in order, and return for each what `offer` would raise, or None. This raises nothing.

        A plain ChainFault means that the backend has not received that transaction.
        """

    def offer_package(self, parent: bytes, child: bytes) -> None:
        """Broadcast a transaction with a child that pays for it. Only Bitcoin Core's RPC can; others raise NotTaken."""


class Source(Protocol):
    """A chain backend. Every method may raise ChainFault."""

    @property
    def where(self) -> str:
        """The backend's address, for display."""

    @property
    def scanner(self) -> str:
        """A name for whoever could hide a transaction from a scan. If it changes, the wallet scans again."""

    @property
    def stored_from(self) -> int:
        """The lowest height whose block is not pruned. Below it, `blocks` reports only unspent outputs."""

    @property
    def checks_witnesses(self) -> bool:
        """True if `blocks` verifies witnesses against their block's commitment, so that no preimage can be stripped."""

    def follow(self) -> Tip:
        """Sync headers and return the new tip."""

    def is_quiet(self) -> bool:
        """Return True, without a request, if the backend announces blocks and has announced none since `follow`."""

    def block_at(self, height: int) -> bytes:
        """Return the hash of the block at `height` in display order, or empty bytes if it is unknown."""

    def header_at(self, height: int) -> bytes:
        """Return the 80 bytes of the block header at `height`, or empty bytes if it is unknown."""

    def hash_at(self, height: int) -> bytes:
        """Return the digest that a wallet stores to mark block `height` as scanned.

        The digest changes after a reorg, or if the backend may now report other transactions for the block. The
        block must then be rescanned. The result is b"" for a height above the tip or below `first`.
        """

    @property
    def first(self) -> int:
        """The lowest height that can be scanned."""

    def time_at(self, height: int) -> int:
        """Return the timestamp (Unix seconds) of the block at `height`."""

    def height_at(self, time_s: int) -> int:
        """Return the height at which to start scanning for transactions made after the Unix time `time_s`.

        The result is never below `first`, the lowest height that this backend can scan.
        """

    def blocks(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        """Yield (height, transactions) in order for each block from `first` to `last` that may involve `scripts`."""

    def whole_blocks(self, first: int, last: int) -> Iterator[tuple[int, Sequence[ChainTx]]] | None:
        """Return (height, all transactions) for each block in the range, or None if the backend cannot serve that."""

    def merkle_proof(self, height: int, txid: bytes) -> MerkleProof | None:
        """Return a mined transaction's proof, or None if the backend has no index of those. The caller checks it."""

    def unlisted(self, coins: Mapping[OutPoint, bytes]) -> set[OutPoint]:
        """Return those of `coins` (script by outpoint) that a UTXO scan by `blocks` looked for and did not find.

        Only scans at the current tip count.
        """

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return (height, txid) of each confirmed transaction that the backend lists for the scripts queried so far.

        Only an Electrum server keeps such a list. It may list a transaction late, after its block was scanned.
        """

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Discard the cached transaction history of `scripts`, because another backend contradicts it."""

    def review(self, likely: Iterable[bytes]) -> float:
        """Refetch a few histories in turn, those of `likely` more often. Return the seconds until the next call."""

    def sender(self, *, is_urgent: bool) -> Sender:
        """Return what broadcasts transactions.

        An ordinary payment travels unencrypted only to a backend that the owner has named. With `is_urgent`, any
        peer will do, so that nobody can stop a transaction with a deadline by blocking the encrypted handshake.
        """

    @property
    def offers_at_once(self) -> int:
        """How many transactions `offer_many` should get, so that it takes not much longer than one `offer`."""

    def rate(self) -> float:
        """Return an estimate of the current fee rate (sat/vB), based on recent blocks where the backend has them."""

    def least_rate_kvb(self) -> int:
        """Return the backend's minimum fee rate for accepting transactions (sat/kvB), or 0 if it is unknown."""

    def warnings(self) -> Sequence[str]:
        """Return one-line warnings about this backend for the owner."""

    def close(self) -> None:
        """Close the backend's connections and files. Safe to call repeatedly."""
