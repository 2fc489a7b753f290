"""Writes a wallet's transactions and coins to its database. Call these functions inside `writing`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from sqlite3 import Connection

from chain.source import ChainTx
from cluster.io.walletdb.schema import MARK_SPENT
from taproot import CHANGE, OWN_INDEXES, Coin, OutPoint, WalletPath

REVERTED_AFTER = 6
"""A deposit counts as taken back if it is still unconfirmed this many blocks after a reorg removed it."""

_STORE = """
INSERT INTO tx (txid, raw, height, at_s, minted, fee, block) VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT (txid) DO UPDATE
    SET raw = iif(raw = x'', excluded.raw, raw), fee = coalesce(excluded.fee, fee),
    block = iif(excluded.height <> height, excluded.block, coalesce(excluded.block, block)),
    height = coalesce(excluded.height, height)
"""

_STORE_COIN = """
INSERT INTO coin (txid, vout, branch, place, sats) VALUES (?, ?, ?, ?, ?) ON CONFLICT (txid, vout) DO UPDATE
    SET branch = excluded.branch, place = excluded.place, sats = excluded.sats, unlisted = unlisted AND ?
"""

_INHERIT = """
REPLACE INTO coin_source SELECT ?1, ?2, coalesce(source_txid, ?3), coalesce(source_vout, ?4)
    FROM (SELECT 1) LEFT JOIN coin_source ON txid = ?3 AND vout = ?4
    AND NOT EXISTS (SELECT 1 FROM label WHERE kind = 'output' AND ref = ?5 AND label <> '')
"""

_INPUTS_OF = " WHERE (txid, vout) IN (SELECT txid, vout FROM spend WHERE by = ?)"
_SPEND_INPUTS = "UPDATE coin SET spent = 1, unlisted = 0" + _INPUTS_OF  # noqa: S608

_UNCONFIRMED_PARENTS = """
SELECT t.txid FROM spend s CROSS JOIN tx t ON t.txid = s.txid WHERE s.by = ? AND t.height IS NULL
"""

_DUE = """
SELECT txid FROM tx t WHERE height IS NULL AND NOT reverted AND removed_at <= ? AND (fee IS NULL
    OR NOT EXISTS (SELECT 1 FROM spend WHERE by = t.txid)
    OR EXISTS (SELECT 1 FROM spend s WHERE s.by = t.txid AND NOT EXISTS (SELECT 1 FROM tx WHERE txid = s.txid)))
