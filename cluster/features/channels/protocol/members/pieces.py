"""The two messages by which members, coordinators and clients pass on a state that is too large for one."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from lightning.log.pieces import MAX_PIECES, Head, Piece
from lightning.log.state import MAX_ACCEPTED, MAX_PAYMENTS, Accepted, Channel, Paying
from lightning.log.steps import Certificate
from lightning.values import MAX_CHANNELS, U16, Bytes32, Value


class AskPieces(Value, frozen=True, tag="ask-pieces"):
    """Asks for a state's head, or for the pieces at these `places` in it. Answered by `Pieces`."""

    state_hash: Bytes32
    head: bool = False
    places: Annotated[tuple[U16, ...], Meta(max_length=MAX_PIECES)] = ()

    @property
    def is_done(self) -> bool:
        """True if the receiver needs nothing more of this state."""
        return not self.head and not self.places


class Pieces(Value, frozen=True, tag="pieces"):
    """Any part of a state. Without a certificate, the sender no longer has it. Answered by `AskPieces`."""

    state_hash: Bytes32
    certificate: Certificate | None = None
    head: Head | None = None
    channels: Annotated[tuple[Channel, ...], Meta(max_length=MAX_CHANNELS)] = ()
    accepted: Annotated[tuple[Accepted, ...], Meta(max_length=MAX_ACCEPTED)] = ()
    payments: Annotated[tuple[Paying, ...], Meta(max_length=MAX_PAYMENTS)] = ()

    @property
    def pieces(self) -> tuple[Piece, ...]:
        """The pieces of all kinds."""
        return (*self.channels, *self.accepted, *self.payments)


def notice_of(certificate: Certificate) -> Pieces:
    """Return the message which only says that the sender has the state of this certificate."""
    return Pieces(certificate.state_hash, certificate)
