"""Read the payees and amounts of a batch from a CSV file."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

from assent._client.parsing.batch_columns import BITCOIN_NAME, OTHER_CURRENCY, Columns, split_unit
from assent._client.parsing.entries import MAX_PAYEES, Entry, too_many_payees
from assent._client.parsing.link_texts import payee_warnings
from assent._client.parsing.named_payees import payee_or_wallet
from cluster.errors import StateError, UsageError
from cluster.io.settings.user_files import read_user_file
from cluster.protocol.inputs.amounts import agreed_sats, amount_sats, is_amount, is_number, unit_of
from cluster.protocol.inputs.destinations import unspaced_address
from cluster.protocol.inputs.sources import linked_source
from cluster.protocol.inputs.tables import Row, Table, read_table, words_of
from cluster.protocol.inputs.text import MAX_WARNINGS, Kept, TextError
from cluster.protocol.inputs.unread_addresses import unread_warnings
from cluster.protocol.inputs.unread_columns import unread_columns
from policy.profile.wording import sats, shown
from taproot import Network

_MAX_BYTES = 16 * 1024 * 1024
_SPLIT_NUMBER = re.compile(r"[0-9]+(\.[0-9]{3})*,[0-9][0-9.]* ?[A-Za-z]*")
_SUM = re.compile(
    r"[^\w#]*(?:(?:[A-Z]{3}|[a-z]{3}|[^\W\d]{1,2})\W*)?[0-9][0-9.,'’\s]*+\W*+(?:[A-Z]{2} )?[^\W\d]{0,8}\W*"
)
"""Matches a number with any sign or name of a currency, such as `100`, `R$ 5,00`, `Rs. 900` or `80 US dollars`."""
_ROW_NUMBER = re.compile("#[0-9]+")
_THOUSANDS = re.compile(r"[0-9]{1,3},[0-9]{3}(?![0-9])")


def read_batch(path: Path, network: Network) -> tuple[list[Entry], list[str]]:
    """Return the entries of a CSV file, and warnings. Raise UsageError for the first invalid or ambiguous row."""
    try:
        data = read_user_file(path, max_bytes=_MAX_BYTES)
    except StateError as error:
        if error.code != "file-not-utf-8":
            raise
        raise UsageError(str(error), code="invalid-batch") from None
    return parse_batch(data, str(path), network)


def parse_batch(data: bytes, path: str, network: Network) -> tuple[list[Entry], list[str]]:
    """Act as `read_batch` on a file's content. `path` names the file in messages."""
    try:
        return _read_entries(read_table(data), path, network)
    except TextError as error:
        raise UsageError(f"{path}: {error}", code="invalid-batch") from None


def _read_entries(table: Table, path: str, network: Network) -> tuple[list[Entry], list[str]]:
    payees = _payee_rows(table)
    reader, rows = _BatchReader(path, table, network), table.rows()
    for row in rows:
        try:
            reader.read(row)
        except UsageError as error:
            bad = (str(later.line) for later in rows if reader.is_bad(later))
            if lines := list(islice(bad, MAX_WARNINGS)):
                error.args = (f"{error}; {_further(lines)}",)
            raise
    if not reader.entries:
        raise UsageError(
            f"{path}: has no payees; write the columns address and amount, and one row for each payee",
            code="invalid-batch",
        )
    return reader.entries, [
        *unread_warnings(path, table, {entry.line for entry in reader.entries}, network),
        *reader.warnings(),
        *_number_sign_warnings(path, payees),
    ]


def _further(lines: list[str]) -> str:
    if len(lines) == 1:
        return f"1 further row is bad, on line {lines[0]}"
    count = f"at least {MAX_WARNINGS}" if len(lines) == MAX_WARNINGS else len(lines)
    return f"{count} further rows are bad, on lines {', '.join(lines[:5])}{' and more' if lines[5:] else ''}"


