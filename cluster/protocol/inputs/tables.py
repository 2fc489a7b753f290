"""Read a list of payees as spreadsheets and wallets export it: CSV with an address in each row.

The delimiter is a comma, semicolon, tab or bar, and only `"` quotes. A header, a `sep=` line, title rows above
the header, blank rows and `#` comments are optional.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, islice
from typing import NamedTuple

from cluster.protocol.inputs.destinations import unspaced_address
from cluster.protocol.inputs.text import TextError, lines_of

__all__ = ["Row", "Table", "read_table", "words_of"]

_DELIMITERS = ",;\t|"
_MAX_TITLE_ROWS = 50
_JSON = re.compile(rb'\s*+\[?\s*+\{\s*+"')
_SEPARATOR_LINE = re.compile(r'"?sep=(.)"?[,;\t ]*', re.IGNORECASE)
_COMMENT = re.compile(r"\s*#(?![0-9]+ *[,;\t|])")
"""Matches a comment line. A first cell such as `#101` is the row's number instead."""
_ADDRESS_TEXT = (
    r"bitcoin:\S|(?:node|offer):[0-9a-f]{8}|(?:bc|tb|bcrt|lno)1[0-9a-z]{8}|[123mn][0-9a-z]{25,34}\b"
)
_ADDRESS = re.compile(rf"\b(?:{_ADDRESS_TEXT})", re.IGNORECASE)
_ADDRESS_CELL = re.compile(rf"(?={_ADDRESS_TEXT})(?:[\w:]+|bitcoin:.*)(?:\s*#.*)?", re.IGNORECASE)
_ADDRESS_HEADER = re.compile(
    r"((bitcoin|btc|wallet|payee|payment|payout|receiving|recipient|destination|to) ?)*"
    r"(address|addr|adresse)( btc| bitcoin)?"
)
_TOTAL = re.compile(r"(grand |sub ?)?totals?( .*)?|sum|summe|gesamt")
_WRAPPED = re.compile(r"'(.*)'|=\"(.*)\"", re.DOTALL)
_PADDING = " \t\r\n\x1a\u00a0\u2007\u200b\u200e\u200f\u202a\u202c\u202f\u2060\u3000\ufeff"


class Row(NamedTuple):
    """One row of a table, with the number of its first line. `is_comment` means that the line starts with `#`."""

    line: int
    cells: tuple[str, ...]
    is_comment: bool

    def cell(self, column: int | None) -> str:
        """Return the text in `column`, or "" if the row is shorter or `column` is None."""
        return self.cells[column] if column is not None and column < len(self.cells) else ""

    @property
    def has_address(self) -> bool:
        """True if any cell contains something like an address, valid or not."""
        return any(map(_ADDRESS.search, self.cells))

    @property
    def is_total(self) -> bool:
        """True if the row has no address and calls itself a total."""
        return not self.has_address and any(_TOTAL.fullmatch(words_of(cell)) for cell in self.cells)


@dataclass(frozen=True, slots=True)
class Table:
    """A list of payees. `titles` are the rows above the header."""

    data: bytes
    header: Row | None
    address_column: int
    delimiter: str
    titles: tuple[Row, ...] = ()

    def rows(self) -> Iterator[Row]:
        """Yield the non-blank rows below the header, parsing them anew. Raise TextError at a malformed one."""
        rows, header = _rows(_lines(self.data), self.delimiter), self.header
        if header is None:
            return rows
        return (row for row in rows if row.line > header.line and row.cells != header.cells)

    def count_lines_below(self, row: Row) -> int:
        """Return how many lines below `row` are not blank. This is much faster than parsing them."""
        blank = _PADDING + self.delimiter
        return sum(1 for line in islice(lines_of(self.data), row.line, None) if line.strip(blank))

    def address(self, row: Row) -> str:
        """Return a row's address cell. Without a header, a `#` comment may follow the address."""
        cell = row.cell(self.address_column)
        comment = cell.find("#", cell.rfind("&") + 1)  # a `#` before a link's further parameters is none
        return cell if self.header or comment < 0 else cell[:comment].strip()


def words_of(cell: str) -> str:
    """Return the words of a cell in lower case and without punctuation: `Amount (BTC)` gives `amount btc`."""
    return " ".join(re.findall(r"[^\W_]+|[$€£¥₿%]", re.sub(r"(?<=[a-z]{2})(?=[A-Z])", " ", cell).lower()))


def read_table(data: bytes) -> Table:
    """Find the delimiter, the header and the address column of a CSV file. Raise TextError if that fails."""
    if data.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
        raise TextError("this is a spreadsheet's own format; save it as CSV")
    if _JSON.match(data):
        raise TextError("this is JSON; save it as CSV")
    declared = _SEPARATOR_LINE.fullmatch(next(lines_of(data), "").rstrip("\r\n"))
    delimiter = declared[1] if declared else max(_DELIMITERS, key=lambda each: _fit(data, each))
    data = _without_blank_end(data, delimiter)
    top = list(islice(_rows(_lines(data), delimiter), _MAX_TITLE_ROWS))
    header = next(filter(_is_header, top), None)
    if header is None:
        return Table(data, None, _unnamed_address_column(top), delimiter)
    index = top.index(header)
    for title in top[:index]:
        if title.has_address and not title.is_comment:
            raise TextError(f"line {title.line}: an address is above the header; move or remove it")
    column = _named_address_column(header, top[index + 1 :])
    return Table(data, header, column, delimiter, tuple(top[:index]))


