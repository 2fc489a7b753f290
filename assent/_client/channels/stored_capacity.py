"""What a channel wallet could last send and receive, in its database. This needs neither keys nor the network."""

from __future__ import annotations

from msgspec import Struct, msgpack

from assent._client.payment_state.ledger import Ledger
from cluster.protocol.requests.service.channel_results import ChannelWarning

__all__ = ["Capacity", "Totals", "read_capacity", "read_totals", "store_capacity"]


class Capacity(Struct, frozen=True):
    """What the channels of a wallet could send, before fees, and receive, at the Unix time `as_of_ms`."""

    wallet: str
    sendable_msat: int
    receivable_msat: int
    as_of_ms: int
    warnings: tuple[ChannelWarning, ...] = ()


class Totals(Struct, frozen=True):
    """What a wallet's channels can do together. `ranges_msat` has the smallest and largest receipt of each."""

    sendable_msat: int
    receivable_msat: int
    warnings: tuple[ChannelWarning, ...] = ()
    ranges_msat: tuple[tuple[int, int], ...] = ()


def store_capacity(ledger: Ledger, totals: Totals) -> None:
    """Store the figures and warnings of a status that the host has just shown."""
    with ledger.book.writing() as db:
        db.execute(
            "REPLACE INTO channel_capacity VALUES (1, ?, ?, ?)",
            (totals.sendable_msat, totals.receivable_msat, ledger.now_ms()),
        )
        db.execute("REPLACE INTO channel_totals VALUES (1, ?)", (msgpack.encode(totals),))


def read_totals(ledger: Ledger) -> Totals | None:
    """Return the stored totals, or None."""
    rows = ledger.book.rows("SELECT body FROM channel_totals")
    return msgpack.decode(rows[0][0], type=Totals) if rows else None


def read_capacity(ledger: Ledger, name: str) -> Capacity | None:
    """Return the stored figures of the wallet `name`, or None if its host was never asked."""
    rows = ledger.book.rows("SELECT sendable_msat, receivable_msat, at_ms FROM channel_capacity")
    if not rows:
        return None
    (sendable_msat, receivable_msat, at_ms), totals = rows[0], read_totals(ledger)
    return Capacity(name, sendable_msat, receivable_msat, at_ms, totals.warnings if totals else ())
