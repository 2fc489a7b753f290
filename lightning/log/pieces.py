"""Splits a state into a head and pieces, and joins them. From version 4 on, the hash of the head names the state."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from lightning.log.state import MAX_ACCEPTED, Accepted, Channel, State
from lightning.values import MAX_CHANNELS, Bytes32, Value

Piece = Channel | Accepted

MAX_PIECES = MAX_CHANNELS + MAX_ACCEPTED


class Head(Value, frozen=True):
    """A state without its channels and accepted invoices, and their hashes in order."""

    shared: State
    channels: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()
    accepted: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_ACCEPTED)] = ()


def head_of(state: State) -> Head:
    """Return a state's head. Only the pieces that are new objects are hashed."""
    return Head(
        replace(state, channels=(), accepted=()),
        tuple([channel.hash for channel in state.channels]),
        tuple([accepted.hash for accepted in state.accepted]),
    )


def pieces_of(state: State) -> dict[bytes, Piece]:
    """Return a state's channels and accepted invoices, by hash."""
    pieces: tuple[Piece, ...] = (*state.channels, *state.accepted)
    return {piece.hash: piece for piece in pieces}


def joined(head: Head, pieces: Mapping[bytes, Piece]) -> State:
    """Return the state of a head from pieces by their hashes. Raise KeyError if one is missing."""
    found = [pieces[key] for key in head.channels + head.accepted]
    return replace(
        head.shared,
        channels=tuple(piece for piece in found if isinstance(piece, Channel)),
        accepted=tuple(piece for piece in found if isinstance(piece, Accepted)),
    )