def _without_blank_end(data: bytes, delimiter: str) -> bytes:
    """Cut off the blank rows, up to a million, with which a spreadsheet can end its export."""
    end = data.find(b"\n", len(data.rstrip(f"\r\n{delimiter}".encode())))
    return data if end < 0 else data[: end + 1]


def _lines(data: bytes) -> Iterator[str]:
    """Return the lines of a table, with an empty one in place of a `sep=` line."""
    lines = lines_of(data)
    first = next(lines, "")
    return chain(["" if _SEPARATOR_LINE.fullmatch(first.rstrip("\r\n")) else first], lines)


def _fit(data: bytes, delimiter: str) -> tuple[bool, int]:
    """Rate a delimiter: by whether it gives a header, then by the cells of the header or the first payee."""
    with suppress(TextError):
        for row in islice(_rows(lines_of(data), delimiter), _MAX_TITLE_ROWS):
            if _is_header(row) or _address_columns(row):
                return _is_header(row), len(row.cells)
    return False, 0


def _is_header(row: Row) -> bool:
    is_named = any(_ADDRESS_HEADER.fullmatch(words_of(cell)) for cell in row.cells)
    return is_named and (not row.is_comment or row.cells[0] == "#") and not row.has_address


def _address_columns(row: Row) -> list[int]:
    cells = [] if row.is_comment else list(enumerate(row.cells))
    plain = [at for at, cell in cells if _ADDRESS_CELL.fullmatch(cell)]
    return plain or [at for at, cell in cells if unspaced_address(cell)]


def _named_address_column(header: Row, top: list[Row]) -> int:
    names = [words_of(cell) for cell in header.cells]
    named = [at for at, name in enumerate(names) if _ADDRESS_HEADER.fullmatch(name)]
    columns = [at for at in named if names[at] == "address"] or named
    # A postal address may stand beside the column that names bitcoin.
    filled = [at for at in named if any(_has_address_at(row, at) for row in top)]
    if len(filled) == 1 and re.search("bitcoin|btc", names[filled[0]]):
        return filled[0]
    if len(columns) > 1:
        raise TextError(f"line {header.line}: {len(columns)} columns are named address; rename all but one")
    return columns[0]


def _has_address_at(row: Row, column: int) -> bool:
    cell = row.cell(column)
    return not row.is_comment and bool(_ADDRESS.search(cell) or unspaced_address(cell))


def _unnamed_address_column(top: list[Row]) -> int:
    for row in top:
        columns = _address_columns(row)
        if len(columns) > 1:
            raise TextError(f"line {row.line}: has {len(columns)} addresses; write one payee per line")
        if columns:
            return columns[0]
    return 0


def _rows(lines: Iterable[str], delimiter: str) -> Iterator[Row]:
    numbered, blank = enumerate(lines, 1), _PADDING + delimiter
    for number, line in numbered:
        if not line.strip(blank):
            continue
        is_comment = "#" in line and _COMMENT.match(line) is not None
        if is_comment or '"' not in line:
            cells = line.split(delimiter)
        else:
            cells = _quoted_cells(number, chain([line], (text for _, text in numbered)), delimiter)
        cleaned = tuple(map(_clean, cells))
        if any(cleaned):
            yield Row(number, cleaned, is_comment)


def _quoted_cells(number: int, lines: Iterator[str], delimiter: str) -> list[str]:
    """Parse the row that starts at line `number`, taking further lines while a quote is open."""
    padding = re.compile(rf'(?<=") +(?={re.escape(delimiter)}|\r?$)')
    unpadded = (padding.sub("", line) for line in lines)
    try:
        cells = next(csv.reader(unpadded, delimiter=delimiter, skipinitialspace=True, strict=True))
    except TextError:
        raise
    except (csv.Error, ValueError):
        raise TextError(f"line {number}: a quote is not closed, or text follows it in its cell") from None
    # Two stray quotes make one cell of all the rows between them.
    for cell in cells:
        if re.search("[\r\n]", cell) and delimiter in cell and _ADDRESS.search(cell):
            raise TextError(f"line {number}: a quote is not closed on this line, and hides an address")
    return cells


def _clean(cell: str) -> str:
    """Strip padding, invisible characters, and the `'...'` or `="..."` that marks a cell as text."""
    cell = cell.strip(_PADDING)
    wrapped = _WRAPPED.fullmatch(cell) if cell.endswith(("'", '"')) else None
    return cell if wrapped is None else wrapped[1] or wrapped[2] or ""
