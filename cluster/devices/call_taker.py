"""A wallet service's side of the relay: it offers itself to coordinators, and takes their calls. It does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from typing import NamedTuple

from cluster.errors import AuthenticationError
from cluster.protocol.machine.release_gate import ReleaseGate
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import (
    BadMessage,
    Identity,
    Message,
    MessageSigner,
    MessageVerifier,
    header_of,
    open_message,
)
from cluster.protocol.messages.hello import GREET_BACK, RELEASE_ID
from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Hello, Kind
from cluster.protocol.messages.wallet_relay import (
    OFFER_EVERY_MS,
    ServiceOffer,
    ServiceRelay,
    WalletRelayReply,
)
from cluster.protocol.records.log import Head
from cluster.protocol.requests.service.phone_requests import read_phone_request
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.scheme_table import SCHEMES

MAX_OPEN = 8
"""The most calls of one device through one coordinator, so that neither can use up the share of another."""

_READ_KINDS = frozenset({Kind.HELLO, Kind.SERVICE_RELAY})


class TakenCall(NamedTuple):
    """A device's verified request, and the coordinator that waits for the reply."""

    coordinator: bytes
    id: bytes
    device: bytes
    request: bytes


class CallTaker:
    """The state machine of one run of a wallet service. Its owner keeps `roster` up to date."""

    def __init__(
        self, roster: Roster, roster_digest: bytes, identity: Identity, boot_id: bytes, offer: ServiceOffer
    ) -> None:
        self.roster = roster
        self.may_lack_links = False
        """Set when a coordinator restarts, as it does after each change of members, or relays an unknown device."""
        self._roster_digest = roster_digest
        self._offer = offer
        self._signer = MessageSigner(identity, roster.cluster_id, boot_id)
        self._verifier = MessageVerifier.of(roster.cluster_id, identity.public)
        self._gate = ReleaseGate(RosterStore(roster.first, identity.public))
        self._boot_ids: dict[bytes, bytes] = {}
        self._due_ms: dict[bytes, int] = {}
        self._open = Counter[tuple[bytes, bytes]]()
        self._new: list[TakenCall] = []

    def connected(self, coordinator: bytes) -> None:
        """Greet a coordinator at the next tick, since it may have returned as another release."""
        self._gate.admitted.discard(coordinator)
        self._due_ms[coordinator] = 0

    def keep_only(self, coordinators: Collection[bytes]) -> None:
        """Stop sending offers to any other coordinator."""
        self._due_ms = {key: due_ms for key, due_ms in self._due_ms.items() if key in coordinators}

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Send the greetings and offers that are due."""
        return self._end(Turn(now, entropy, Head(), self._signer))

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """Handle a greeting or a call. All else is meant for the client's other connections, and is not verified."""
        return self._gate.deliver(self._receive_one, sender, message, signature, now, entropy)

    def _receive_one(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        turn = Turn(now, entropy, Head(), self._signer)
        with suppress(BadMessage):
            if sender in self._due_ms and header_of(message).kind in _READ_KINDS:
                self._gate.check(sender, message, signature, turn)
                opened = open_message(message, signature, sender)
                self._verifier.check(opened.header, now.wall_ms)
                self._handle(opened, turn)
        return self._end(turn)

    def take_new(self) -> list[TakenCall]:
        """Return the calls that arrived since the last time. Pass each to `finish` exactly once."""
        new, self._new = self._new, []
        return new

    def finish(self, call: TakenCall, reply: WalletRelayReply, now: Now, entropy: bytes) -> Step:
        """Send the outcome of a call."""
        turn = Turn(now, entropy, Head(), self._signer)
        self._open[call.coordinator, call.device] -= 1
        turn.send(Kind.SERVICE_REPLY, call.coordinator, reply, request_id=call.id)
        return self._end(turn)

    def _handle(self, message: Message, turn: Turn) -> None:
        header, body = message.header, message.body
        if isinstance(body, Hello):
            self._due_ms[header.sender] = 0
            if header.request_id == GREET_BACK:
                self.connected(header.sender)
            self.may_lack_links |= self._boot_ids.get(header.sender, header.boot_id) != header.boot_id
            self._boot_ids[header.sender] = header.boot_id
        elif isinstance(body, ServiceRelay) and body.service == self._signer.boot_id:
            turn.reply(
                message, Kind.SERVICE_REPLY, self._take(header.sender, header.request_id, body.request)
            )

    def _take(self, coordinator: bytes, call_id: bytes, request: bytes) -> WalletRelayReply:
        try:
            device, _ = read_phone_request(request, self.roster)
        except AuthenticationError:
            self.may_lack_links = True
            return WalletRelayReply("unreadable")
        if self._open[coordinator, device] >= MAX_OPEN:
            return WalletRelayReply("busy")
        self._open[coordinator, device] += 1
        self._new.append(TakenCall(coordinator, call_id, device, request))
        return WalletRelayReply("forwarded")

    def _end(self, turn: Turn) -> Step:
        now = turn.now
        for coordinator in [key for key, due_ms in self._due_ms.items() if due_ms <= now.monotonic_ms]:
            self._due_ms[coordinator] = now.monotonic_ms + OFFER_EVERY_MS
            if coordinator not in self._gate.admitted:
                hello = Hello(PROTOCOL_VERSION, SCHEMES, self._roster_digest, 0, NO_ID, now.wall_ms, ())
                turn.send(Kind.HELLO, coordinator, hello, session_id=RELEASE_ID)
            else:
                turn.send(Kind.SERVICE_OFFER, coordinator, self._offer)
        return turn.step(min(self._due_ms.values(), default=None))
