"""The table of a wallet database that tells which receiving address was handed out under which key.

Like the payment tables, it is only an index of the client's record log.
"""

from __future__ import annotations

from sqlite3 import Connection

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import AddressKeyRecord

__all__ = ["ADDRESS_KEY_TABLE", "count_of_token", "index_address_key", "index_of_key", "key_of_address"]

ADDRESS_KEY_TABLE = """
CREATE TABLE IF NOT EXISTS address_key (place INTEGER PRIMARY KEY, key TEXT UNIQUE) STRICT;
CREATE TABLE IF NOT EXISTS token_address (place INTEGER PRIMARY KEY, token BLOB) STRICT;
"""


def index_address_key(db: Connection, entry: AddressKeyRecord) -> None:
    """Apply a record of the log. A later record changes neither a key's address nor an address's key."""
    db.execute("INSERT OR IGNORE INTO address_key VALUES (?, ?)", (entry.index, entry.key))
    if (token_id := entry.token) is not None:
        db.execute("INSERT OR IGNORE INTO token_address VALUES (?, ?)", (entry.index, token_id))


def count_of_token(book: WalletDb, token_id: bytes, first_index: int) -> int:
    """Return how many receiving addresses from `first_index` on were handed to a token."""
    return book.scalar(
        "SELECT count(*) FROM token_address WHERE place >= ? AND token = ?", first_index, token_id
    )


def index_of_key(book: WalletDb, key: str) -> int | None:
    """Return the index of the receiving address that has this key, or None."""
    return next((index for (index,) in book.rows("SELECT place FROM address_key WHERE key = ?", key)), None)


def key_of_address(book: WalletDb, index: int) -> str:
    """Return the key of the receiving address at `index`, or "" if it has none."""
    return next((key for (key,) in book.rows("SELECT key FROM address_key WHERE place = ?", index)), "")
