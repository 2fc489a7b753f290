"""Lay out amounts and tables for a terminal."""

from __future__ import annotations

import shutil
import textwrap
from collections.abc import Sequence

from assent.cli.common.output import btc_and_sat

__all__ = ["amount_column", "fitted_table", "table"]

_INDENT = "  "


def amount_column(amounts_sats: Sequence[int], *, signed: bool = False) -> list[str]:
    """Format amounts as `0.05 BTC (5,000,000 sat)`, padded so that decimal points and units line up."""
    rows = []
    for amount in amounts_sats:
        btc, _, sat = btc_and_sat(abs(amount)).partition(" BTC ")
        whole, point, fraction = btc.partition(".")
        sign = "-" if amount < 0 else "+" if signed else ""
        rows.append((sign + whole, point + fraction, sat))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return [f"{whole:>{widths[0]}}{part:<{widths[1]}} BTC {sat:>{widths[2]}}" for whole, part, sat in rows]


def table(*columns: Sequence[str]) -> str:
    """Join columns of equal length into left-aligned lines."""
    widths = [max(map(len, column)) for column in columns]
    rows = zip(*columns, strict=True)
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)


def fitted_table(*columns: Sequence[str], id_column: int) -> str:
    """Lay out columns as a table that fits the terminal's width.

    `id_column` is the index of a column of long ids. If the table is too wide, each id gets a line of its own
    so that it can be copied whole, and the other cells follow, indented. The last column holds notes of any
    length.
    """
    width, wide = shutil.get_terminal_size().columns, table(*columns)
    if max(map(len, wide.split("\n"))) <= width:
        return wide
    *details, notes = (column for number, column in enumerate(columns) if number != id_column)
    lines = []
    for row_id, detail, note in zip(columns[id_column], table(*details).split("\n"), notes, strict=True):
        joined = f"{detail}  {note}".rstrip()
        lines.append(row_id)
        for text in [joined] if len(_INDENT + joined) <= width else [detail, note]:
            lines += textwrap.wrap(text, width, initial_indent=_INDENT, subsequent_indent=_INDENT)
    return "\n".join(lines)