"""
"""A query for removed transactions that we cannot broadcast again: deposits, and spends of a lost coinbase."""


@dataclass(frozen=True, slots=True)
class Sighting:
    """Where a transaction was seen: the height and hash of its block, where known, and the time in Unix seconds."""

    height: int | None
    block: bytes | None
    at_s: int


def store(db: Connection, seen: ChainTx, outputs: Mapping[int, WalletPath], where: Sighting) -> bool:
    """Store a transaction if it has `outputs` to the wallet or spends its coins, and return True if so."""
    query = "SELECT sats, branch, place FROM coin WHERE txid = ? AND vout = ?"
    spent = {
        point: Coin(point, row[0], WalletPath(row[1], row[2]))
        for point in seen.spends
        if (row := db.execute(query, (point.txid, point.vout)).fetchone())
    }
    if not outputs and not spent:
        return False
    for vout, path in outputs.items():
        db.execute(
            _STORE_COIN, (seen.txid, vout, path.branch, path.index, seen.pays[vout][1], where.height is None)
        )
    rows = [(point.txid, point.vout, seen.txid) for point in spent]
    db.executemany("INSERT OR IGNORE INTO spend (txid, vout, by) VALUES (?, ?, ?)", rows)
    _note_change_use(db, [*(coin.path for coin in spent.values()), *outputs.values()])
    if spent:
        largest = max(spent, key=lambda point: (spent[point].amount_sats, point))
        change = (vout for vout, path in outputs.items() if path.branch == CHANGE)
        db.executemany(
            _INHERIT, [(seen.txid, vout, largest.txid, largest.vout, str(largest)) for vout in change]
        )
    # Order an unconfirmed transaction after those it conflicts with, even if the clock went back.
    at_s = max(where.at_s, _after_conflicts(db, seen.txid)) if where.height is None else where.at_s
    is_own = len(spent) == len(seen.spends)
    fee = (
        sum(coin.amount_sats for coin in spent.values()) - sum(sats for _, sats in seen.pays)
        if is_own
        else None
    )
    block = where.block if seen.raw else None  # nothing proves a stand-in for a pruned transaction
    db.execute(_STORE, (seen.txid, seen.raw, where.height, at_s, int(seen.minted), fee, block))
    if where.height is not None:
        _confirm(db, seen.txid, where.height, with_ancestors=not seen.raw)
    return True


def _note_change_use(db: Connection, paths: Iterable[WalletPath]) -> None:
    rows = [(path.index,) for path in paths if path.branch == CHANGE and path.index < OWN_INDEXES]
    db.executemany("REPLACE INTO change_use (place) VALUES (?)", rows)


def _after_conflicts(db: Connection, txid: bytes) -> int:
    """Return the first Unix time at which `txid` is newer than all conflicting transactions (0 if none)."""
    query = (
        "SELECT coalesce(max(t.at_s) + 1, 0) FROM spend s CROSS JOIN spend o USING (txid, vout)"
        " CROSS JOIN tx t ON t.txid = o.by WHERE s.by = ? AND o.by <> s.by"
    )
    return int(db.execute(query, (txid,)).fetchone()[0])


def _confirm(db: Connection, txid: bytes, height: int, *, with_ancestors: bool) -> None:
    """Mark a mined transaction's inputs as spent. A pruned node cannot show its ancestors, which are mined too."""
    mined = [txid]
    while mined:
        txid = mined.pop()
        db.execute("UPDATE tx SET height = ?, removed_at = NULL, reverted = 0 WHERE txid = ?", (height, txid))
        db.execute(_SPEND_INPUTS, (txid,))
        if with_ancestors:
            mined += [parent for (parent,) in db.execute(_UNCONFIRMED_PARENTS, (txid,))]


def unconfirm(db: Connection, txids: Iterable[bytes], removed_at: int) -> None:
    """Record that a reorg removed transactions from a chain of height `removed_at`. Coinbases are deleted."""
    for txid in txids:
        db.execute(
            "UPDATE tx SET height = NULL, block = NULL, removed_at = ? WHERE txid = ?", (removed_at, txid)
        )
        db.execute(MARK_SPENT + _INPUTS_OF, (txid,))
        if db.execute("SELECT minted FROM tx WHERE txid = ?", (txid,)).fetchone()[0]:
            query = "UPDATE tx SET removed_at = ? WHERE txid IN (SELECT by FROM spend WHERE txid = ?)"
            db.execute(query, (removed_at, txid))
            drop(db, txid)


def revert_due(db: Connection, tip: int) -> None:
    """Give up the deposits that were removed long enough ago. All blocks up to `tip` must have been scanned."""
    due = db.execute(_DUE, (tip - REVERTED_AFTER,)).fetchall()
    db.executemany("UPDATE tx SET reverted = 1 WHERE txid = ?", due)


def drop(db: Connection, txid: bytes) -> None:
    """Delete a transaction with its coins, and free its inputs."""
    db.execute("DELETE FROM tx WHERE txid = ?", (txid,))
    db.execute(MARK_SPENT + _INPUTS_OF, (txid,))
    db.execute("DELETE FROM coin WHERE txid = ?", (txid,))
    db.execute("DELETE FROM spend WHERE by = ?", (txid,))


def mark_unlisted(db: Connection, points: Iterable[OutPoint]) -> None:
    """Take coins out of the balance because a scan of the UTXO set did not list them."""
    rows = [(point.txid, point.vout) for point in points]
    db.executemany("UPDATE coin SET unlisted = 1 WHERE txid = ? AND vout = ?", rows)
