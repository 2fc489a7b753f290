"""What a channel wallet could last send and receive, in its database. This needs neither keys nor the network."""

from __future__ import annotations

from msgspec import Struct

from assent._client.channels.warnings import UNCOVERED_MSAT, ChannelWarning, too_few_coins
from assent._client.payment_state.ledger import Ledger

__all__ = ["Capacity", "read_capacity", "store_capacity"]


class Capacity(Struct, frozen=True):
    """What the channels of a wallet could send, before fees, and receive, at the Unix time `as_of_ms`."""

    wallet: str
    sendable_msat: int
    receivable_msat: int
    as_of_ms: int
    warnings: tuple[ChannelWarning, ...] = ()


def store_capacity(ledger: Ledger, sendable_msat: int, receivable_msat: int) -> None:
    """Store the figures of a certified state that the host has just shown."""
    with ledger.book.writing() as db:
        db.execute(
            "REPLACE INTO channel_capacity VALUES (1, ?, ?, ?)",
            (sendable_msat, receivable_msat, ledger.now_ms()),
        )


def read_capacity(ledger: Ledger, name: str) -> Capacity | None:
    """Return the stored figures of the wallet `name`, or None if its host was never asked.

    No warning is stored, but a wallet whose coins cover no channel shows in its figure.
    """
    rows = ledger.book.rows("SELECT sendable_msat, receivable_msat, at_ms FROM channel_capacity")
    if not rows:
        return None
    sendable_msat, receivable_msat, at_ms = rows[0]
    warnings = (too_few_coins(receivable_msat),) if receivable_msat == UNCOVERED_MSAT else ()
    return Capacity(name, sendable_msat, receivable_msat, at_ms, warnings)
