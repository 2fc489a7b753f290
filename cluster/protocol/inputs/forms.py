"""Parse the inputs of the page's forms, and turn errors into codes and numbers that the page can word."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

from cluster.errors import ClusterError, UsageError
from cluster.protocol.inputs.amounts import amount_sats, unit_of
from policy.profile.units import RATE, NotAQuantity
from taproot.spend import MAX_MONEY_SATS

__all__ = ["amount_error", "at_field", "error_reply", "form_rate", "form_sats", "form_text", "without_marks"]

_MAX_CHARS = 100
_DETAILS = frozenset({"field", "problem", "limit_sats"})
_MARKS = re.compile("[\u061c\u200b-\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]")
_SEPARATORS = str.maketrans("\u066b\u066c\uff0e\uff0c\u2019", ".,.,'")
_PARTS = re.compile(r"(?P<before>[A-Za-z ]*)(?P<number>[-+0-9_,.' ]*)(?P<after>[A-Za-z ]*)")
_WHOLE = re.compile(r"[0-9]+|[1-9][0-9]{0,2}(?:([ _',])[0-9]{3}(?:\1[0-9]{3})*|(?:\.[0-9]{3}){2,})")
_GROUP_OR_DECIMALS = re.compile(r".*[0-9][.,][0-9]{3}")
_DECIMAL = re.compile(r"(?P<whole>[0-9_,.' ]*)[.,](?P<part>[0-9 ]*)")

_PROBLEMS = {
    "empty": "enter an amount",
    "ambiguous": "this can be read in two ways; write it with one unit and no separator between thousands",
    "not-a-number": "this is not an amount",
    "zero": "the amount must be more than zero",
    "decimals": "an amount has no decimals in sat, and at most 8 in BTC",
    "too-large": "the amount must be at most 21 million BTC",
    "differs": "the link asks for another amount",
    "invoice": "an invoice has its own amount; leave this field empty",
}


def error_reply(error: ClusterError) -> dict[str, object]:
    """Return an error as the page gets it: its text and code, and the `field` that it concerns, if any."""
    details = {key: value for key, value in error.facts.items() if key in _DETAILS}
    return {"error": str(error), "code": error.code, **details}


@contextmanager
def at_field(field: str, **details: object) -> Iterator[None]:
    """Attribute a UsageError in the `with` block to a form's input, unless it names one already."""
    try:
        yield
    except UsageError as error:
        error.facts = {"field": field, **details, **error.facts}
        raise


def amount_error(problem: str) -> UsageError:
    """Return the error for the amount field. `problem` is one of the codes in `phone/page/ACTS.md`."""
    text = f"Amount: {_PROBLEMS[problem]}"
    differs = problem == "differs"
    error = UsageError(text, code="amounts-differ") if differs else UsageError(text, code="invalid-amount")
    error.facts = {"field": "amount", "problem": problem}
    return error


def without_marks(text: str) -> str:
    """Remove the invisible characters that copying from a web page or a chat adds."""
    return _MARKS.sub("", text)


def form_text(text: str, field: str, max_chars: int) -> str:
    """Return a note, name or label with single spaces. Raise UsageError if it is too long or not printable."""
    line = " ".join(without_marks(text).split())
    if len(line) <= max_chars and line.isprintable():
        return line
    message = f"A {field} is one line of at most {max_chars} characters."
    error = (
        UsageError(message, code="invalid-note")
        if field == "note"
        else UsageError(message, code="invalid-field")
    )
    error.facts = {"field": field}
    raise error


def form_rate(text: str) -> int:
    """Parse a fee rate in sat/vB, with or without that unit, into sat/kvB. Return 0 if it is empty."""
    if not (typed := _in_ascii(text)):
        return 0
    try:
        return RATE.parse(typed if typed[-1].isalpha() else f"{typed} sat/vB")
    except NotAQuantity:
        with at_field("rate"):
            raise UsageError(
                "enter a fee rate in sat/vB, such as 3 or 2.5", code="invalid-fee-rate"
            ) from None


def form_sats(text: str) -> int | None:
    """Parse an amount followed by the selected unit, or return None if it has no number. Raise UsageError.

    The owner may have typed a unit too, as in `0.5 BTC sat`. The two must agree.
    """
    parts = _PARTS.fullmatch(_in_ascii(text)) if len(text) <= _MAX_CHARS else None
    if parts is None:
        raise amount_error("not-a-number")
    number = parts["number"].strip().removeprefix("+")
    units = {unit_of(word) for word in f"{parts['before']} {parts['after']}".split()}
    if not number and "" not in units:
        return None
    if not units or "" in units or not re.search("[0-9]", number):
        raise amount_error("not-a-number")
    if len(units) > 1:
        raise amount_error("ambiguous")
    if number.startswith("-") or not re.search("[1-9]", number):
        raise amount_error("zero")
    sats = _whole_sats(number) if units == {"sat"} else _sats_of_btc(number)
    if sats > MAX_MONEY_SATS:
        raise amount_error("too-large")
    return sats


def _in_ascii(text: str) -> str:
    """Replace the digits, separators and spaces of other keypads."""
    digits = "".join(str(int(char)) if char.isdecimal() else char for char in without_marks(text))
    return " ".join(digits.translate(_SEPARATORS).split())


def _whole_sats(number: str) -> int:
    """Parse a number of sats. Even `500.00` is refused, because it may be `500.000` with a digit missing."""
    if _WHOLE.fullmatch(number):
        return int(re.sub("[^0-9]", "", number))
    if _GROUP_OR_DECIMALS.fullmatch(number):
        raise amount_error("ambiguous")
    raise amount_error("decimals" if _DECIMAL.fullmatch(number) else "not-a-number")


def _sats_of_btc(number: str) -> int:
    decimal = _DECIMAL.fullmatch(number)
    whole, part = (number, "") if decimal is None else (decimal["whole"], decimal["part"].replace(" ", ""))
    if len(part.rstrip("0")) > 8:
        raise amount_error("decimals")
    if int(re.sub("[^0-9]", "", whole) or 0) > 21_000_000:
        raise amount_error("too-large")
    try:
        written = f"{whole}{number[len(whole)]}{part}" if part else whole
        return amount_sats(written, "Amount", unit="btc", decimal_comma=True)
    except UsageError:
        if _GROUP_OR_DECIMALS.fullmatch(number):
            raise amount_error("ambiguous") from None
        raise amount_error("too-large" if whole == "21000000" else "not-a-number") from None
