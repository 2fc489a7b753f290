"""Logs which rows of the books may have changed. Triggers write it, so that no process and no release can forget to.

A wallet database gets the log when a dashboard first reads it.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Annotated, Any

from msgspec import Meta, Struct

from cluster.io.walletdb.database import WalletDb
from taproot import address_to_script

__all__ = ["Changes", "Cursor", "Item", "add_open_payments", "changes_after", "start_log"]

_MOST_ITEMS = 1_000
"""About this many payments, transactions or entries of the log are read in one step."""

_MOST_ADDRESSES = 50
"""Each address with a new label costs a search through all transactions."""

_LOG = """
CREATE TABLE IF NOT EXISTS books_change
    (number INTEGER PRIMARY KEY, nonce INTEGER DEFAULT (random()), kind TEXT, ref ANY) STRICT;
CREATE TRIGGER IF NOT EXISTS books_trim AFTER INSERT ON books_change
    BEGIN DELETE FROM books_change WHERE number = NEW.number - 50000; END;
CREATE TRIGGER IF NOT EXISTS books_tx_insert AFTER INSERT ON tx
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('block', NEW.height), ('txid', NEW.txid); END;
CREATE TRIGGER IF NOT EXISTS books_tx_update AFTER UPDATE ON tx
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('block', OLD.height), ('txid', NEW.txid); END;
CREATE TRIGGER IF NOT EXISTS books_tx_delete AFTER DELETE ON tx
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('block', OLD.height), ('txid', OLD.txid); END;
CREATE TRIGGER IF NOT EXISTS books_label_insert AFTER INSERT ON label
    BEGIN INSERT INTO books_change (kind, ref) VALUES (NEW.kind, NEW.ref); END;
CREATE TRIGGER IF NOT EXISTS books_label_update AFTER UPDATE ON label
    BEGIN INSERT INTO books_change (kind, ref) VALUES (NEW.kind, NEW.ref); END;
CREATE TRIGGER IF NOT EXISTS books_label_delete AFTER DELETE ON label
    BEGIN INSERT INTO books_change (kind, ref) VALUES (OLD.kind, OLD.ref); END;
CREATE TRIGGER IF NOT EXISTS books_address_key_insert AFTER INSERT ON address_key
    BEGIN INSERT INTO books_change (kind, ref) SELECT 'txid', txid FROM coin WHERE branch = 0 AND place = NEW.place;
    END;
CREATE TRIGGER IF NOT EXISTS books_payment_log_delete AFTER DELETE ON payment_log
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('all', NULL); END;
CREATE TRIGGER IF NOT EXISTS books_payment_record_insert AFTER INSERT ON payment_record
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('payment', NEW.id); END;
CREATE TRIGGER IF NOT EXISTS books_payment_record_update AFTER UPDATE ON payment_record
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('payment', NEW.id); END;
CREATE TRIGGER IF NOT EXISTS books_payment_record_delete AFTER DELETE ON payment_record
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('all', NULL); END;
CREATE TRIGGER IF NOT EXISTS books_payment_attempt_insert BEFORE INSERT ON payment_attempt
    BEGIN INSERT INTO books_change (kind, ref) SELECT 'payment', payment FROM payment_attempt WHERE txid = NEW.txid
    UNION SELECT 'payment', NEW.payment; END;
CREATE TRIGGER IF NOT EXISTS books_payment_attempt_update AFTER UPDATE OF stop, raw, verdicts ON payment_attempt
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('payment', NEW.payment); END;
CREATE TRIGGER IF NOT EXISTS books_payment_queue_update AFTER UPDATE OF batch, stage ON payment_queue
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('payment', NEW.payment); END;
CREATE TRIGGER IF NOT EXISTS books_request_signer_insert AFTER INSERT ON request_signer
    BEGIN INSERT INTO books_change (kind, ref) SELECT 'txid', txid FROM payment_request CROSS JOIN payment_attempt
    USING (psbt_hash) WHERE id = NEW.request; END;
