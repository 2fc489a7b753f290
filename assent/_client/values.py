"""Parse values that a user types: amounts, fee rates, addresses, dates, durations and outpoints.

Each function raises UsageError for invalid text. Its `option` argument names the input in that error.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

from cluster.errors import UsageError, one_line
from cluster.roster.roster import CoordinatorEntry, Roster
from policy.profile.units import DURATION, RATE, SATS, NotAQuantity
from policy.profile.wording import shown
from taproot import Network, OutPoint, address_to_script, read_payee

__all__ = [
    "AMOUNT_UNIT",
    "amount_sats",
    "coin_of",
    "duration_s",
    "rescue_coordinator_of",
    "payee_of",
    "rate_kvb",
    "script_of",
    "until_ms",
]

AMOUNT_UNIT = re.compile(r"btc|sats?|satoshis?", re.IGNORECASE)

_AMOUNT = re.compile(r"(?P<number>[0-9][0-9_,.' ]*)(?P<unit>[A-Za-z]*)")
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_COIN = re.compile(r"([0-9a-fA-F]{64}):([0-9]{1,10})")
_DURATION = re.compile(r"([0-9]{1,9})(s|m|h|d)")
_MINUTES = re.compile(r"(?<=[0-9 ])[mM]$")
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def amount_sats(text: str, option: str) -> int:
    """Parse an amount with its unit, such as `0.01 BTC` or `200_000sat`, into sats."""
    try:
        # A space before the unit selects the parser's strict mode, which rejects the ambiguous `500.000sat`.
        return SATS.parse(re.sub(r"(?<=[0-9])(?=[A-Za-z])", " ", text))
    except NotAQuantity as error:
        problem = _amount_problem(text.strip()) or error
        raise UsageError(
            f"{option}: {problem}; write an amount such as `0.005 BTC` or `5,000 sat`", code="invalid-amount"
        ) from None


def _amount_problem(text: str) -> str:
    """Return what is wrong with an invalid amount, or "" if the policy parser's message fits a typed one too."""
    match, quoted = _AMOUNT.fullmatch(text), f"`{shown(text, 40)}`"
    if match is None:
        return ""
    number, unit = match["number"], match["unit"]
    if not unit:
        return f"{quoted} has no unit"
    if not AMOUNT_UNIT.fullmatch(unit):
        return f"unknown unit `{shown(unit, 40)}`"
    if not re.search("[1-9]", number):
        return "the amount must be more than zero"
    if unit.lower() == "btc":
        return f"{quoted} is ambiguous: in BTC, use a decimal point and no comma" if "," in number else ""
    return (
        f"{quoted} is not a whole number of sat with commas between thousands" if {*number} & {*".,"} else ""
    )


def rate_kvb(text: str, option: str) -> int:
    """Parse a fee rate such as `3sat/vB` into sat/kvB."""
    try:
        return RATE.parse(text)
    except NotAQuantity as error:
        raise UsageError(
            f"`{option} {text[:40]}`: {error}; write a fee rate such as 3sat/vB", code="invalid-fee-rate"
        ) from None


def script_of(text: str, network: str, option: str) -> bytes:
    """Parse an address of this network into its output script."""
    try:
        return address_to_script(text, Network(network))
    except ValueError as error:
        raise UsageError(f"{option}: {one_line(str(error))}", code="invalid-address") from None


def payee_of(text: str, network: str, option: str) -> bytes:
    """Parse an address, or `node:` and a Lightning node's key, into the bytes by which policies identify a payee."""
    try:
        return read_payee(text, Network(network))
    except ValueError as error:
        raise UsageError(f"{option}: {one_line(str(error))}", code="invalid-address") from None


def until_ms(text: str, option: str) -> int:
    """Parse a date such as `2027-01-31` into the Unix time, in ms, at which that day ends in UTC."""
    try:
        if not _DATE.fullmatch(text):
            raise ValueError
        day = datetime.strptime(text, "%Y-%m-%d").replace(tzinfo=UTC)
        return (day + timedelta(days=1) - _EPOCH) // timedelta(milliseconds=1)
    except (ValueError, OverflowError):
        raise UsageError(
            f"{option}: invalid date; write the last day, such as 2027-01-31", code="invalid-date"
        ) from None


def coin_of(text: str, option: str) -> OutPoint:
    """Parse an outpoint in the form `TXID:INDEX`."""
    match = _COIN.fullmatch(text)
    if match is None or int(match[2]) > 0xFFFFFFFF:
        raise UsageError(f"{option}: invalid outpoint; write a coin as TXID:INDEX", code="invalid-outpoint")
    return OutPoint(bytes.fromhex(match[1])[::-1], int(match[2]))


def rescue_coordinator_of(text: str, roster: Roster, option: str) -> CoordinatorEntry:
    """Parse `NAME=tcp://HOST:PORT`: the node or client that stands in for a lost coordinator, and its address."""
    from cluster.transport import check_endpoint

    name, _, endpoint = text.partition("=")
    member = next((entry for entry in (*roster.nodes, *roster.clients) if entry.name == name), None)
    if member is None or not endpoint:
        raise UsageError(
            f"{option} {text[:80]}: write NAME=tcp://HOST:PORT, where NAME is a node or client of the roster",
            code="invalid-rescue-address",
        )
    return CoordinatorEntry(name, member.identity, member.transport, check_endpoint(endpoint))


def duration_s(text: str, option: str) -> int:
    """Parse a positive duration with its unit, such as `90s`, `10m`, `24h` or `7d`, into seconds."""
    match = _DURATION.fullmatch(text)
    try:
        # A policy rejects `m` as ambiguous. No command waits for months, so here it means minutes.
        seconds = (
            int(match[1]) * _SECONDS[match[2]] if match else DURATION.parse(_MINUTES.sub("min", text)) // 1000
        )
    except NotAQuantity:
        seconds = 0
    if not seconds:
        raise UsageError(
            f"{option}: invalid duration; write a time with its unit, such as 90s, 10m, 24h or 7d",
            code="invalid-duration",
        )
    return seconds
