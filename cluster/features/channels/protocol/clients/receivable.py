"""What a wallet can receive now, as `receivable_of` adds it up from each channel's `receiving_stop`."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from lightning.values import MAX_CHANNELS, Msat, Text, Value

Ranges = Annotated[tuple[tuple[Msat, Msat], ...], Meta(max_length=MAX_CHANNELS)]
"""The smallest and the largest receipt of each channel that can receive."""

MAX_SALES = 16


class Shortfall(StrEnum):
    """Why paying an invoice would fail. The values are the tags of the host's refusals."""

    NOTHING = "receive-nothing"
    TOO_LARGE = "payment-no-capacity"
    TOO_SMALL = "receive-below-minimum"


class Receivable(Value, frozen=True):
    """What all channels can receive together, by the host's account.

    Attributes:
        most_msat: the largest payment, in parts if necessary.
        inbound_msat: the sum of all payments that they can still take.
        routed_msat: the largest payment from a payer that is not a channel's peer.
        why, do: what keeps them from receiving more, and what helps.
        is_brief: that began only just now, as when a peer reconnects.
        lacks_view: the reason is that too few members see the chain.
        capacity_msat: the size of the channels that are ready.
        week_msat: what public routes take in a week, at their recent pace.
        is_full: nothing but the peers' balances keeps them from receiving more.
        to_renew: the short id of the fullest channel that a peer has funded, if any.
    """

    most_msat: Msat = 0
    inbound_msat: Msat = 0
    routed_msat: Msat = 0
    ranges_msat: Ranges = ()
    why: Text = ""
    do: Text = ""
    is_brief: bool = False
    lacks_view: bool = False
    capacity_msat: Msat = 0
    week_msat: Msat = 0
    is_full: bool = False
    to_renew: Text = ""


class Sale(Value, frozen=True):
    """The amounts that a public route asks for. They are equal for a price."""

    route: Text
    least_msat: Msat
    most_msat: Msat


Sales = Annotated[tuple[Sale, ...], Meta(max_length=MAX_SALES)]


def shortfall(msat: int, most_msat: int, ranges_msat: Ranges) -> Shortfall | None:
    """Return why a payment of this amount would fail, or None if the channels can receive it."""
    if msat > most_msat:
        return Shortfall.TOO_LARGE if most_msat else Shortfall.NOTHING
    has_minimum = any(least > msat for least, _ in ranges_msat)
    if has_minimum and msat > sum(most for least, most in ranges_msat if least <= msat):
        return Shortfall.TOO_SMALL
    return None
