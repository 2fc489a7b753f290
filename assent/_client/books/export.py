"""Exports a wallet's books as CSV: a row for each output, with a running balance that adds up to its coins."""

from __future__ import annotations

import time
from calendar import timegm
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from datetime import date
from pathlib import Path

from msgspec import Struct

from assent._client.books.cells import csv_line, escape
from assent._client.books.journal import Period, journal
from assent._client.books.rows import Row
from assent._client.books.signers import index_signers
from assent._client.payees.knowing import KnownNames
from assent._client.payment_state.events.event_log import EventLog
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ChainError, StateError, UsageError
from cluster.io.presence import exists, is_file, is_symlink
from cluster.io.storage.files import write_private
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = [
    "COLUMNS",
    "Exported",
    "Period",
    "check_target",
    "csv_lines",
    "csv_of",
    "period_of",
    "require_complete",
    "write_csv",
]

COLUMNS = (
    *("time", "id", "key", "txid", "status", "name", "address", "sats", "fee", "note", "origin", "approvers"),
    *("balance", "kind", "confirmations", "unpaid_sats"),
)

_CHANNEL_COLUMNS = ("channel_msat", "channel_fee_msat", "preimage", "channel_balance_msat", "channel")
"""The further columns of a channel wallet."""

_PAYEE_COLUMNS = ("payee_status", "known_name")
"""The last columns, so that all others keep their places."""

_BYTE_ORDER_MARK = "\ufeff"
"""Without it, Excel reads the file in the computer's legacy encoding."""

_DAY_S = 86_400
_ALWAYS = Period()


class Exported(Struct, frozen=True):
    """A written file. `rows` does not count the header."""

    file: str
    rows: int


def period_of(first: date | None, last: date | None) -> Period:
    """Return the period from the start of one day to the end of another, in UTC. Raise UsageError if it is empty."""
    if first is not None and last is not None and last < first:
        raise UsageError(f"the period ends on {last}, before it starts on {first}", code="invalid-period")
    return Period(
        None if first is None else timegm(first.timetuple()),
        None if last is None else timegm(last.timetuple()) + _DAY_S,
    )


def csv_lines(wallet: SyncedWallet, period: Period = _ALWAYS, *, with_unpaid: bool = False) -> Generator[str]:
    """Return the header and the rows as of the last sync, each with its line ending. Encode them as UTF-8.

    `with_unpaid` adds the payments that have moved no money. All rows come from one snapshot, which blocks no other
    connection. Do not use `wallet` for anything else until the generator has ended or is closed.

    Raises:
        ChainError: `never-synced` or `scan-unfinished`, before any line.
    """
    log = EventLog(wallet.book)
    require_complete(wallet, log)
    return _lines(wallet, log, period, with_unpaid=with_unpaid)


def check_target(path: Path, *, replace: bool) -> None:
    """Raise StateError if `path` exists, unless it is a regular file and may be replaced."""
    if is_symlink(path) or (exists(path) and not is_file(path)):
        raise StateError(f"{path}: not a regular file; choose another path", code="not-a-file")
    if exists(path) and not replace:
        raise StateError(
            f"{path}: already exists and was not overwritten; move it or choose another path",
            code="file-exists",
        )


def write_csv(lines: Generator[str], path: Path, *, replace: bool) -> Exported:
    """Write the lines of `csv_lines` to a private file, whole or not at all. Raise StateError on failure."""
    count = 0

    def encoded() -> Iterator[bytes]:
        nonlocal count
        for line in lines:
            count += 1
            yield line.encode()

    with closing(lines):
        check_target(path, replace=replace)
        write_private(path, encoded(), replace=replace)
    return Exported(str(path), count - 1)


def _lines(wallet: SyncedWallet, log: EventLog, period: Period, *, with_unpaid: bool) -> Generator[str]:
    index_signers(wallet.ledger)
    payees = KnownNames(wallet)
    with wallet.book.reading():
        require_complete(wallet, log)
        has_channels = is_channel_wallet(wallet.known.wallet.charter)
        rows = journal(wallet, period, payees, with_unpaid=with_unpaid)
        yield from csv_of(rows, wallet.book.height, has_channels=has_channels)


def csv_of(rows: Iterable[Row], tip: int, *, has_channels: bool) -> Iterator[str]:
    """Yield the header and a line for each row, with the balances after it. The chain ends at height `tip`."""
    columns = COLUMNS + (_CHANNEL_COLUMNS if has_channels else ())
    yield _BYTE_ORDER_MARK + csv_line(columns + _PAYEE_COLUMNS)
    balance_sats = channels_msat = 0
    for row in rows:
        balance_sats += row.change_sats
        channels_msat += row.channel_change_msat
        cells = _cells(row, tip, balance_sats, channels_msat)[: len(columns)]
        yield csv_line((*cells, row.payee_status or "", escape(row.known_name)))


def require_complete(wallet: SyncedWallet, log: EventLog) -> None:
    """Raise ChainError unless the books have all that the event log leaves out, so that a reader can catch up."""
    reported = log.epoch.height
    if wallet.ledger.synced_s is None or (wallet.ledger.party is not None and reported is None):
        raise ChainError(
            "the books are unknown until the wallet has been synced; check the chain backend with `assent chain`",
            code="never-synced",
        )
    if wallet.book.height < (known := max(wallet.book.scans.state.reached, reported or 0)):
        raise ChainError(
            f"the books are incomplete: the scan is at block {wallet.book.height} of {known}; try again when the "
            "rescan has finished, or the chain backend has caught up",
            code="scan-unfinished",
        )


def _cells(row: Row, tip: int, balance_sats: int, channels_msat: int) -> tuple[str, ...]:
    return (
        "" if row.time_s is None else time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(row.time_s)),
        escape(row.id),
        escape(row.key),
        escape(row.txid),
        row.status,
        escape(row.name),
        row.address,
        str(row.sats),
        _number(row.fee_sats),
        escape(row.note),
        escape(row.origin),
        escape(", ".join(row.approvers)),
        str(balance_sats),
        row.kind,
        _number(row.confirmations(tip)),
        _number(row.unpaid_sats),
        _number(row.channel_msat),
        _number(row.channel_fee_msat),
        row.preimage,
        str(channels_msat),
        escape(row.channel),
    )


def _number(value: int | None) -> str:
    return "" if value is None else str(value)
