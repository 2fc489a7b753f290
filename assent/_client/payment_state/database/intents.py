"""The table of a wallet database that holds the intents which this client has made or was given."""

from __future__ import annotations

from sqlite3 import Connection

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import encode, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.intent import Intent
from cluster.protocol.records.client.payments import IntentRecord
from taproot import OutPoint

__all__ = ["INTENT_TABLE", "NEXT_INTENT", "index_intent", "promised_coins"]

INTENT_TABLE = """
CREATE TABLE IF NOT EXISTS payment_intent (height INTEGER PRIMARY KEY, payment BLOB, txid BLOB, nonce BLOB,
    coin_txid BLOB, coin_vout INTEGER, expires_ms INTEGER, signed BLOB) STRICT;
CREATE INDEX IF NOT EXISTS intent_by_attempt ON payment_intent (payment, txid);
CREATE INDEX IF NOT EXISTS intent_by_nonce ON payment_intent (nonce);
CREATE INDEX IF NOT EXISTS intent_by_expiry ON payment_intent (expires_ms) WHERE txid = x'';
"""

NEXT_INTENT = """(SELECT signed FROM payment_intent i WHERE payment = p.id AND txid = x'' AND NOT EXISTS
    (SELECT 1 FROM payment_intent WHERE payment = p.id AND txid <> x'' AND (height > i.height OR nonce = i.nonce))
    ORDER BY height DESC LIMIT 1)"""
"""SQL for the intent that payment `p` was given for its next draft."""

_PROMISED = """
SELECT coin_txid, coin_vout FROM payment_intent i WHERE txid = x'' AND expires_ms > ?
    AND NOT EXISTS (SELECT 1 FROM payment_intent WHERE nonce = i.nonce AND height > i.height)
    AND NOT EXISTS (SELECT 1 FROM payment_record WHERE id = i.payment AND stop IS NOT NULL)
"""


def index_intent(db: Connection, entry: IntentRecord, height: int) -> None:
    """Apply the record at position `height` of the log."""
    message = open_inner(entry.intent, Kind.INTENT)
    body = message.body
    assert isinstance(body, Intent)
    terms = body.nonce, body.outpoint.txid, body.outpoint.vout, message.header.expires_at_ms
    db.execute(
        "REPLACE INTO payment_intent VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
        (height, entry.payment, entry.txid, *terms, encode(entry.intent)),
    )


def promised_coins(book: WalletDb, now_ms: int) -> set[OutPoint]:
    """Return the coins of the unexpired intents for which no transaction has been drafted yet."""
    return {OutPoint(txid, vout) for txid, vout in book.rows(_PROMISED, now_ms)}
