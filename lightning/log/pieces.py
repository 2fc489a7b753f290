"""Splits a state into a head and pieces, and joins them. The hash of the head names the state."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from lightning.log.state import MAX_ACCEPTED, MAX_PAYMENTS, Accepted, Channel, Paying, State
from lightning.values import MAX_CHANNELS, Bytes32, Value

Piece = Channel | Accepted | Paying

MAX_PIECES = MAX_CHANNELS + MAX_ACCEPTED + MAX_PAYMENTS


class Head(Value, frozen=True):
    """A state without its channels, accepted invoices and payments, and their hashes in order."""

    shared: State
    channels: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()
    accepted: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_ACCEPTED)] = ()
    payments: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_PAYMENTS)] = ()

    @property
    def hashes(self) -> tuple[bytes, ...]:
        """The hashes of the pieces, in the order of `pieces_in`."""
        return self.channels + self.accepted + self.payments


def head_of(state: State) -> Head:
    """Return a state's head. Only the pieces that are new objects are hashed."""
    return Head(
        replace(state, channels=(), accepted=(), payments=()),
        tuple([channel.hash for channel in state.channels]),
        tuple([accepted.hash for accepted in state.accepted]),
        tuple([paying.hash for paying in state.payments]),
    )


def pieces_in(state: State) -> tuple[Piece, ...]:
    """Return a state's pieces in order."""
    return (*state.channels, *state.accepted, *state.payments)


def pieces_of(state: State) -> dict[bytes, Piece]:
    """Return a state's pieces by hash."""
    return {piece.hash: piece for piece in pieces_in(state)}


def joined(head: Head, pieces: Mapping[bytes, Piece]) -> State:
    """Return the state of a head from pieces by their hashes. Raise KeyError if one is missing."""
    found = [pieces[key] for key in head.hashes]
    return replace(
        head.shared,
        channels=tuple(piece for piece in found if isinstance(piece, Channel)),
        accepted=tuple(piece for piece in found if isinstance(piece, Accepted)),
        payments=tuple(piece for piece in found if isinstance(piece, Paying)),
    )
