"""Lay out amounts and tables for a terminal."""

from __future__ import annotations

from collections.abc import Sequence

from assent.cli.terminal import btc_and_sat

__all__ = ["amount_column", "table"]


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
