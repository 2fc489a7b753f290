"""Reads a host's status, and fetches its state if that comes in pieces."""

from __future__ import annotations

from msgspec.structs import replace

from assent._client.channels.listing import invalid_account, verified
from cluster.errors import PeerError
from cluster.features.channels.protocol.clients.requests import Request, Status
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.members.transfer import Assembly
from cluster.protocol.wallets.wallet import Wallet
from lightning.log.pieces import joined, pieces_of
from lightning.log.state import State
from lightning.values import Refusal, decode

__all__ = ["StatusReader"]


class StatusReader:
    """Turns a host's replies into a verified status. It asks only for the pieces that its last state lacks."""

    def __init__(self) -> None:
        self._held, self._held_hash = State(), b""
        self._status: Status | None = None
        self._assembly: Assembly | None = None

    def begin(self, wallet: Wallet, payload: bytes) -> Status | Request:
        """Take the reply to a request. Return its status, or the request whose reply `add` needs next.

        Raises Misbehaviour if the reply is invalid.
        """
        try:
            status = decode(payload, Status)
        except ValueError as fault:
            raise invalid_account(fault) from None
        if not status.in_pieces or status.certificate is None:
            return verified(wallet, status)
        if status.certificate.state_hash == self._held_hash:
            return verified(wallet, replace(status, state=self._held, in_pieces=False))
        self._status, self._assembly = status, None
        return Request(AskPieces(status.certificate.state_hash, head=True))

    def add(self, wallet: Wallet, payload: bytes) -> Status | Request:
        """Take pieces, and go on as `begin` does. Raise PeerError if the host no longer has the state."""
        assert self._status is not None  # `begin` has asked for these
        try:
            assembly = self._with(wallet, self._status, decode(payload, Pieces))
        except (ValueError, Refusal) as fault:
            raise invalid_account(fault) from None
        if assembly.missing:
            return Request(
                AskPieces(assembly.certificate.state_hash, places=tuple(assembly.missing.values()))
            )
        self._held, self._held_hash = joined(assembly.head, assembly.found), assembly.certificate.state_hash
        return verified(wallet, replace(self._status, state=self._held, in_pieces=False))

    def _with(self, wallet: Wallet, status: Status, part: Pieces) -> Assembly:
        if part.certificate is None:
            raise PeerError(
                "the host stopped sending the channels' state, as it does when it restarts; run this command again",
                code="channel-host-unreachable",
            )
        if self._assembly is None:
            if part.head is None or status.certificate is None:
                raise ValueError("it withholds the head of the state")
            self._assembly = Assembly(group_of(wallet), part.head, status.certificate)
            self._assembly.add(pieces_of(self._held).values())
            return self._assembly
        lacking = len(self._assembly.missing)
        self._assembly.add(part.pieces)
        if len(self._assembly.missing) == lacking:
            raise ValueError(f"it withholds {lacking} pieces of the state")
        return self._assembly
