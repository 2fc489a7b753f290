"""The note of a channel: all that it takes to reach its peer and to find our output, if every record is lost."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta
from msgspec.structs import astuple

from curve import Point
from frost.locks import LOCK_SIZE
from lightning.bolt3 import funding_script
from lightning.book import MIN_BITS, BookHeader, Lock
from lightning.group import Group
from lightning.keys import basepoints
from lightning.log.state import MAX_INDEXES, Bounds, Channel, Proposal, Signers, Stage
from lightning.terms import Side, Terms
from lightning.values import U16, U32, Bytes32, Bytes33, Sats, Value

Address = Annotated[
    str, Meta(max_length=262, pattern=r"^(([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5})?\Z")
]
"""`HOST:PORT`, or "" for a peer that has only ever called us."""

SWEEP_INDEX = 0
"""The change address to which a channel that only a note knows is swept. A forged index could hide the coins."""


class ChannelNote(Value, frozen=True):
    """What never changes in a channel that has a funding coin, and its peer's address."""

    channel: Bytes32
    peer: Bytes33
    txid: Bytes32
    vout: U16
    sats: Sats
    we_fund: bool
    index: Annotated[int, Meta(ge=0, lt=MAX_INDEXES)]
    birth_height: U32
    theirs: Side
    address: Address = ""


def note_of(channel: Channel, address: str) -> ChannelNote | None:
    """Return a channel's note, or None while it has no funding coin."""
    proposal, terms = channel.proposal, channel.terms
    if terms is None:
        return None
    coin = terms.txid, terms.vout, terms.sats, terms.we_fund
    return ChannelNote(
        channel.id, proposal.peer, *coin, proposal.index, proposal.birth_height, terms.theirs, address
    )


def check_note(group: Group, note: ChannelNote) -> None:
    """Raise ValueError unless the keys in a note are keys. Only the chain shows whether the rest is true."""
    for key in (note.peer, *astuple(note.theirs.keys)):
        Point.from_bytes(key)
    funding_script(basepoints(group, note.index).funding, note.theirs.keys.funding)


def channel_of(group: Group, note: ChannelNote) -> Channel:
    """Return a channel for a member's duties. It has no commitment and no book, so it serves claims and no exit."""
    limits = note.theirs.limits
    ours = Side(basepoints(group, note.index), limits)
    proposal = Proposal(
        channel=note.channel,
        peer=note.peer,
        we_fund=note.we_fund,
        sats=note.sats,
        push_msat=0,
        feerate=0,
        limits=limits,
        bounds=Bounds(0, 0, 0),
        book=BookHeader(id=bytes(32), bits=MIN_BITS, root=bytes(32), dealer=bytes(32), signature=bytes(64)),
        index=note.index,
        closing_index=SWEEP_INDEX,
        birth_height=note.birth_height,
        last_height=0,
    )
    terms = Terms(note.txid, note.vout, note.sats, note.we_fund, ours, note.theirs)
    return Channel(proposal, Signers((), Lock(0, bytes(LOCK_SIZE))), Stage.FUNDING, terms)
