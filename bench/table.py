"""The result table of a benchmark part, and its text rendering."""

from __future__ import annotations

from dataclasses import asdict, dataclass

Cell = str | int | float | None


@dataclass(frozen=True, slots=True)
class Table:
    """A table of results, with notes that explain how to read it. `has_failed` makes the whole run fail."""

    name: str
    title: str
    columns: tuple[str, ...]
    rows: tuple[tuple[Cell, ...], ...]
    notes: tuple[str, ...] = ()
    has_failed: bool = False

    def as_json(self) -> dict[str, object]:
        """Return the table as JSON data, with one object per row keyed by column."""
        data = asdict(self)
        data["rows"] = [dict(zip(self.columns, row, strict=True)) for row in self.rows]
        return data


def shown(cell: Cell) -> str:
    """Format a cell with about three significant digits, or as a dash if it was not measured."""
    if cell is None:
        return "-"
    if isinstance(cell, float):
        return f"{cell:.2f}" if abs(cell) < 10 else f"{cell:.1f}" if abs(cell) < 100 else f"{cell:.0f}"
    return str(cell)


def render(table: Table) -> str:
    """Return the table as text, with the first column left-aligned and the others right-aligned."""
    grid = [table.columns, *(tuple(shown(cell) for cell in row) for row in table.rows)]
    widths = [max(len(row[i]) for row in grid) for i in range(len(table.columns))]
    lines = [table.title, ""]
    for row in grid:
        cells = [row[0].ljust(widths[0])] + [
            cell.rjust(width) for cell, width in zip(row[1:], widths[1:], strict=True)
        ]
        lines.append("  ".join(cells).rstrip())
    lines.insert(3, "  ".join("-" * width for width in widths))
    lines += [f"  {note}" for note in table.notes]
    return "\n".join(lines)
