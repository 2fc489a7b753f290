"""The control request for a node's refusals, and the types with which `overruled` compares them to what was signed."""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.control.requests import Request
from cluster.protocol.payees.shown import Payment

__all__ = ["ListRefusals", "Overruled", "OwnView", "Transfer"]


class Transfer(Struct, frozen=True):
    """A transaction that was first requested at `at_ms`. `coins` and `payments` are empty if they are unknown.

    `answer` is this device's last word on it: `owner` or `policy` for a refusal, `approved`, or "" for none.
    `is_signed` is True if this device has verified the signed transaction, and `is_allowed` if its policy approved it.
    """

    wallet: str
    txid: str
    coins: tuple[str, ...]
    payments: tuple[Payment, ...]
    sent_sats: int
    fee_sats: int
    at_ms: int
    answer: str = ""
    is_signed: bool = False
    is_allowed: bool = False


class OwnView(Struct, frozen=True):
    """The transactions that a device refused lately, and its other requests for the same payees, oldest first."""

    transfers: list[Transfer]


class Overruled(Struct, frozen=True):
    """A signed transaction for a payment that this device's `owner` or `policy` refused."""

    by: str
    signed: Transfer


class ListRefusals(Request[OwnView], frozen=True, tag="refusals"):
    """List the transactions that the node refused lately, and its other requests for the same payees."""
