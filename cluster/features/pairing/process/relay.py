"""A coordinator's relay between an inviter and a newcomer, and its answers to devices that lack its link.

The relay keeps only each side's newest message. It is not trusted: the confirmation codes expose any tampering.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from cluster.features.pairing.protocol.admission.invitation import guest_key
from cluster.features.pairing.protocol.admission.inviter import INVITATION_MS
from cluster.features.pairing.protocol.admission.messages import MAX_NEWCOMER_BYTES
from cluster.features.pairing.protocol.admission.vacancies import MAX_PLACES
from cluster.features.pairing.protocol.gateway import PairingSeal
from cluster.io.transport import Arrived, CoordinatorEndpoint, CoordinatorLinks, Frame
from cluster.protocol.keys.sealed import NONCE_BYTES
from cluster.protocol.members.carrying import members_for
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Member
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.unsigned import (
    UNSIGNED,
    Carried,
    Invite,
    Relayed,
    read_unsigned,
)

__all__ = ["IDLE_S", "Relay", "RelayingLinks"]

IDLE_S = 30.0
"""An invitation ends when its inviter's command has been silent for this long."""

PAUSE_S = 0.1
"""The least time between two answers to one key, since a small request can have a large reply."""


@dataclass(slots=True)
class _Invitation:
    inviter: bytes
    seal: PairingSeal
    guest_key: bytes
    inviter_key: bytes
    ends_at_s: float
    heard_at_s: float
    from_inviter: bytes = field(default=b"", repr=False)
    from_newcomer: bytes = field(default=b"", repr=False)

    def answer_newcomer(self, message: bytes) -> bytes:
        if 0 < len(message) <= MAX_NEWCOMER_BYTES:
            self.from_newcomer = message
        return self.from_inviter


class Relay:
    """The open invitations, a few for each inviter, so that nobody can crowd out another's. Any thread may call it."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock, self._lock = clock, threading.Lock()
        self._open: list[_Invitation] = []

    def open(self, inviter: bytes, invite: Invite, taken: frozenset[bytes]) -> None:
        """Open an invitation, unless it would use a key that is `taken` or in another invitation.

        It replaces the inviter's earlier ones. A further one replaces only the oldest, if there are too many.
        """
        keys, now_s = {guest_key(invite.secret).public, invite.inviter_key}, self._clock()
        with self._lock:
            used = {key for other in self._open for key in (other.guest_key, other.inviter_key)}
            if len(keys) == 2 and not keys & (taken | used):
                (guest,) = keys - {invite.inviter_key}
                ends_at_s = now_s + INVITATION_MS / 1000 + IDLE_S
                own = [held for held in self._open if held.inviter == inviter]
                kept = own[1 - MAX_PLACES :] if invite.is_further else []
                new = _Invitation(
                    inviter, PairingSeal(invite.secret), guest, invite.inviter_key, ends_at_s, now_s
                )
                self._open = [*(held for held in self._open if held.inviter != inviter), *kept, new]

    def keys(self, may_invite: Callable[[bytes], bool]) -> set[bytes]:
        """End the invitations that are over or whose inviter has left, and return the transport keys of the rest."""
        now_s = self._clock()
        with self._lock:
            self._open = [
                held
                for held in self._open
                if now_s < min(held.ends_at_s, held.heard_at_s + IDLE_S) and may_invite(held.inviter)
            ]
            return {key for held in self._open for key in (held.guest_key, held.inviter_key)}

    def answer(self, key: bytes, message: bytes) -> bytes | None:
        """Keep the message that came with this transport key. Return the other side's, or None for an unknown key."""
        with self._lock:
            for held in self._open:
                if key == held.guest_key:
                    return held.answer_newcomer(message)
                if key == held.inviter_key:
                    held.from_inviter, held.heard_at_s = message, self._clock()
                    return held.from_newcomer
        return None

    def answer_phone(self, sealed: bytes) -> bytes | None:
        """Return the encrypted reply to a phone's encrypted message, or None if it is for no open invitation."""
        with self._lock:
            for held in self._open:
                if (message := held.seal.read_question(sealed)) is not None:
                    return held.seal.answer(held.answer_newcomer(message), os.urandom(NONCE_BYTES))
        return None


class RelayingLinks(CoordinatorLinks):
    """A coordinator's connections. Unsigned requests are answered here, and never reach the state machine."""

    def __init__(
        self,
        endpoint: CoordinatorEndpoint,
        roster_store: RosterStore,
        relay: Relay,
        dismissed: Iterable[Member] = (),
    ) -> None:
        """Serve the stored roster and `dismissed`, whose keys `endpoint` allows, and the invitations in `relay`."""
        roster = roster_store.roster
        peers = {
            peer.identity: peer.transport for peer in roster.reachable if peer not in roster.coordinators
        }
        former = {member.identity: member.transport for member in dismissed}
        super().__init__(endpoint, peers | former)
        self._dismissed = frozenset(former.values())
        self._roster_store, self._relay = roster_store, relay
        self._taken = frozenset(peer.transport for peer in roster.reachable) | self._dismissed
        self._invited: set[bytes] = set()
        self._answered_at_s: dict[bytes, float] = {}

    def receive(self) -> list[Arrived]:
        """Return the signed messages of the roster's members."""
        arrived = []
        for frame in self._endpoint.receive():
            if frame.signature == UNSIGNED:
                if frame.peer not in self._dismissed:
                    self._answer(frame)
            elif frame.peer in self._identity_of:
                arrived.append(Arrived(self._identity_of[frame.peer], frame.letter, frame.signature))
        self._admit(self._relay.keys(self._roster_store.may_vote) - self._taken)
        return arrived

    def _answer(self, frame: Frame) -> None:
        now_s = time.monotonic()
        if now_s < self._answered_at_s.get(frame.peer, 0.0) + PAUSE_S:
            return
        self._answered_at_s[frame.peer] = now_s
        request, sender = read_unsigned(frame.letter, frame.signature), self._identity_of.get(frame.peer)
        if sender is None:
            if (
                isinstance(request, Relayed)
                and (reply := self._relay.answer(frame.peer, request.message)) is not None
            ):
                # A second device with this invitation shares the rate limit, and must learn that it comes too late.
                self._endpoint.send(frame.peer, encode(Relayed(reply)), UNSIGNED, to_all=True)
        elif isinstance(request, Invite) and self._roster_store.may_vote(sender):
            self._relay.open(sender, request, self._taken)
        elif isinstance(request, Carried):
            links = members_for(self._roster_store, request.members.inventory, with_statements=False)
            self._endpoint.send(frame.peer, encode(Carried(links)), UNSIGNED)

    def _admit(self, invited: set[bytes]) -> None:
        for key in invited - self._invited:
            self._endpoint.allow(key, "an invitation")
        for key in self._invited - invited:
            self._endpoint.revoke(key)
            self._answered_at_s.pop(key, None)
        self._invited = invited
