"""Answers whether a client is held: it may have missed payments, so programs wait until its owner lets them go on.

Such a client would give one order's unpaid address to another, and would pay again for a key that was paid.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from cluster.devices.client_wallets import NO_REQUEST, ClientWallets
from cluster.errors import Refused

__all__ = ["RESUME_ADVICE", "Hold", "HoldReason", "check_not_held", "forgotten_source", "hold_of"]

RESUME_ADVICE = "Programs get no address and cannot pay until you have run `assent service resume` here."


class HoldReason(StrEnum):
    """Why a client is held. The values appear in JSON, and include those of `BehindSign`."""

    NO_HISTORY = "no-history"
    UNRECORDED_SPEND = "unrecorded-spend"
    UNRECORDED_REQUEST = "unrecorded-request"
    UNRECORDED_STOP = "unrecorded-stop"
    NODE_QUARANTINED = "node-quarantined"
    STOLEN = "key-stolen"
    STORE_LEFT = "store-left"
    SET_ASIDE = "records-set-aside"


_CAUSES = {
    HoldReason.NO_HISTORY: "was recovered, newly enabled or replaces another",
    HoldReason.UNRECORDED_SPEND: "seems to be an old copy, since a block has a spend of its own that it lacks",
    HoldReason.UNRECORDED_REQUEST: "seems to be an old copy, since its key has signed a request that it lacks",
    HoldReason.UNRECORDED_STOP: "seems to be an old copy, since it lacks a revocation or withdrawal of its own",
    HoldReason.NODE_QUARANTINED: "may be an old copy, since the node beside it was one",
    HoldReason.STOLEN: "has taken a new key after a theft",
    HoldReason.STORE_LEFT: "has gone on without its state store",
    HoldReason.SET_ASIDE: "has taken a log from its state store that lacks some of what was done",
}


class Hold(Struct, frozen=True):
    """Programs may not use `wallet` yet."""

    wallet: str
    reason: HoldReason

    def describe(self) -> str:
        """Return why the client is held."""
        return f"this client {_CAUSES[self.reason]}, so it may have missed payments, keys and addresses"


def hold_of(wallets: ClientWallets, wallet_id: bytes) -> Hold | None:
    """Return why the client is held in this wallet, or None if it is not."""
    if wallet_id in wallets.resumed or not (wallets.has_forgotten or wallets.behind):
        return None
    entry = wallets.of_wallet(wallet_id)
    may_lack_addresses = wallet_id in wallets.behind_in or entry.request == NO_REQUEST
    # A wallet that this client has made since has no lost addresses. But keys count in all wallets, as after a move.
    if wallets.resumed and not may_lack_addresses:
        return None
    return Hold(entry.charter.name, HoldReason(wallets.behind or HoldReason.NO_HISTORY))


def check_not_held(wallets: ClientWallets, wallet_id: bytes) -> None:
    """Raise Refused if programs may not use this wallet yet."""
    if (hold := hold_of(wallets, wallet_id)) is not None:
        raise _refusal(
            f"{hold.describe()}; its owner must run `assent service resume --wallet {hold.wallet}`"
        )


def forgotten_source() -> Refused:
    """Return a held client's error for a source of invoices: neither the chain nor the members know if it is paid."""
    return _refusal(
        "the client may have missed payments, and cannot tell whether this was paid before; if it was "
        "not, give --again and no key, or first run `assent service resume` on the client"
    )


def _refusal(text: str) -> Refused:
    error = Refused(text, code="programs-held")
    error.facts = {"outcome": None}  # a payment that the client has missed may have paid
    return error
