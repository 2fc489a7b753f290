"""Shared formatting of amounts, durations, dates and untrusted strings."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, timedelta
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # the settings parser imports this module and must not load the Bitcoin library
    from taproot import Spend, SpendOutput

_SECOND, _MINUTE, _HOUR, _DAY = 1_000, 60_000, 3_600_000, 86_400_000
SHOWN_LETTERS = 100
_BLANK = re.compile(
    r"[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u2800\u3164\ufe00-\ufe0f\uffa0\ufffc\U0001d159\U000e0100-\U000e01ef]"
)
"""Matches the characters that Python calls printable, although they show nothing."""


def shown(text: str, limit: int = SHOWN_LETTERS) -> str:
    """Return untrusted text made safe for one line: cut at `limit` characters, with invisible ones escaped."""
    safe = text[:limit]
    if not (safe.isascii() and safe.isprintable()) or "\\" in safe:
        safe = "".join(char if _is_visible(char) else ascii(char)[1:-1] for char in safe)
    return safe + "…" if len(text) > limit else safe


def _is_visible(char: str) -> bool:
    return char.isprintable() and not _BLANK.match(char) and char != "\\"


def shown_in_ascii(text: str, limit: int = SHOWN_LETTERS) -> str:
    """Act as `shown`, but escape all except ASCII, where a look-alike of a letter or a quote could deceive."""
    safe = shown(text[:limit], limit).encode("ascii", "backslashreplace").decode()
    return safe + "…" if len(text) > limit else safe


def sats(amount: int) -> str:
    """Format an amount in profile syntax, such as `1_500_000sat`."""
    return f"{amount:_}sat"


def duration(milliseconds: int) -> str:
    """Format a duration in the largest unit that divides it, such as `48h` or `30min`."""
    for size, unit in ((_DAY, "d"), (_HOUR, "h"), (_MINUTE, "min"), (_SECOND, "s")):
        # Prefer 24h and 48h to 1d and 2d.
        if milliseconds % size == 0 and (unit != "d" or milliseconds > 2 * _DAY):
            return f"{milliseconds // size:_}{unit}"
    return f"{milliseconds // _SECOND:_}s"


def remaining(milliseconds: int) -> str:
    """Format a waiting time, such as "about 2 days 3 hours". The page rounds alike (`phone/page/words.mjs`)."""
    return _about(_rounded(milliseconds))


def remaining_of(left_ms: int, whole_ms: int) -> str:
    """Format what is left of a delay, without rounding it up to more than the whole."""
    return _about(min(_rounded(left_ms), max(left_ms, whole_ms)))


def _rounded(milliseconds: int) -> int:
    if milliseconds > 3 * _HOUR:
        return (milliseconds + 5 * _MINUTE) // _HOUR * _HOUR  # down, as it may be the time left to object
    return -(-milliseconds // _MINUTE) * _MINUTE


def _about(milliseconds: int) -> str:
    days, rest_ms = divmod(milliseconds, _DAY) if milliseconds >= 2 * _DAY else (0, milliseconds)
    hours, rest_ms = divmod(rest_ms, _HOUR)
    minutes, rest_ms = divmod(rest_ms, _MINUTE)
    counts = {"day": days, "hour": hours, "minute": minutes, "second": rest_ms // _SECOND}
    parts = [f"{count} {unit}{'' if count == 1 else 's'}" for unit, count in counts.items() if count]
    return f"about {' '.join(parts[:2]) or '0 minutes'}"


def elapsed(milliseconds: int) -> str:
    """Format a time that has passed, rounded down, such as "2d 23h" or "40min"."""
    days, hours = divmod(milliseconds // _HOUR, 24)
    if days:
        return f"{days}d {hours}h"
    return f"{hours}h" if hours else f"{milliseconds // _MINUTE}min"


def read_day(text: str, *, is_lenient: bool = False) -> date:
    """Parse a day such as `2027-01-05`, or raise ValueError. `is_lenient` admits `2027-1-5` and all of ISO 8601."""
    try:
        day = date.fromisoformat(text)
    except ValueError:
        day = datetime.strptime(text, "%Y-%m-%d").date()
    if not is_lenient and day.isoformat() != text:
        raise ValueError("the day is not written as YYYY-MM-DD")
    return day


def utc_date(wall_ms: int) -> str:
    """Format a time in UTC, rounded down to the minute."""
    return f"{datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=wall_ms):%Y-%m-%d %H:%M} UTC"


def _decimal(value: int, digits: int) -> str:
    whole, part = divmod(value, 10**digits)
    return f"{whole:_}.{part:0{digits}d}".rstrip("0").rstrip(".")


def msats(msat: int) -> str:
    """Format an amount in sats, with its fraction of a sat if it has one."""
    return f"{_decimal(msat, 3)}sat" if msat % 1_000 else sats(msat // 1_000)


def rate(millisats_per_vb: int) -> str:
    """Format a fee rate in profile syntax, such as `2.5sat/vB`."""
    return f"{_decimal(millisats_per_vb, 3)}sat/vB"


def share(basis_points: int) -> str:
    """Format basis points as a percentage, such as `10%`."""
    return f"{_decimal(basis_points, 2)}%"


def place(output: SpendOutput) -> str:
    """Describe an output's recipient: the invoice's node, the address, or the script's type and first bytes."""
    if output.swap is not None:
        return f"node:{output.swap.invoice.payee.hex()}"
    if output.address is not None:
        return shown(output.address)
    return f"a script without an address ({shown(output.script_type, 20)} {output.script_pubkey[:24].hex()})"


def fee_words(spend: Spend) -> str:
    """Format a spend's fee with its rate and its share of the amount sent, both rounded down."""
    words = sats(spend.fee_sats)
    if spend.signed_vsize > 0:
        words += f", {rate(spend.fee_sats * 1000 // spend.signed_vsize)}"
    if spend.sent_sats > 0:
        words += f", {share(spend.fee_sats * 10_000 // spend.sent_sats)} of what is sent"
    return words


def counted(number: int, one: str) -> str:
    """Format a count with its noun, such as `1 node` or `2 nodes`."""
    return f"{number:_} {one if number == 1 else 'people' if one == 'person' else f'{one}s'}"
