"""Warn of the valid addresses in a table that are not read as payees, as after a lost line end or a `#`."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from itertools import chain

from cluster.protocol.inputs.destinations import unspaced_address
from cluster.protocol.inputs.tables import Row, Table
from cluster.protocol.inputs.text import Kept
from policy.profile.wording import shown
from taproot import Network, read_payee

__all__ = ["unread_warnings"]

_CANDIDATE = re.compile(
    r"(?:bc|tb|bcrt|lno)1[0-9a-z]{11,}|(?:node|offer):[0-9a-f]{64,66}|\b[123mn][0-9a-z]{25,34}\b",
    re.IGNORECASE | re.ASCII,
)


def unread_warnings(name: str, table: Table, payee_lines: Collection[int], network: Network) -> list[str]:
    """Return a warning for each line of the file `name` that has a valid address besides its payee, if any."""
    kept = Kept[str]()
    for warning in _warnings(name, table, payee_lines, network):
        kept.add(warning)
    return kept.summed_up(f"{name}: addresses are left out on further lines too")


def _warnings(name: str, table: Table, payee_lines: Collection[int], network: Network) -> Iterator[str]:
    for row in chain(table.titles, table.rows()):
        payee = table.address(row) if row.line in payee_lines else ""
        if not (unread := _unread(row, payee, network)):
            continue
        more = f" and {len(unread) - 1:,} more" if len(unread) > 1 else ""
        if row.is_comment:
            why = "the line is a comment; if it is a payee, remove the #"
        elif payee:
            why = "a row has one payee; if it is another, give it a row of its own"
        else:
            why = "the line is read as a title or a total; if it is a payee, reword or move it"
        yield f"{name}, line {row.line} leaves out {shown(unread[0], 100)}{more}: {why}"


def _unread(row: Row, payee: str, network: Network) -> list[str]:
    candidates = [text for cell in row.cells if cell != payee for text in _candidates(cell)]
    own = {text.lower() for text in _candidates(payee)} if candidates else set()
    return [text for text in candidates if text.lower() not in own and _is_valid(text, network)]


def _candidates(cell: str) -> list[str]:
    whole = "" if cell.isalnum() else unspaced_address(cell.lstrip("#"))
    return [whole] if whole else _CANDIDATE.findall(cell)


def _is_valid(text: str, network: Network) -> bool:
    try:
        read_payee(text, network)
    except ValueError:
        return False
    return True
