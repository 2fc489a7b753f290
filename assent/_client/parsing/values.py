"""Parse values that a user types: fee rates, addresses, durations and outpoints.

Each function raises UsageError for invalid text. Its `option` argument names the input in that error.
"""

from __future__ import annotations

import re
from contextlib import suppress

from cluster.errors import UsageError
from cluster.protocol.inputs.amounts import agreed_sats, amount_sats
from cluster.protocol.inputs.destinations import read_destination, read_policy_payee
from cluster.protocol.roster.roster import CoordinatorEntry, Roster
from policy.profile.units import DURATION, RATE, NotAQuantity
from taproot import Network, OutPoint

__all__ = [
    "coin_of",
    "duration_s",
    "rescue_coordinator_of",
    "intended_payment",
    "rate_kvb",
    "script_of",
    "whole_outpoints",
]


_COIN = re.compile(r"([0-9a-fA-F]{64}):([0-9]{1,10})")
_DURATION = re.compile(r"([0-9]{1,9})(s|m|h|d)")
_MINUTES = re.compile(r"(?<=[0-9 ])[mM]$")
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


def rate_kvb(text: str, option: str) -> int:
    """Parse a fee rate such as `3sat/vB` into sat/kvB."""
    try:
        return RATE.parse(text)
    except NotAQuantity as error:
        raise UsageError(
            f"`{option} {text[:40]}`: {error}; write a fee rate such as 3sat/vB", code="invalid-fee-rate"
        ) from None


def script_of(text: str, network: str, option: str) -> bytes:
    """Parse an address of this network, or a link to one, into its output script."""
    return read_destination(text, Network(network), option).script


def intended_payment(payee: str, amount: str, network: str) -> tuple[bytes, int]:
    """Parse the `--to` and `--amount` of an intent into a payee and sats. A link must ask for the same amount."""
    destination, sats = read_policy_payee(payee, Network(network), "--to"), amount_sats(amount, "--amount")
    agreed_sats("--to", {"the link": destination.sats, "--amount": sats})
    return destination.script, sats


def coin_of(text: str, option: str) -> OutPoint:
    """Parse an outpoint in the form `TXID:INDEX`."""
    match = _COIN.fullmatch(text)
    if match is None or int(match[2]) > 0xFFFFFFFF:
        raise UsageError(f"{option}: invalid outpoint; write a coin as TXID:INDEX", code="invalid-outpoint")
    return OutPoint(bytes.fromhex(match[1])[::-1], int(match[2]))


def whole_outpoints(text: str) -> frozenset[OutPoint] | None:
    """Return the coins of a comma-separated list of `TXID:INDEX`, or None if it has anything else."""
    with suppress(UsageError):
        return frozenset(coin_of(name.strip(), "--coins") for name in text.split(",") if name.strip())
    return None


def rescue_coordinator_of(text: str, roster: Roster, option: str) -> CoordinatorEntry:
    """Parse `NAME=tcp://HOST:PORT`: the node or client that stands in for a lost coordinator, and its address."""
    from cluster.io.transport import check_endpoint

    name, _, endpoint = text.partition("=")
    member = next((entry for entry in (*roster.nodes, *roster.clients) if entry.name == name), None)
    if member is None or not endpoint:
        raise UsageError(
            f"{option} {text[:80]}: write NAME=tcp://HOST:PORT, where NAME is a node or client of the cluster",
            code="invalid-rescue-address",
        )
    return CoordinatorEntry(name, member.identity, member.transport, check_endpoint(endpoint))


def duration_s(text: str, option: str, *, zero: bool = False) -> int:
    """Parse a positive duration with its unit, such as `90s`, `10m`, `24h` or `7d`, into seconds.

    With `zero`, `0s` is accepted too.
    """
    if zero and text.strip() in ("0", "0s", "0m"):
        return 0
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
