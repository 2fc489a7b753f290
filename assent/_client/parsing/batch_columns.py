"""Tell which columns of a batch hold the amounts, their units and the payees' names."""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from decimal import Decimal

from cluster.protocol.inputs.amounts import is_amount, unit_of
from cluster.protocol.inputs.tables import Row, words_of

_CLEAR_HEADERS = {"amount", "betrag", "montant"}
_AMOUNT_HEADERS = ({"amount"}, {"betrag", "montant"}, {"value"}, {""})
"""Names of an amount column without its unit, best first. `BTC value` and `sats` may also be exchange rates."""
_COUNTER_HEADERS = ("#", "no", "no.", "nr", "nr.", "id", "date")
_NAME_HEADERS = ("name", "payee", "recipient", "label", "full name", "employee", "beneficiary")
_UNIT_HEADERS = ("unit", "currency")
OTHER_CURRENCY = re.compile(r"[$€£¥]|(?<![A-Za-z])(?!BTC|SAT)[A-Z]{3}(?![A-Za-z])")
BITCOIN_NAME = re.compile("btc|xbt|bitcoin|₿|(?<![a-z])(m?sat|bits?)", re.IGNORECASE)
_DEBT = re.compile(r"[^0-9(−–-]*([0-9][0-9.,' ]*)[^0-9−–-]*")
"""Matches a number that is not negative, with any name of a currency."""


@dataclass(frozen=True, slots=True)
class Columns:
    """The columns of a batch besides the address. `amounts` maps each amount column to its header's unit.

    `in_bitcoin` does the same for the columns with a header such as `amount (BTC)`. Unless a header clearly names
    the amounts, `rivals` has the other columns that could hold them.
    """

    amounts: dict[int, str]
    name: int | None
    units: tuple[int, ...] = ()
    in_bitcoin: dict[int, str] = field(default_factory=dict)
    rivals: tuple[int, ...] = ()

    @classmethod
    def of_header(cls, header: Row) -> Columns:
        names = [words_of(cell) for cell in header.cells]
        parsed = {at: split_unit(name) for at, name in enumerate(names) if name}
        choices = (
            {at: unit for at, (rest, unit) in parsed.items() if rest in known} for known in _AMOUNT_HEADERS
        )
        amounts: dict[int, str] = next(filter(None, choices), {})
        spelled = enumerate(split_unit(name.replace("bitcoin", "btc")) for name in names)
        is_clear = all(parsed[at][0] in _CLEAR_HEADERS for at in amounts)
        others = (at for at, cell in enumerate(header.cells) if cell.lower() not in _COUNTER_HEADERS)
        return cls(
            amounts,
            next((names.index(name) for name in _NAME_HEADERS if name in names), None),
            tuple(at for known in _UNIT_HEADERS for at, name in enumerate(names) if name == known),
            {at: unit for at, (rest, unit) in spelled if unit and rest in _CLEAR_HEADERS},
            () if is_clear else tuple(at for at in others if at not in amounts),
        )

    def unit(self, row: Row) -> str:
        """Return the unit that a row names. Another currency in any of these columns outranks bitcoin."""
        named = [row.cell(at) for at in self.units] or [""]
        return next((unit for unit in named if unit and not BITCOIN_NAME.search(unit)), named[0])

    def foreign_amounts(self, row: Row) -> list[int]:
        """Return the row's columns with an amount of another currency, if it has one in bitcoin beside them."""
        is_other_currency = bool(self.unit(row)) and not BITCOIN_NAME.search(self.unit(row))
        beside = list(filter(None, map(row.cell, self.in_bitcoin)))
        cells = {at: row.cell(at) for at in self.amounts if at not in self.in_bitcoin and row.cell(at)}
        foreign = [
            at
            for at, cell in cells.items()
            if (is_other_currency or OTHER_CURRENCY.search(cell)) and not BITCOIN_NAME.search(cell)
            if beside and _is_converted(cell, beside)
        ]
        return foreign if len(foreign) == len(cells) else []

    def only_bitcoin(self) -> Columns:
        """Return these columns without the amounts of another currency, and without the column that names it."""
        return replace(self, amounts=self.in_bitcoin, units=(), rivals=())

    @classmethod
    def of_row(cls, row: Row, address_column: int) -> Columns:
        """Tell the columns of a row without a header from their contents."""
        cells = {at: cell for at, cell in enumerate(row.cells) if cell and at != address_column}
        numeric = [at for at, cell in cells.items() if re.match(r"[^\w#]*[0-9]", cell)]
        amounts = dict.fromkeys([at for at, cell in cells.items() if is_amount(cell)] or numeric, "")
        name = min(cells.keys() - amounts - set(numeric), default=None)
        return cls(amounts, name, rivals=tuple(at for at in cells if at not in amounts))


def split_unit(name: str) -> tuple[str, str]:
    """Split a header such as `amount in btc` into `amount` and `btc`."""
    words = [word for word in name.split() if word != "in"]
    unit = next(filter(unit_of, words), "")
    return " ".join(word for word in words if word != unit), unit


def _is_converted(foreign: str, in_bitcoin: list[str]) -> bool:
    """Return False if nothing is owed in the other currency, or if its number was only copied."""
    readings = _readings(foreign)
    return any(readings) and all(readings.isdisjoint(_readings(cell)) for cell in in_bitcoin)


def _readings(cell: str) -> set[Decimal]:
    """Return the values that a cell has with a decimal point and with a decimal comma."""
    number = re.sub("[' ]", "", match[1]) if (match := _DEBT.fullmatch(cell)) else ""
    spellings = (number.replace(",", ""), number.replace(".", "").replace(",", "."))
    return {Decimal(text) for text in spellings if re.fullmatch(r"(0|[1-9][0-9]*)(\.[0-9]*)?", text)}
