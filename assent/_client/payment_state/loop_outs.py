"""Looks up a wallet's loop outs. This needs neither keys, the network nor channel code."""

from __future__ import annotations

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from taproot import OutPoint

__all__ = [
    "all_loops",
    "awaited_sats",
    "is_proof_overdue",
    "kept_coins",
    "loop_of",
    "loop_with_hash",
    "open_loops",
    "claim_txids",
    "unbooked_loops",
    "unreported_loops",
]

_PROOF_MS = 7 * 86_400_000


def loop_of(book: WalletDb, payment_id: bytes) -> LoopOutRecord | None:
    """Return the loop out that a payment pays for, or None."""
    return next(iter(_select(book, "WHERE payment = ?", payment_id)), None)


def loop_with_hash(book: WalletDb, payment_hash: bytes) -> LoopOutRecord | None:
    """Return the loop out with this payment hash, or None."""
    return next(iter(_select(book, "WHERE hash = ?", payment_hash)), None)


def open_loops(book: WalletDb) -> list[LoopOutRecord]:
    """Return the loop outs that have not ended, oldest first."""
    return _select(book, "WHERE is_open ORDER BY number")


def all_loops(book: WalletDb, most: int = -1) -> list[LoopOutRecord]:
    """Return the newest `most` loop outs, or all, newest first."""
    return _select(book, "ORDER BY number DESC LIMIT ?", most)


def unbooked_loops(book: WalletDb, *, has_left: bool) -> list[LoopOutRecord]:
    """Return the open loop outs whose payment has left the channels' stored accounts, or all whose payment has not."""
    return _select(book, "WHERE is_open AND has_left" if has_left else "WHERE NOT has_left")


def unreported_loops(book: WalletDb) -> list[LoopOutRecord]:
    """Return the loop outs that have ended and have no event yet."""
    return _select(book, "WHERE NOT is_reported AND NOT is_open")


def claim_txids(book: WalletDb) -> set[bytes]:
    """Return the txid of every version of every claim."""
    return {claim.txid for loop in all_loops(book) for claim in loop.claims}


def is_proof_overdue(loop: LoopOutRecord, now_ms: int) -> bool:
    """Return True if the members have had a week to take the proof of the return."""
    return loop.returned is not None and now_ms >= loop.returned_ms + _PROOF_MS


def kept_coins(book: WalletDb, now_ms: int) -> set[OutPoint]:
    """Return the claims' outputs that stay unspent, because a member takes only an unspent coin as proof."""
    loops = (loop for loop in open_loops(book) if not is_proof_overdue(loop, now_ms))
    return {OutPoint(claim.txid, 0) for loop in loops for claim in loop.claims}


def awaited_sats(book: WalletDb) -> int:
    """Return what open loop outs may yet bring, which no block has brought so far."""
    query = "SELECT 1 FROM tx WHERE txid = ? AND height IS NOT NULL"
    loops = (loop for loop in open_loops(book) if not any(book.rows(query, it.txid) for it in loop.claims))
    return sum(loop.offer.lockup_sats for loop in loops if not loop.failure)


def _select(book: WalletDb, clause: str, *values: object) -> list[LoopOutRecord]:
    rows = book.rows(f"SELECT body FROM loop_out {clause}", *values)  # noqa: S608
    return [decode(body, LoopOutRecord) for (body,) in rows]
