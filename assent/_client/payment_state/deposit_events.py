"""Finds the deposits that changed since they were last reported. The work does not grow with the history."""

from __future__ import annotations

from typing import NamedTuple

from assent._client.payment_state.address_keys import key_of_address
from assent._client.payment_state.event_log import Change, EventDeposit, EventType
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.model import FINAL_DEPTH
from cluster.io.walletdb.database import WalletDb
from taproot import RECEIVE, WalletPath

__all__ = ["has_deposit_changes", "skip_final_deposits", "take_deposit_changes"]

_DUE = """
SELECT txid FROM unreported_tx
UNION ALL SELECT txid FROM reported_deposit INDEXED BY deposit_not_final WHERE NOT is_final AND height <= ?1
"""

_CONFIRMED = """
SELECT txid, vout, place, sats, minted, height, height <= ?1 FROM tx CROSS JOIN coin USING (txid)
WHERE branch = 0 AND height IS NOT NULL
"""


class _Deposit(NamedTuple):
    """A row of `reported_deposit`."""

    txid: bytes
    vout: int
    address_index: int
    sats: int
    is_coinbase: int
    height: int
    is_final: int


def skip_final_deposits(book: WalletDb, tip: int) -> None:
    """Start an epoch: mark the final deposits as reported, and the others as due. Call this inside `writing`."""
    book.rows(f"REPLACE INTO reported_deposit {_CONFIRMED} AND height <= ?1", _final_height(tip))
    book.rows("REPLACE INTO unreported_tx SELECT txid FROM tx WHERE height > ?", _final_height(tip))


def has_deposit_changes(book: WalletDb, tip: int) -> bool:
    """Return True if `take_deposit_changes` has anything to do."""
    return bool(book.rows(f"{_DUE} LIMIT 1", _final_height(tip)))


def take_deposit_changes(ledger: Ledger, tip: int) -> list[Change]:
    """Return what changed, reversals first, and mark it as reported. Call this in the transaction that logs it."""
    book, news = ledger.book, list[tuple[EventType, _Deposit]]()
    for txid in {txid for (txid,) in book.rows(_DUE, _final_height(tip))}:
        before = _by_vout(book, "SELECT * FROM reported_deposit WHERE txid = ?", txid)
        now = _by_vout(book, f"{_CONFIRMED} AND txid = ?2", _final_height(tip), txid)
        for vout in before.keys() | now.keys():
            news += _compare(before.get(vout), now.get(vout))
        book.rows("DELETE FROM reported_deposit WHERE txid = ?", txid)
        book.rows(f"INSERT INTO reported_deposit {_CONFIRMED} AND txid = ?2", _final_height(tip), txid)
    book.rows("DELETE FROM unreported_tx")
    news.sort(key=lambda new: (new[0] is not EventType.DEPOSIT_REVERTED, new[1].height, new[1][:2]))
    return [Change(kind, deposit=_facts(ledger, kind, deposit, tip)) for kind, deposit in news]


def _final_height(tip: int) -> int:
    return tip - FINAL_DEPTH + 1


def _by_vout(book: WalletDb, query: str, *values: object) -> dict[int, _Deposit]:
    return {row[1]: _Deposit(*row) for row in book.rows(query, *values)}


def _compare(before: _Deposit | None, now: _Deposit | None) -> list[tuple[EventType, _Deposit]]:
    """Return the events that lead from one state of a deposit to another. None means that no block has it."""
    if before is not None and now is not None and before.is_final and now.is_final:
        return []  # a rescan may correct a height that a pruned backend could only estimate
    has_stayed = before is not None and now is not None and before.height == now.height
    news = []
    if before is not None and not has_stayed:
        news.append((EventType.DEPOSIT_REVERTED, before))
    if now is not None and not has_stayed:
        news.append((EventType.DEPOSIT_CONFIRMED, now))
    if now is not None and now.is_final:
        news.append((EventType.DEPOSIT_FINAL, now))
    return news


def _facts(ledger: Ledger, kind: EventType, deposit: _Deposit, tip: int) -> EventDeposit:
    address = ledger.book.wallet.address(WalletPath(RECEIVE, deposit.address_index))
    return EventDeposit(
        txid=deposit.txid[::-1].hex(),
        vout=deposit.vout,
        address=address,
        address_index=deposit.address_index,
        key=key_of_address(ledger.book, deposit.address_index) or None,
        label=ledger.labels.get("addr", address),
        sats=deposit.sats,
        height=deposit.height,
        confirmations=0 if kind is EventType.DEPOSIT_REVERTED else max(1, tip - deposit.height + 1),
        coinbase=bool(deposit.is_coinbase),
    )
