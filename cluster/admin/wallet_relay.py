"""Serves the commands with which a node's owner uses the wallet service on the coordinator's device."""

from __future__ import annotations

from cluster.admin.replies import WalletCall
from cluster.admin.requests import GetWalletCall, StartWalletCall
from cluster.errors import PeerError, StateError, UsageError
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.hello import too_old_text
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES, WalletRelay
from cluster.protocol.requests.phone_requests import PhoneRequest, needs_owner, write_phone_request
from cluster.signer.node.node import Node

__all__ = ["may_move_funds", "poll_call", "start_call"]

MAX_CALLS = 32
"""The most calls whose replies a node keeps. The oldest is dropped first."""


def may_move_funds(request: StartWalletCall) -> bool:
    """Return True if only the owner may make this request to the wallet service."""
    return needs_owner(_parsed(request).wish)


def _parsed(request: StartWalletCall) -> PhoneRequest:
    try:
        return decode(request.request, PhoneRequest)
    except ValueError:
        raise UsageError("request must be a request to the wallet service", code="invalid-field") from None


def start_call(node: Node, request: StartWalletCall, now: Now, entropy: bytes) -> tuple[WalletCall, Step]:
    """Sign a request to the wallet service as this node, and send it to the first coordinator."""
    parsed = _parsed(request)
    _check_coordinator(node)
    question = write_phone_request(parsed, node.identity, node.roster)
    if len(question) > MAX_RELAYED_BYTES:
        raise UsageError("the payment is too large to relay; split it", code="relay-too-large")

    def send(turn: Turn) -> None:
        call_id = turn.random()
        node.wallet_calls[call_id] = None
        turn.send(Kind.WALLET_RELAY, turn.coordinators[0], WalletRelay(question), session_id=call_id)

    step = node.visited(send, now, entropy)
    while len(node.wallet_calls) > MAX_CALLS:
        del node.wallet_calls[next(iter(node.wallet_calls))]
    return WalletCall(next(reversed(node.wallet_calls)).hex(), "sent", question.hex()), step


def _check_coordinator(node: Node) -> None:
    """Raise PeerError unless the first coordinator has greeted, and its release is not too old."""
    coordinator, sync = node.roster.coordinators[0], node.members.sync
    if coordinator.identity in sync.unable:
        raise PeerError(too_old_text(coordinator.name), code="upgrade-needed")
    if not sync.has_greeted(coordinator.identity):
        raise PeerError(f"{coordinator.name} has not answered yet", code="coordinator-unreachable")


def poll_call(node: Node, request: GetWalletCall) -> WalletCall:
    """Report the progress of a request to the wallet service. Raise StateError if the node no longer knows it."""
    if request.id not in node.wallet_calls:
        raise StateError(
            "the node restarted before the first device answered; run the command again", code="relay-lost"
        )
    reply = node.wallet_calls[request.id]
    if reply is None:
        return WalletCall(request.id.hex(), "sent", "")
    if reply.state != "forwarded":
        del node.wallet_calls[request.id]
    return WalletCall(request.id.hex(), reply.state, reply.answer.hex())