CREATE TRIGGER IF NOT EXISTS books_channel_payment_update
    AFTER UPDATE OF stage, request_id, result, progress, trouble, verdicts ON channel_payment
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('payment', NEW.payment); END;
CREATE TRIGGER IF NOT EXISTS books_loop_out_insert AFTER INSERT ON loop_out
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('payment', NEW.payment); END;
CREATE TRIGGER IF NOT EXISTS books_loop_out_update AFTER UPDATE OF body ON loop_out
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('payment', NEW.payment); END;
CREATE TRIGGER IF NOT EXISTS books_own_invoice_update AFTER UPDATE OF paid ON own_invoice
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('invoice', NEW.number); END;
CREATE TRIGGER IF NOT EXISTS books_forward_insert AFTER INSERT ON forward
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('forward', NEW.number); END;
CREATE TRIGGER IF NOT EXISTS books_movement_insert AFTER INSERT ON movement
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('movement', NEW.number); END;
CREATE TRIGGER IF NOT EXISTS books_movement_delete AFTER DELETE ON movement
    BEGIN INSERT INTO books_change (kind, ref) VALUES ('all', NULL); END;
"""
"""Coins and spends are only stored together with their row of `tx`. A new attempt may replace another payment's."""

_WITH_MEMBERS = """
SELECT number FROM payment_record WHERE id IN (SELECT ?1 UNION ALL SELECT member FROM batch_member WHERE batch = ?1)
"""

_MOVEMENT_OF_PAYMENT = """
SELECT movement.number FROM channel_payment CROSS JOIN movement ON id = request_id WHERE payment = ?
"""

_BLOCKS_OF_PAYMENT = """
SELECT height FROM payment_attempt CROSS JOIN tx USING (txid)
WHERE payment IN (SELECT ?1 UNION ALL SELECT batch FROM batch_member WHERE member = ?1)
"""

_WITH_SCRIPT = """
SELECT txid FROM tx WHERE instr(raw, ?1)
UNION SELECT txid FROM script CROSS JOIN coin USING (branch, place) WHERE script = ?1
"""


class Item(IntEnum):
    """What has rows in the books, in the order of a first reading. A block's number is its height."""

    PAYMENT = 0
    INVOICE = 1
    FORWARD = 2
    MOVEMENT = 3
    BLOCK = 4


_NUMBERS = {
    Item.PAYMENT: "SELECT number FROM payment_record WHERE number > ? ORDER BY 1 LIMIT ?",
    Item.INVOICE: "SELECT number FROM own_invoice WHERE number > ? AND moved_ms IS NOT NULL ORDER BY 1 LIMIT ?",
    Item.FORWARD: "SELECT number FROM forward WHERE number > ? ORDER BY 1 LIMIT ?",
    Item.MOVEMENT: "SELECT number FROM movement WHERE number > ? ORDER BY 1 LIMIT ?",
    Item.BLOCK: "SELECT height FROM tx WHERE height > ? ORDER BY 1 LIMIT ?",
}

_Integer = Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]


class Cursor(Struct, frozen=True, array_like=True):
    """How far a reader is.

    Attributes:
        entry: the number and the nonce of the last entry of the log that it knows. A database that was rebuilt or
            restored lacks that entry.
        listed: the last item that it has got in its first reading, or None if it has got all.
        context: a digest of what affects the rows of any block and is not logged.
    """

    entry: tuple[_Integer, _Integer]
    listed: tuple[Item, _Integer] | None
    context: bytes


@dataclass(slots=True)
class Changes:
    """The numbers of the items to read again. With `is_first`, the reader must forget all that it has."""

    cursor: Cursor
    is_first: bool
    has_more: bool = False
    items: defaultdict[Item, set[int]] = field(default_factory=lambda: defaultdict(set))


def start_log(book: WalletDb) -> None:
    """Create the log unless it exists. Call this after `index_signers`, and outside `reading` and `writing`."""
    # Without this trigger, movements were booked unseen.
    is_whole = book.rows("SELECT 1 FROM sqlite_schema WHERE name = 'books_movement_insert'")
    book.lay_out(_LOG)
    if not is_whole or not book.rows("SELECT 1 FROM books_change LIMIT 1"):
        with book.writing() as db:
            db.execute("INSERT INTO books_change (kind) VALUES ('all')")


