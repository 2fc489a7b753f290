"""Quantities in a profile. They always have a unit, are exact and are never zero.

`0.5btc` and `2.5sat/vB` are parsed as decimal text, without floating point. Common spellings are accepted (`0.5
BTC`, `500,000 sats`, `24 hours`); ambiguous ones are rejected.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass

from policy.profile import wording
from policy.profile.tree import Node, ProfileError, Scalar, kind_of
from policy.profile.wording import shown
from taproot.spend import MAX_MONEY_SATS

_QUANTITY = re.compile(
    r"(?P<whole>[0-9]{1,16}|[0-9]{1,3}(?P<mark>[_, '])[0-9]{3}(?:(?P=mark)[0-9]{3}){0,4})"
    r"(?:\.(?P<part>[0-9]{1,8}))?(?P<gap> ?)(?P<unit>[A-Za-z/%]{1,12})"
)
_UNIT_ALIASES = {
    "sats": "sat", "satoshi": "sat", "satoshis": "sat", "sats/vb": "sat/vb", "sec": "s", "second": "s", "seconds": "s",
    "mins": "min", "minute": "min", "minutes": "min", "hour": "h", "hours": "h", "day": "d", "days": "d", "week": "w",
    "weeks": "w",
}  # fmt: skip
"""Alternative spellings of units, in lower case."""

_COMMA = re.compile(r"\s*[0-9]+,[0-9]")
_INTEGER_LIMIT = 10**9


class NotAQuantity(ValueError):
    """A value that is not a valid quantity. The message names the problem; the caller adds an example."""


@dataclass(frozen=True, slots=True)
class Unit[T]:
    """A kind of quantity, with its parser, its formatter and an example."""

    name: str
    example: str
    parse: Callable[[str | int | bool | None], T]
    show: Callable[[T], str]

    def read(self, node: Node) -> T:
        """Parse a node's value, or raise ProfileError with its line and an example."""
        if not isinstance(node, Scalar):
            raise ProfileError(
                node.line, node.path, f"is {kind_of(node)}; write {self.name} such as {self.example}"
            )
        try:
            return self.parse(node.value)
        except NotAQuantity as error:
            raise ProfileError(
                node.line, node.path, f"{error}; write {self.name} such as {self.example}"
            ) from None


def _quantity(value: str | int | bool | None, scales: dict[str, int], what: str) -> int:
    """Parse a number with a unit into an exact count of the smallest unit. `scales` has each unit's multiplier."""
    if isinstance(value, int) and not isinstance(value, bool):
        raise NotAQuantity(f"{shown(str(value), 24)} has no unit")
    if not isinstance(value, str):
        raise NotAQuantity("null is not a limit" if value is None else "true or false is not a quantity")
    match = _QUANTITY.fullmatch(" ".join(value.split()))
    if match is None:
        raise (
            _ambiguous(value) if _COMMA.match(value) else NotAQuantity(f"`{shown(value, 40)}` is not {what}")
        )
    unit = match["unit"].lower()
    scale = {name.lower(): size for name, size in scales.items()}.get(_UNIT_ALIASES.get(unit, unit))
    if scale is None:
        raise NotAQuantity(f"`{match['unit']}` is not a unit here (known: {', '.join(scales)})")
    whole, part = re.sub(r"\D", "", match["whole"]), match["part"] or ""
    if _is_ambiguous(match, scale, strict=bool(match["gap"]) or match["unit"] not in scales):
        raise _ambiguous(value)
    scaled: int = int(whole + part) * scale
    if scaled % 10 ** len(part):
        raise NotAQuantity(f"`{shown(value, 40)}` has too many decimal places")
    exact: int = scaled // 10 ** len(part)
    if exact == 0:
        raise NotAQuantity("zero is not a limit (to forbid, write a rule that refuses)")
    return exact


def _is_ambiguous(match: re.Match[str], scale: int, *, strict: bool) -> bool:
    """Return True if a number such as `1,500btc` could be read with either a thousands or a decimal separator.

    Unless `strict`, `500.000sat` passes as 500 sats, because policies already in use may contain that spelling.
    """
    if match["mark"] == "," and match["whole"].count(",") == 1 and match["part"] is None:
        return scale > 1 or match["whole"].startswith("0")
    return strict and scale == 1 and len(match["part"] or "") == 3


def _ambiguous(value: str) -> NotAQuantity:
    return NotAQuantity(
        f"`{shown(value, 40)}` is ambiguous: use a point for decimals (0.5) and _ for thousands (1_000)"
    )


def _sats(value: str | int | bool | None) -> int:
    amount = _quantity(value, {"sat": 1, "btc": 100_000_000}, "an amount")
    if amount > MAX_MONEY_SATS:
        raise NotAQuantity("exceeds the total supply of bitcoin")
    return amount


def _duration(value: str | int | bool | None) -> int:
    if isinstance(value, str) and re.fullmatch(r"[0-9_.]+ ?[mM]", value):
        raise NotAQuantity("`m` could be minutes or months: write `min`, `h`, `d` or `w`")
    scales = {"s": 1_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000}
    length = _quantity(value, scales, "a duration")
    if length > 3660 * 86_400_000:
        raise NotAQuantity("exceeds ten years")
    return length


def _rate(value: str | int | bool | None) -> int:
    rate = _quantity(value, {"sat/vB": 1_000}, "a fee rate")
    if rate > 10**9:
        raise NotAQuantity("exceeds 1_000_000sat/vB")
    return rate


def _share(value: str | int | bool | None) -> int:
    basis_points = _quantity(value, {"%": 100}, "a share")
    if basis_points > 10_000:
        raise NotAQuantity("exceeds 100%")
    return basis_points


def _vsize(value: str | int | bool | None) -> int:
    return _quantity(value, {"vB": 1}, "a size")


def _check_unquoted(value: str | int | bool | None) -> None:
    if isinstance(value, str) and value.replace("_", "").isdecimal():
        raise NotAQuantity("is a string, so remove the quotes")


def _count(value: str | int | bool | None) -> int:
    _check_unquoted(value)
    if isinstance(value, bool) or not isinstance(value, int):
        raise NotAQuantity("is not a whole number")
    if not 0 < value < _INTEGER_LIMIT:
        raise NotAQuantity(
            "zero is not a limit" if value == 0 else f"{shown(str(value), 24)} is out of range"
        )
    return value


def _nodes(value: str | int | bool | None) -> int:
    _check_unquoted(value)
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= 127:
        raise NotAQuantity("is not a number of nodes from 0 to 127")
    return value


SATS = Unit("an amount", "`200_000sat` or `0.5btc`", _sats, wording.sats)
DURATION = Unit("a duration", "`48h` (also s, min, d, w)", _duration, wording.duration)
RATE = Unit("a fee rate", "`2sat/vB`", _rate, wording.rate)
SHARE = Unit("a share", "`10%`", _share, wording.share)
VSIZE = Unit("a size", "`10_000vB`", _vsize, lambda size: f"{size:_}vB")
COUNT = Unit("a whole number", "`20`", _count, lambda count: f"{count:_}")
NODES = Unit("a number of nodes", "`1`", _nodes, str)
