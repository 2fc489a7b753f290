"""Reads a whole export at once, as a reference for what the dashboard builds from pages."""

import csv
import io
import re
from datetime import datetime

from msgspec.structs import replace

from assent._client.books.rows import Row, RowKind
from assent.ui.entries import entry_of

_APOSTROPHES = re.compile(r"(?:^|(?<=[;\t\r\n]))'")
_TEXTS = ("id", "txid", "status", "name", "address", "note")


def entries_of(books):
    """Parse a whole export into entries, newest first."""
    entries = [_entry(cells) for cells in csv.DictReader(io.StringIO(books.lstrip("\ufeff"), newline=""))]
    # Blocks are not in the order of their times, and each balance follows from the row before it.
    latest_s, keys = 0, []
    for entry in entries:
        latest_s = latest_s if entry.unpaid_sats is not None else max(latest_s, entry.at_s)
        keys.append(latest_s if entry.unpaid_sats is None else entry.at_s)
    return [entries[at] for at in sorted(range(len(entries)), key=lambda at: (keys[at], at), reverse=True)]


def _entry(cells):
    def number(column):
        return int(cells[column]) if cells.get(column) else None

    approvers = _APOSTROPHES.sub("", cells["approvers"])
    row = Row(
        kind=RowKind(cells["kind"]),
        time_s=int(datetime.fromisoformat(cells["time"]).timestamp()) if cells["time"] else None,
        approvers=tuple(approvers.split(", ")) if approvers else (),
        fee_sats=number("fee"),
        payee_status=cells.get("payee_status") or None,
        known_name=_APOSTROPHES.sub("", cells.get("known_name") or ""),
        **{name: number(name) for name in ("sats", "unpaid_sats", "channel_msat", "channel_fee_msat")},
        **{name: _APOSTROPHES.sub("", cells[name]) for name in _TEXTS},
    )
    return replace(entry_of(row), balance_sats=number("balance"))
