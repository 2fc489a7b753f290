"""Parse an amount of bitcoin that a person typed or exported, and refuse any that has two readings."""

from __future__ import annotations

import re

from cluster.errors import UsageError
from policy.profile.units import SATS, NotAQuantity
from policy.profile.wording import sats, shown

__all__ = ["agreed_sats", "amount_sats", "is_amount", "is_number", "unit_of"]

_NUMBER = r"[-+]?[.,]?[0-9][0-9_,.'’\s]*"
_AMOUNT = re.compile(rf"(?P<number>{_NUMBER})(?P<unit>[A-Za-z]*)")
_UNIT_FIRST = re.compile(rf"(?P<unit>[A-Za-z]+)\s+(?P<number>{_NUMBER})")
_SCIENTIFIC = re.compile(r"[0-9.,]+[eE][-+]?[0-9]+\s*[A-Za-z]*")
_ONE_COMMA_GROUP = re.compile(r"[1-9][0-9]{0,2},[0-9]{3}")
_DECIMAL_COMMA = re.compile(r"(?:[0-9_' ]*|[1-9][0-9]{0,2}(?:\.[0-9]{3})+),[0-9]+")
_POINT_GROUPS = re.compile(r"[1-9][0-9]{0,2}(?:\.[0-9]{3}){2,}")
_UNITS = {"btc": "btc", "sat": "sat", "sats": "sat", "satoshi": "sat", "satoshis": "sat"}
_MAX_CHARS = 64


def unit_of(word: str) -> str:
    """Return `btc` or `sat` for any spelling of these units, and "" for another word."""
    return _UNITS.get(word.lower(), "")


def is_number(text: str) -> bool:
    """Return True if `text` is only digits and separators, whether or not they form a valid number."""
    return re.fullmatch(_NUMBER, text) is not None


def is_amount(text: str) -> bool:
    """Return True if `text` is a number with a unit of bitcoin, whether or not the number is valid."""
    match = _match(text)
    return match is not None and bool(unit_of(match["unit"]))


def amount_sats(text: str, where: str, *, unit: str = "", decimal_comma: bool = False) -> int:
    """Parse an amount such as `0.01 BTC` or `200_000sat` into sats, or raise UsageError.

    Args:
        where: names the input in the error, such as `--sum`.
        unit: the unit that is given elsewhere, such as in a column's header.
        decimal_comma: also accept `0,01` and `1.500.000`, as spreadsheets and keypads of many countries write.
    """
    try:
        return _parse(text.strip(), unit, decimal_comma=decimal_comma)
    except NotAQuantity as error:
        raise UsageError(
            f"{where}: {error}; write an amount such as `0.005 BTC` or `5,000 sat`", code="invalid-amount"
        ) from None


def agreed_sats(where: str, amounts: dict[str, int | None]) -> int | None:
    """Return the amount on which several sources agree, or None if none has one. Raise UsageError if two differ.

    The keys of `amounts` name the sources, such as `the link`.
    """
    sources = {amount: source for source, amount in amounts.items() if amount is not None}
    if len(sources) > 1:
        listed = " but ".join(f"{sats(amount)} in {source}" for amount, source in sources.items())
        raise UsageError(f"{where}: the amount is {listed}; give only one amount", code="amounts-differ")
    return next(iter(sources), None)


def _match(text: str) -> re.Match[str] | None:
    return (_AMOUNT.fullmatch(text) or _UNIT_FIRST.fullmatch(text)) if len(text) <= _MAX_CHARS else None


def _parse(text: str, given_unit: str, *, decimal_comma: bool) -> int:
    match, quoted = _match(text), f"`{shown(text, 40)}`"
    if match is None:
        is_scientific = _SCIENTIFIC.fullmatch(text)
        problem = "is in scientific notation, which may be rounded" if is_scientific else "is not an amount"
        raise NotAQuantity(f"{quoted} {problem}")
    unit = _unit(match["unit"], given_unit, quoted)
    number = " ".join(match["number"].replace("’", "'").removeprefix("+").split())
    if number.startswith("-") or not re.search("[1-9]", number):
        raise NotAQuantity("the amount must be more than zero")
    number = _with_decimal_point(number) if decimal_comma else number
    number = re.sub(r"(\.[0-9]{8})0+$", r"\1", re.sub(r"^\.", "0.", number))
    try:
        # The space selects the strict mode, which rejects the ambiguous `500.000sat`.
        return SATS.parse(f"{number} {unit}")
    except NotAQuantity:
        if unit == "btc" and "," in number:
            raise NotAQuantity(f"{quoted} is ambiguous: in BTC, use a decimal point and no comma") from None
        if unit == "sat" and {*number} & {*".,"}:
            raise NotAQuantity(
                f"{quoted} is not a whole number of sat with commas between thousands"
            ) from None
        if re.search(r"\.[0-9]{9}", number):
            raise NotAQuantity(f"{quoted} has more than 8 decimals") from None
        raise


def _unit(written: str, given: str, quoted: str) -> str:
    """Return the unit of an amount, which is `written` beside the number, `given` elsewhere, or both."""
    words = [word for word in (written, given) if word]
    if not words:
        raise NotAQuantity(f"{quoted} has no unit")
    for word in words:
        if not unit_of(word):
            raise NotAQuantity(f"unknown unit `{shown(word, 40)}`")
    if unit_of(words[0]) != unit_of(words[-1]):
        raise NotAQuantity(f"{quoted} is in a column of {given}")
    return unit_of(words[0])


def _with_decimal_point(number: str) -> str:
    """Rewrite a number whose comma can only be decimal, or whose points can only separate thousands."""
    if _POINT_GROUPS.fullmatch(number) or (
        _DECIMAL_COMMA.fullmatch(number) and not _ONE_COMMA_GROUP.fullmatch(number)
    ):
        return number.replace(".", "").replace(",", ".")
    return number
