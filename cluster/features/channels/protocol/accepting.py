"""What clients, the host and members say about the channels that peers open."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.members.orders import Refused
from lightning.notes import Address
from lightning.values import MAX_CHANNELS, U32, U63, Bytes33, Sats, Value

MAX_DECLINED = 8

CALL_HOURS = 24
"""How long the host stays connected to a peer that is to open a channel."""


class AcceptChannels(Value, frozen=True, tag="accept"):
    """Has the host listen for peers that call `address`, or call `peer` there. Without an address it takes no offers.

    It listens at `bind`, if that is given. The request is refused with `TRIAL_RUNS` until the outcome is known.
    """

    address: Address = ""
    bind: Address = ""
    peer: Bytes33 | None = None


class OfferRule(Value, frozen=True):
    """The sizes of the channels that a policy accepts, and from which peers. None stands for anyone."""

    min_sats: Sats
    max_sats: Sats
    peers: Annotated[tuple[Bytes33, ...], Meta(max_length=MAX_CHANNELS)] | None = None


class Declined(Value, frozen=True):
    """A peer's offer that was declined at the Unix time `at_s`."""

    at_s: U32
    peer: Bytes33
    sats: Sats
    why: Refused


class Acceptance(Value, frozen=True):
    """The host's account. Peers call `address`, and `is_fixed` is True if config.yaml has the local one.

    `missing_sats` is the coin that the wallet lacks for being paid in one more channel, if that is known.
    """

    address: Address = ""
    is_fixed: bool = False
    is_off: bool = False
    rule: OfferRule | None = None
    missing_sats: U63 | None = None
    listen_failure: Refused | None = None
    declined: Annotated[tuple[Declined, ...], Meta(max_length=MAX_DECLINED)] = ()