def _number_sign_warnings(path: str, payees: list[Row]) -> list[str]:
    """Warn of rows that start like `#101`, unless all do, because they may have been commented out."""
    marked, kept = [row for row in payees if _ROW_NUMBER.fullmatch(row.cells[0])], Kept[str]()
    for row in marked if len(marked) < len(payees) else []:
        number = shown(row.cells[0])
        kept.add(f"{path}, line {row.line} is paid: `{number}` is read as its number, not as a comment")
    return kept.summed_up(f"{path}: further rows that start with # are paid too")


def _has_only_units(row: Row) -> bool:
    cells = [cell.strip("()[] ") for cell in row.cells]
    has_unit = any(unit_of(words_of(cell)) or OTHER_CURRENCY.fullmatch(cell) for cell in cells)
    return has_unit and not any(map(_SUM.fullmatch, cells))


def _payee_rows(table: Table) -> list[Row]:
    """Return the rows with an address, or refuse a table with too many before any address is decoded."""
    rows = list(islice((row for row in table.rows() if row.has_address), MAX_PAYEES + 1))
    if len(rows) > MAX_PAYEES:
        unread = table.count_lines_below(rows[-1])
        raise too_many_payees(f"{'about ' if unread else ''}{len(rows) + unread:,}")
    return rows


