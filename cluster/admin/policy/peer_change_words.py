"""Words what the owner of a node can do about another node's looser policy, besides answering it."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.admin.control.pending import ChangeShown
from cluster.errors import one_line
from cluster.protocol.messages.states import ChangeState
from policy.profile.change_rule import ANY_NODE

__all__ = ["cancel_lines", "is_cancel_unconfirmed"]


def is_cancel_unconfirmed(change: ChangeShown) -> bool:
    """Return True if this owner or approver has cancelled a change, and its node has not confirmed that."""
    return change.state == ChangeState.CANCELLED and (change.is_announced or change.heard is False)


def cancel_lines(change: ChangeShown) -> Iterator[str]:
    """Yield why the reader cannot cancel another node's change, or cannot be sure how it stands."""
    node = one_line(change.node)
    if is_cancel_unconfirmed(change):
        yield f"you cancelled it, but {node} has not confirmed that yet; it does so once your answer reaches it"
    elif change.cancelled_by:
        yield f"{one_line(' and '.join(change.cancelled_by))} cancelled it, but {node} has not confirmed that yet"
    elif change.cancellers is None:
        return
    elif "cancel" not in (change.can or ()):
        yield f"this device cannot cancel it, because the policy of {node} does not allow that"
        yield f"to stop it: cancel it on {one_line(' or '.join(change.cancellers))}"
        yield (
            f"if {node} may be stolen: freeze the wallet and suspend {node} (`assent pages rescue-everything`); "
            "this device's own policy does not change"
        )
        yield f"to let every node cancel in future: add {ANY_NODE} to `change.cancel` in the policy of {node}"
