"""Formats the comparison of two policies."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.admin.control.pending import Difference
from cluster.errors import one_line

__all__ = ["difference_lines"]


def difference_lines(
    direction: str, changes: Sequence[Difference], old: str = "the active policy"
) -> list[str]:
    """Format the comparison of two policies as a summary line, followed by one line for each difference."""
    summaries = {"same": "the same", "both": "looser and tighter", "first": "there is none yet"}
    rows = [f"compared with {old}: {summaries.get(direction, direction)}"]
    for change in changes:
        position = f" (line {change.line})" if change.line else ""
        rows.append(f"  {change.direction}: {one_line(change.text)}{position}")
    return rows
