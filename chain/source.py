"""What a wallet asks of the chain, from any source, and what a transaction is to it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Protocol

from taproot import OutPoint

if TYPE_CHECKING:
    from btclib.tx import Tx

Progress = Callable[[int, int], None]
"""Called now and then with the height that a scan has reached, and the height of the tip."""


class Step(StrEnum):
    """A part of a sync that can take long."""

    HEADERS = "block headers"
    FILTER_HEADERS = "filter headers"
    ADDRESSES = "addresses"
    BLOCKS = "scanning blocks"


class Reporter:
    """Receives what a source has to say while it works. This base class discards it."""

    def progress(self, step: Step, done: int, total: int) -> None:
        """Note that a step has reached `done` of `total`: heights, or a count of addresses."""

    def warn(self, text: str) -> None:
        """Show one line to the user."""


SILENT = Reporter()


class ChainFault(Exception):
    """No answer, or none that can be believed; the text is one line for a person."""

    def __init__(self, text: str) -> None:
        # It may quote a peer, which must not move the terminal's cursor.
        super().__init__("".join(char if char.isprintable() else ascii(char)[1:-1] for char in text))


class Disagreement(ChainFault):
    """Sources that should say the same do not: one of them hides something, or makes it up."""


class NotTaken(ChainFault):
    """The network refused a transaction, and says why."""


class NoEvidence(ChainFault):
    """A transaction was handed over, and nothing shows whether it was accepted: it may be mined, or not."""


@dataclass(frozen=True, slots=True)
class Seen:
    """A transaction as a wallet needs it. `txid` is in internal order; `pays` has script and amount (sat)."""

    txid: bytes
    raw: bytes
    spends: tuple[OutPoint, ...]
    pays: tuple[tuple[bytes, int], ...]
    vsize: int
    minted: bool = False

    @classmethod
    def of(cls, tx: Tx) -> Seen:
        """What a library read."""
        return cls(
            tx.id[::-1],
            tx.serialize(include_witness=True),
            tuple(OutPoint(one.prev_out.tx_id[::-1], one.prev_out.vout) for one in tx.vin),
            tuple((bytes(out.script_pub_key.script), int(out.value)) for out in tx.vout),
            tx.vsize,
            tx.is_coinbase,
        )

    @classmethod
    def left_over(cls, txid: bytes, coins: Mapping[int, tuple[bytes, int]], *, minted: bool) -> Seen:
        """What is left of a transaction that is not to be had any more: its unspent coins, by their index."""
        pays = tuple(coins.get(vout, (b"", 0)) for vout in range(max(coins) + 1))
        return cls(txid, b"", (OutPoint(bytes(32), 0xFFFFFFFF),), pays, 0, minted)

    @classmethod
    def read(cls, raw: bytes) -> Seen:
        """From its bytes; ValueError for others."""
        from btclib.tx import Tx

        return cls.of(Tx.parse(raw))


def unsigned(raw: bytes) -> bytes:
    """A transaction without its witnesses."""
    from btclib.tx import Tx

    return bytes(Tx.parse(raw).serialize(include_witness=False))


@dataclass(frozen=True, slots=True)
class Tip:
    """The newest block: its height, its hash as it is shown, and its time in seconds."""

    height: int
    hash: bytes
    time_s: int


class Source(Protocol):
    """One way to the chain. Every method may raise ChainFault."""

    @property
    def where(self) -> str:
        """Who answers."""

    def follow(self) -> Tip:
        """Hear of new blocks; the tip then."""

    def block_at(self, height: int) -> bytes:
        """The hash of the block at this height, as it is shown; empty where none is known."""

    def hash_at(self, height: int) -> bytes:
        """Changes with the block at this height, and with what is known to be in it.

        Empty above the tip, or where the source does not reach back.
        """

    @property
    def first(self) -> int:
        """The first height that it can look at."""

    def time_at(self, height: int) -> int:
        """When the block at this height was made (seconds)."""

    def height_at(self, time_s: int) -> int:
        """The first height that may be younger than this; the first of all where that is long ago."""

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """The blocks of these heights that may hold one of the scripts, in order, with all their transactions."""

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return height and txid of the confirmed transactions that the source lists for the scripts asked so far.

        Only an Electrum server has such a list, and it may add to a block that was scanned already.
        """

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Forget what is cached about these scripts, because another source contradicts it."""

    def send(self, raw: bytes) -> None:
        """Broadcast a transaction, and return only with evidence that it was accepted.

        Evidence is acceptance by Bitcoin Core's RPC or an Electrum server, or a peer that serves or announces it.

        Raises:
            NotTaken: it was rejected, with a reason.
            NoEvidence: it was handed over, and may or may not have been accepted.
        """

    def rate(self) -> float:
        """What transactions pay now (sat/vB), by the newest blocks where the source tells of them."""

    def least_rate_kvb(self) -> int:
        """Return the fee rate below which the source says that it drops transactions (sat/kvB); 0 if unknown."""

    def warnings(self) -> Sequence[str]:
        """Return what the owner should know about this source, a line each."""

    def close(self) -> None:
        """Let go of the line; harmless twice."""
