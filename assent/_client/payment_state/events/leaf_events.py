"""Finds the coins for which a recovery leaf has opened, or come within 30 days of it, since the last report."""

from __future__ import annotations

from assent._client.payment_state.events.event_log import Change, EventType
from assent._client.payment_state.leaf_openings import LeafOpenings, warning_of
from assent._client.payment_state.ledger import Ledger

__all__ = ["take_leaf_changes"]

_TABLE = """
CREATE TABLE IF NOT EXISTS reported_leaf (epoch TEXT, leaf TEXT, coin TEXT, is_open INTEGER,
    PRIMARY KEY (epoch, leaf, coin, is_open)) STRICT, WITHOUT ROWID
"""


def take_leaf_changes(ledger: Ledger, epoch_id: str) -> list[Change]:
    """Return at most one event for each leaf, and mark it as reported. Call this in the transaction that logs it."""
    book, openings = ledger.book, LeafOpenings.of(ledger)
    if not openings.leaves:
        return []
    book.rows(_TABLE)
    reported = set(book.rows("SELECT * FROM reported_leaf"))
    gone, changes = set(reported), []
    for leaf, coins in openings.near():
        rows = {(epoch_id, leaf.name, str(held.coin.outpoint), opens.is_open) for held, opens in coins}
        gone -= rows
        if new := rows - reported:
            has_opened = any(is_open for *_, is_open in new)
            kind = EventType.LEAF_OPEN if has_opened else EventType.LEAF_OPENING
            changes.append(Change(kind, leaf=warning_of(leaf, coins)))
        for row in new:
            book.rows("INSERT INTO reported_leaf VALUES (?, ?, ?, ?)", *row)
    for row in gone:
        book.rows("DELETE FROM reported_leaf WHERE (epoch, leaf, coin, is_open) = (?, ?, ?, ?)", *row)
    return changes
