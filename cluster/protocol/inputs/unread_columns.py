"""Name the columns of a table that hold something and are not read."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from cluster.protocol.inputs.tables import Row, Table
from cluster.protocol.inputs.text import MAX_WARNINGS
from policy.profile.wording import shown

__all__ = ["unread_columns"]


def unread_columns(table: Table, rows: Iterable[tuple[Row, Collection[int]]]) -> str:
    """Return a sentence that names the unread columns, or "". Each payee's row comes with the columns that are read.

    A column that only counts the rows from 1 says nothing.
    """
    examples: dict[int, str] = {}
    for number, (row, read) in enumerate(rows, 1):
        for at, cell in enumerate(row.cells):
            if cell and at not in read and cell.strip("#.") != str(number):
                examples.setdefault(at, cell)
    names = [_name(table, at, examples[at]) for at in sorted(examples)[:MAX_WARNINGS]]
    if not names:
        return ""
    more = f" and {len(examples) - len(names):,} more" if len(examples) > len(names) else ""
    subject = f"columns {', '.join(names)}{more} are" if names[1:] else f"column {names[0]} is"
    return f"the {subject} not read"


def _name(table: Table, column: int, example: str) -> str:
    title = "" if table.header is None else table.header.cell(column)
    return f"`{shown(title, 40)}`" if title else f"{column + 1} (with `{shown(example, 40)}`)"
