"""What the two sides of a channel agree on, and who owns what in one of its states."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from lightning.values import MAX_HTLCS, U16, U32, U63, Bytes32, Bytes33, Msat, Sats, Value


class Limits(Value, frozen=True):
    """What one side announces in `open_channel` or `accept_channel`.

    `dust_sats` trims its own commitments. The rest binds the other side, whose own money waits `delay` blocks.
    """

    dust_sats: Sats
    in_flight_msat: Msat
    reserve_sats: Sats
    htlc_min_msat: Msat
    delay: U16
    max_htlcs: U16


class Basepoints(Value, frozen=True):
    """The funding key and the four base points of one side."""

    funding: Bytes33
    revocation: Bytes33
    payment: Bytes33
    delayed: Bytes33
    htlc: Bytes33


class Side(Value, frozen=True):
    """One party of a channel."""

    keys: Basepoints
    limits: Limits


class Terms(Value, frozen=True):
    """What never changes in a funded channel. `txid` is in internal byte order."""

    txid: Bytes32
    vout: U16
    sats: Sats
    we_fund: bool
    ours: Side
    theirs: Side


class Htlc(Value, frozen=True):
    """An HTLC, which is ours if we offered it. Each side counts its own ids."""

    is_ours: bool
    id: U63
    msat: Msat
    payment_hash: Bytes32
    expiry: U32
    onion_hash: Bytes32


class Balances(Value, frozen=True):
    """One state, before the fee and the anchors are taken from the funder. `feerate` is in sat per 1,000 weight."""

    ours_msat: Msat
    theirs_msat: Msat
    feerate: U32
    htlcs: Annotated[tuple[Htlc, ...], Meta(max_length=2 * MAX_HTLCS)] = ()
