"""Cancel a looser policy or a proposal at a running node, and say whether the other nodes have confirmed that."""

from __future__ import annotations

import time

from msgspec.structs import replace

from assent.cli.common.output import Output
from assent.events import Level
from assent.node import Node
from cluster.admin.control.pending import ChangeShown, DecisionResult, Matter, PayeeProposed
from cluster.admin.policy.late_replies import check_refusal
from cluster.admin.policy.peer_change_words import cancel_lines, is_cancel_unconfirmed
from cluster.errors import StateError, one_line
from cluster.protocol.messages.states import ChangeState

__all__ = ["cancel_at_node", "print_confirmation"]

_RECEIPTS_S, _POLL_S = 2.0, 0.1


def cancel_at_node(node: Node, proposal: ChangeShown | PayeeProposed) -> DecisionResult:
    """Store the owner's cancellation, and wait briefly for the nodes at which the proposal waits.

    Raise StateError if it has taken effect. Repeating an unconfirmed cancellation only checks it again.
    """
    is_repeat = isinstance(proposal, ChangeShown) and is_cancel_unconfirmed(proposal)
    result = DecisionResult(answered=False, about=proposal) if is_repeat else node.refuse(proposal.id)
    current, deadline = result.about, time.monotonic() + _RECEIPTS_S
    while _waits_elsewhere(current) and time.monotonic() < deadline:
        time.sleep(_POLL_S)
        current = next((it for it in node.find(proposal.id) if isinstance(it, type(proposal))), current)
    if isinstance(current, PayeeProposed):
        check_refusal(current)
    elif isinstance(current, ChangeShown) and current.state == ChangeState.IN_FORCE:
        raise StateError(
            f"too late: the change is already in force at {one_line(current.node)}; its owner can set the "
            "earlier policy again, and `assent freeze --everywhere` stops payments",
            code="reply-too-late",
        )
    return replace(result, about=current)


def print_confirmation(output: Output, cancelled: Matter) -> None:
    """Say whether another node has confirmed the cancellation of its looser policy."""
    if not isinstance(cancelled, ChangeShown) or cancelled.own:
        return
    if is_cancel_unconfirmed(cancelled):
        output.talk("\n".join(cancel_lines(cancelled)), Level.WARNING)
    else:
        output.talk(f"{one_line(cancelled.node)} has confirmed that the change has ended")


def _waits_elsewhere(proposal: Matter) -> bool:
    if isinstance(proposal, PayeeProposed):
        return any(node.state == "pending" for node in proposal.nodes)
    return isinstance(proposal, ChangeShown) and is_cancel_unconfirmed(proposal)