def changes_after(book: WalletDb, cursor: Cursor | None, context: bytes) -> Changes:
    """Return a limited number of the items that the reader at `cursor` lacks. Call this inside `reading`."""
    [newest] = book.rows("SELECT number, nonce FROM books_change ORDER BY number DESC LIMIT 1")
    if cursor is not None and _can_continue(book, cursor):
        changes = Changes(cursor, is_first=False)
    else:
        changes = Changes(Cursor(newest, (Item.PAYMENT, -1), context), is_first=True)
    listed = changes.cursor.listed
    if changes.cursor.context != context:
        listed = min(listed or (Item.BLOCK, -1), (Item.BLOCK, -1))
    changes.cursor = Cursor(_add_logged(book, changes), _add_unlisted(book, changes, listed), context)
    changes.has_more = changes.cursor.entry != newest or changes.cursor.listed is not None
    return changes


def add_open_payments(book: WalletDb, changes: Changes) -> None:
    """Add the payments that are not final, since other payments and transactions decide their status."""
    for (payment_id,) in book.rows("SELECT id FROM payment_record WHERE NOT is_closed"):
        changes.items[Item.PAYMENT] |= _column(book, _WITH_MEMBERS, payment_id)


def _can_continue(book: WalletDb, cursor: Cursor) -> bool:
    is_ours = bool(book.rows("SELECT 1 FROM books_change WHERE number = ? AND nonce = ?", *cursor.entry))
    rebuilt = "SELECT 1 FROM books_change WHERE number > ? AND kind = 'all'"
    return is_ours and not book.rows(rebuilt, cursor.entry[0])


def _add_unlisted(
    book: WalletDb, changes: Changes, listed: tuple[Item, int] | None
) -> tuple[Item, int] | None:
    """Add the next items of a first reading, and return the last of them unless it is the last of all."""
    room = _MOST_ITEMS
    while listed is not None:
        item, after = listed
        numbers = [number for (number,) in book.rows(_NUMBERS[item], after, room)]
        changes.items[item].update(numbers)
        room -= len(numbers)
        if not room:
            return item, numbers[-1]
        listed = None if item is Item.BLOCK else (Item(item + 1), -1)
    return None


def _add_logged(book: WalletDb, changes: Changes) -> tuple[int, int]:
    """Add the items that the next entries of the log concern, and return the last of those entries."""
    entry = changes.cursor.entry
    refs = defaultdict[str, set[Any]](set)
    query = "SELECT number, nonce, kind, ref FROM books_change WHERE number > ? ORDER BY number LIMIT ?"
    for number, nonce, kind, ref in book.rows(query, entry[0], _MOST_ITEMS):
        entry = number, nonce
        refs[kind].add(ref)
        if len(refs["addr"]) == _MOST_ADDRESSES:
            break
    _resolve_labels(book, refs)
    for txid in refs["txid"]:
        refs["block"] |= _column(book, "SELECT height FROM tx WHERE txid = ?", txid)
        refs["payment"] |= _column(book, "SELECT payment FROM payment_attempt WHERE txid = ?", txid)
    for payment_id in refs["payment"]:
        refs["block"] |= _column(book, _BLOCKS_OF_PAYMENT, payment_id)
        refs["movement"] |= _column(book, _MOVEMENT_OF_PAYMENT, payment_id)
        changes.items[Item.PAYMENT] |= _column(book, _WITH_MEMBERS, payment_id)
    changes.items[Item.BLOCK] |= refs["block"] - {None}
    changes.items[Item.INVOICE] |= refs["invoice"]
    changes.items[Item.FORWARD] |= refs["forward"]
    changes.items[Item.MOVEMENT] |= refs["movement"]
    return entry


def _resolve_labels(book: WalletDb, refs: defaultdict[str, set[Any]]) -> None:
    """Add the transactions and payments that show the changed labels. No row shows one with an invalid reference."""
    for ref in refs["tx"] | refs["output"]:
        with suppress(ValueError):
            refs["txid"].add(bytes.fromhex(ref[:64])[::-1])
    for address in refs["addr"]:
        with suppress(ValueError):
            script = address_to_script(address, book.wallet.network)
            refs["txid"] |= _column(book, _WITH_SCRIPT, script)
            refs["payment"] |= _column(book, "SELECT id FROM payment_record WHERE instr(body, ?)", script)


def _column(book: WalletDb, query: str, *values: object) -> set[Any]:
    return {value for (value,) in book.rows(query, *values)}
