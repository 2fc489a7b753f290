"""Serves the commands with which a node's owner uses the wallet service, through any coordinator."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from cluster.admin.control.replies import WalletCall
from cluster.admin.control.requests import GetWalletCall, StartWalletCall
from cluster.errors import PeerError, StateError, UsageError
from cluster.protocol.machine.member_sync import SILENT_AFTER_MS
from cluster.protocol.machine.pacing import transfer_ms
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.wallet_relay import (
    MAX_RELAYED_BYTES,
    WalletRelay,
    WalletRelayReply,
    likeliest_failure,
)
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    Result,
    needs_owner,
    open_result,
    write_phone_request,
)
from cluster.protocol.requests.service.wallet_payloads import Failed
from cluster.signer.node.node import Node

__all__ = ["NodeCalls", "may_move_funds"]

MAX_CALLS = 32
"""The most calls whose replies a node keeps. The oldest is dropped first."""

ACKNOWLEDGE_MS = 2_000
ANSWER_MS = 10_000
"""How long a coordinator has to acknowledge a call, and to answer it, before the next one is asked as well."""

SILENT_MS = 6_000
"""How long another coordinator's failure is held back for one that has not acknowledged."""


def may_move_funds(request: StartWalletCall) -> bool:
    """Return True if only the owner may make this request to the wallet service."""
    return needs_owner(_parsed(request).wish)


def _parsed(request: StartWalletCall) -> PhoneRequest:
    try:
        return decode(request.request, PhoneRequest)
    except ValueError:
        raise UsageError("request must be a request to the wallet service", code="invalid-field") from None


@dataclass(slots=True)
class _Attempt:
    coordinator: bytes
    session_id: bytes
    arrives_ms: int
    reply: WalletRelayReply | None = None
    result: Result | None = None

    @property
    def is_over(self) -> bool:
        return self.reply is not None and self.reply.state != "forwarded"

    def is_late(self, now_ms: int) -> bool:
        return now_ms - self.arrives_ms >= (ACKNOWLEDGE_MS if self.reply is None else ANSWER_MS)

    def is_silent(self, now_ms: int) -> bool:
        return self.reply is None and now_ms - self.arrives_ms >= SILENT_MS


@dataclass(slots=True)
class _Call:
    """One signed request. Every coordinator gets the same bytes, which the service carries out at most once."""

    question: bytes
    needs_owner: bool
    untried: list[bytes]
    attempts: list[_Attempt] = field(default_factory=list)

    def answered(self) -> _Attempt | None:
        """Return the attempt whose answer settles the call, or None.

        A refused confirmation settles it only if all attempts were refused. Another may have reached a second copy
        of the client, which has stored the payment, and a command that is refused drafts the payment again.
        """
        valid = [attempt for attempt in self.attempts if attempt.result is not None]
        accepted = [attempt for attempt in valid if not isinstance(attempt.result, Failed)]
        is_in_doubt = self.needs_owner and len(valid) < len(self.attempts)
        return next(iter(accepted if accepted or is_in_doubt else valid), None)


class NodeCalls:
    """A node's open calls. Each goes to one coordinator after another, while its command polls."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._calls: dict[bytes, _Call] = {}
        self._last_answered = b""

    def start(self, request: StartWalletCall, now: Now, entropy: bytes) -> tuple[WalletCall, Step]:
        """Sign a request to the wallet service as this node, and send it."""
        node, parsed = self._node, _parsed(request)
        coordinators = self._coordinators()
        question = write_phone_request(parsed, node.identity, node.roster)
        if len(question) > MAX_RELAYED_BYTES:
            raise UsageError("the payment is too large to relay; split it", code="relay-too-large")
        call = _Call(question, needs_owner(parsed.wish), coordinators)
        step = node.visited(partial(self._send, call), now, entropy)
        call_id = call.attempts[0].session_id
        self._calls[call_id] = call
        if len(self._calls) > MAX_CALLS:
            self._forget(next(iter(self._calls)))
        return WalletCall(call_id.hex(), "sent", question.hex()), step

    def poll(self, request: GetWalletCall, now: Now, entropy: bytes) -> tuple[WalletCall, Step | None]:
        """Report a call's progress, and ask the next coordinator if that is due. Raise StateError if it is unknown."""
        if (call := self._calls.get(request.id)) is None:
            raise StateError(
                "the node restarted before the first device answered; run the command again",
                code="relay-lost",
            )
        self._read_replies(call)
        if (outcome := self._outcome(call, now.monotonic_ms)) is not None:
            self._forget(request.id)
            return WalletCall(request.id.hex(), outcome.state, outcome.answer.hex(), outcome.host), None
        step, last = None, call.attempts[-1]
        if call.untried and (last.is_over or last.is_late(now.monotonic_ms)):
            step = self._node.visited(partial(self._send, call), now, entropy)
        state = "forwarded" if any(attempt.reply for attempt in call.attempts) else "sent"
        return WalletCall(request.id.hex(), state, ""), step

    def _coordinators(self) -> list[bytes]:
        """Return the coordinators to try, in order. Raise PeerError unless one has greeted with this release."""
        entries, sync = self._node.roster.coordinators, self._node.members.sync
        heard_ms = sync.heard_ms()
        if greeted := [entry.identity for entry in entries if entry.identity in heard_ms]:
            lately_ms = max(heard_ms[key] for key in greeted) - SILENT_AFTER_MS
            return sorted(greeted, key=lambda key: (heard_ms[key] < lately_ms, key != self._last_answered))
        if all(entry.identity in sync.gate.refused for entry in entries):
            raise PeerError(sync.gate.text(entries[0].identity), code="upgrade-needed")
        raise PeerError("no coordinator has answered yet", code="coordinator-unreachable")

    def _send(self, call: _Call, turn: Turn) -> None:
        # Each coordinator gets an id of its own, so that none can reply in the place of another.
        attempt = _Attempt(
            call.untried.pop(0), turn.random(), turn.now.monotonic_ms + transfer_ms(len(call.question))
        )
        call.attempts.append(attempt)
        self._node.wallet_calls[attempt.session_id] = None
        turn.send(
            Kind.WALLET_RELAY, attempt.coordinator, WalletRelay(call.question), session_id=attempt.session_id
        )

    def _read_replies(self, call: _Call) -> None:
        for attempt in (attempt for attempt in call.attempts if not attempt.is_over):
            reply = attempt.reply = self._node.wallet_calls[attempt.session_id]
            if reply is not None and reply.state == "answered":
                with suppress(PeerError):
                    attempt.result = open_result(reply.answer, call.question, self._node.roster)[1]

    def _outcome(self, call: _Call, now_ms: int) -> WalletRelayReply | None:
        if (answered := call.answered()) is not None:
            self._last_answered = answered.coordinator
            return answered.reply
        if call.untried or not all(attempt.is_over or attempt.is_silent(now_ms) for attempt in call.attempts):
            return None
        if any(attempt.result is not None for attempt in call.attempts):  # a refusal that is in doubt
            return WalletRelayReply("timeout")
        replies = [attempt.reply for attempt in call.attempts if attempt.reply is not None]
        return likeliest_failure(replies) if replies else None

    def _forget(self, call_id: bytes) -> None:
        for attempt in self._calls.pop(call_id).attempts:
            del self._node.wallet_calls[attempt.session_id]