@dataclass(slots=True)
class _BatchReader:
    """Turns the rows of a table into entries, in order, and checks each against the rows above it."""

    path: str
    table: Table
    network: Network
    entries: list[Entry] = field(default_factory=list)
    _remarks: Kept[str] = field(default_factory=Kept)
    _left_out: Kept[str] = field(default_factory=Kept)
    _lost_texts: Kept[str] = field(default_factory=Kept)
    _read_columns: list[tuple[Row, set[int]]] = field(default_factory=list)
    _lines: dict[tuple[str, ...], int] = field(default_factory=dict)
    _subtotal_from: int = 0
    _named_columns: Columns | None = None
    _has_foreign_amounts: bool = False
    _blamed: Row | None = None

    def __post_init__(self) -> None:
        if self.table.header is not None:
            self._named_columns = Columns.of_header(self.table.header)

    def read(self, row: Row) -> None:
        columns = self._named_columns or Columns.of_row(row, self.table.address_column)
        amount_cells = [row.cell(at) for at in columns.amounts if row.cell(at)]
        if row.is_comment and not row.has_address:
            return
        if row.is_total or (len(self.entries) > 1 and amount_cells == list(filter(None, row.cells))):
            self._check_total(row, columns.only_bitcoin() if self._has_foreign_amounts else columns)
        elif self.table.address(row) or amount_cells or row.has_address:
            self._check_not_commented_out(row)
            self.entries.append(self._entry(row, self._payable_columns(row, columns)))
            self._check_not_repeated(row)
            self._note_unread(row, columns)
        else:
            self._left_out.add(f"{self._where(row)} has no address and no amount, so it is left out")

    def warnings(self) -> list[str]:
        """Return the warnings of all rows so far."""
        return [
            *self._unread_columns(),
            *self._remarks.summed_up(f"{self.path}: further rows are read as totals too"),
            *self._left_out.summed_up(f"{self.path}: further rows without an address are left out too"),
            *self._lost_texts.summed_up(f"{self.path}: further texts of payees are not stored either"),
        ]

    def _unread_columns(self) -> Iterator[str]:
        header, columns = self.table.header, self._named_columns
        if not (unread := unread_columns(self.table, self._read_columns)):
            return
        if header is None or columns is None:
            yield f"{self.path}: {unread}"
        elif columns.name is None:
            yield f"{self._where(header)}: {unread}; if the payees' names are there, call that column `name`"
        else:
            yield f"{self._where(header)}: {unread}"

    def _note_unread(self, row: Row, columns: Columns) -> None:
        read = {self.table.address_column, *columns.amounts, *columns.units, *columns.in_bitcoin}
        self._read_columns.append((row, read if columns.name is None else {*read, columns.name}))
        for warning in payee_warnings(self.table.address(row), row.cell(columns.name), "", self.network):
            self._lost_texts.add(f"{self._where(row)}: {warning}")

    def is_bad(self, row: Row) -> bool:
        """Read a row below a bad one. A total, or a fault of the header, is not its own fault."""
        self._blamed = row
        try:
            self.read(row)
        except UsageError as error:
            return self._blamed is row and error.code != "total-differs"
        return False

    def _where(self, row: Row) -> str:
        return f"{self.path}, line {row.line}"

    def _error(self, row: Row, problem: str) -> UsageError:
        self._blamed = row
        return UsageError(f"{self._where(row)}: {problem}", code="invalid-batch")

    def _payable_columns(self, row: Row, columns: Columns) -> Columns:
        """Return the columns such as `amount (BTC)` if the row's amount is in another currency, and warn once."""
        header, foreign = self.table.header, columns.foreign_amounts(row)
        if header is None:
            return columns
        if not foreign:
            self._check_no_rate(header, row, columns)
            return columns
        for at in foreign:
            self._check_not_split(row, at, "")
        if not self._has_foreign_amounts:
            paid = next(header.cell(at) for at in columns.in_bitcoin if row.cell(at))
            self._remarks.add(
                f"{self._where(row)}: `{shown(header.cell(foreign[0]), 40)}` is not in bitcoin, so such rows "
                f"are paid by the column `{shown(paid, 40)}`; the exchange rate is not checked"
            )
        self._has_foreign_amounts = True
        return columns.only_bitcoin()

    def _entry(self, row: Row, columns: Columns) -> Entry:
        where, header = self._where(row), self.table.header
        address = self.table.address(row)
        if header is None and not self.entries and not (row.has_address or unspaced_address(address)):
            raise self._error(row, "has no address; if it is the header, name the columns address and amount")
        if not (self.entries or row.has_address) and _has_only_units(row):
            raise self._error(
                row, "is a row of units; delete it, and put the unit in the header, as in `amount (BTC)`"
            )
        destination = payee_or_wallet(address, self.network, where)
        amount = agreed_sats(where, {"the link": destination.sats, **dict(self._amounts(row, columns))})
        if amount is None and header is not None and not columns.amounts:
            raise self._error(header, "no column is named amount, `amount (BTC)` or `amount (sat)`")
        return Entry(
            where,
            destination.script,
            amount,
            (destination.script and row.cell(columns.name)) or destination.label,
            destination.invoice,
            row.line,
            linked_source(address, self.network),
        )

    def _amounts(self, row: Row, columns: Columns) -> Iterator[tuple[str, int]]:
        for at, header_unit in columns.amounts.items():
            if not (cell := row.cell(at)):
                continue
            row_unit = columns.unit(row) if is_number(cell) else ""
            self._check_not_split(row, at, header_unit or row_unit)
            if row.has_address:
                self._check_not_shifted(row, at, header_unit or row_unit)
                self._check_no_rival(row, at, columns)
            # With a unit in the row and in the header, the parser checks that they agree.
            text = f"{cell} {row_unit}".strip()
            yield (
                f"column {at + 1}",
                amount_sats(text, self._where(row), unit=header_unit, decimal_comma=True),
            )

    def _check_not_split(self, row: Row, at: int, unit: str) -> None:
        """Refuse an amount that may be half of an unquoted `150,000` or `0,0015`."""
        header = self.table.header
        has_extra_cells = header is None or any(row.cells[len(header.cells) :])
        for start in (at - 1, at) if has_extra_cells and at else (at,):
            joined = f"{OTHER_CURRENCY.sub('', row.cell(start)).lstrip()},{row.cell(start + 1)}"
            is_plausible = has_extra_cells or unit_of(unit) == "btc" or _THOUSANDS.match(joined)
            if self.table.delimiter == "," and is_plausible and _SPLIT_NUMBER.fullmatch(joined):
                raise self._error(
                    row,
                    f"`{shown(joined, 40)}` may be one amount or two cells; "
                    "write the amount with its unit and no comma, under a header",
                )

    def _check_not_shifted(self, row: Row, at: int, unit: str) -> None:
        """Refuse a row in which a cell too many or too few may have moved another number under the amount's header."""
        if self.table.header is None or at <= self.table.address_column + 1:
            return  # the address would have moved too
        count, expected = len(row.cells), len(self.table.header.cells)
        shifted = at + count - expected
        nearby = row.cells[max(min(at, shifted), self.table.address_column + 1) : max(at, shifted) + 1]
        if sum(is_amount(cell) or (bool(unit) and is_number(cell)) for cell in nearby) > 1:
            raise self._error(
                row,
                f"has {count} cells under {expected} headers, so `{shown(row.cell(at), 40)}` may belong to "
                "another column; give it one cell for each header, and quote any cell with a comma",
            )

    def _check_no_rival(self, row: Row, at: int, columns: Columns) -> None:
        """Refuse a number that no header calls the amount, if the row has another: it may be a rate or a fee."""
        rival = next(filter(_SUM.fullmatch, map(row.cell, columns.rivals)), None)
        if rival is not None:
            raise self._unclear_amount(row, at, rival)

    def _check_no_rate(self, header: Row, row: Row, columns: Columns) -> None:
        """Say how to rename a column such as `sats`, beside an amount in another currency."""
        cells = [row.cell(at) for at in columns.amounts if row.cell(at) and not columns.amounts[at]]
        if not cells or any(BITCOIN_NAME.search(text) for text in (*cells, columns.unit(row))):
            return
        for at, name in enumerate(header.cells):
            rest, unit = split_unit(words_of(name).replace("bitcoin", "btc"))
            if unit and rest in {"", "value"} and row.cell(at):
                is_bare = is_number(cells[0]) and not columns.unit(row)
                also = ", and give the other column its currency, as in `amount (EUR)`" if is_bare else ""
                raise self._unclear_amount(row, at, cells[0], also)

    def _unclear_amount(self, row: Row, at: int, rival: str, also: str = "") -> UsageError:
        doubt = f"`{shown(row.cell(at), 40)}` beside `{shown(rival, 40)}` may be an exchange rate or a fee"
        if (header := self.table.header) is None:
            return self._error(row, f"{doubt}; add a header that names the columns address and amount")
        return self._error(
            header,
            f"on line {row.line}, {doubt}; if the column `{shown(header.cell(at), 40)}` has the amounts to pay, "
            f"rename it `amount (BTC)` or `amount (sat)`{also}",
        )

    def _check_total(self, row: Row, columns: Columns) -> None:
        """Check that a total is the sum of all rows above it, or of those since the previous total."""
        total = agreed_sats(self._where(row), dict(self._amounts(row, columns)))
        amounts = [entry.sats or 0 for entry in self.entries]
        if total not in {None, sum(amounts), sum(amounts[self._subtotal_from :])}:
            raise UsageError(
                f"{self._where(row)}: the total is {sats(total or 0)}, but the rows above add up to "
                f"{sats(sum(amounts))}; correct it, or add its address if it is a payee",
                code="total-differs",
            )
        if not row.is_total:
            self._remarks.add(f"{self._where(row)} has only an amount, so it is read as the total")
        self._subtotal_from = len(amounts)

    def _check_not_commented_out(self, row: Row) -> None:
        if row.cells[0].startswith("#") and not _ROW_NUMBER.fullmatch(row.cells[0]):
            raise UsageError(
                f"{self._where(row)}: this payee is commented out; delete the row, or its # to pay it",
                code="commented-out-row",
            )

    def _check_not_repeated(self, row: Row) -> None:
        earlier = self._lines.setdefault(tuple(filter(None, row.cells)), row.line)
        if earlier != row.line:
            raise UsageError(
                f"{self._where(row)}: repeats line {earlier} exactly; delete one, or add the amounts up in one row",
                code="repeated-row",
            )
