"""Say that a reply to a proposal comes too late, or that a name's proposal has added no payee."""

from __future__ import annotations

import shlex

from cluster.admin.control.pending import AmountsProposed, PayeeProposed, RemovalProposed
from cluster.admin.dates import local_date
from cluster.admin.policy.payee_views import payee_shown, title_of
from cluster.errors import StateError
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_names import AddedPayee, payees_named
from cluster.protocol.messages.changes.payees import PayeeState
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter

__all__ = ["check_refusal", "in_force_at", "require_open", "why_unnamed"]

_ENDS: dict[str, str] = {
    PayeeState.IN_FORCE: "is already in force",
    PayeeState.CANCELLED: "was cancelled",
    PayeeState.EXPIRED: "has expired",
    PayeeState.NOT_TAKEN: "was not taken by the nodes",
    PayeeState.UPGRADED: "was ended by the upgrade",
    PayeeState.REMOVED: "took effect, and has been undone since",
}


def in_force_at(payee: PayeeProposed) -> list[str]:
    """Return the nodes at which a proposal is in force."""
    return [it.node for it in payee.nodes if it.state == PayeeState.IN_FORCE]


def require_open(payee: PayeeProposed, *, consent: bool) -> None:
    """Raise StateError if a reply could change nothing, because the proposal has ended. Call it before asking."""
    if not consent and "cancel" not in payee.can:
        check_refusal(payee, is_sent=False)
    is_stop = isinstance(payee, RemovalProposed) or (isinstance(payee, AmountsProposed) and payee.is_lowering)
    if consent and is_stop and "consent" in payee.can:
        return  # it may be in force at most nodes, and wait for a second party at one
    is_over = not payee.is_asked if consent else payee.state == PayeeState.EXPIRED and not payee.can
    if is_over and payee.state != PayeeState.PENDING:
        raise StateError(
            f"{title_of(payee)} {_ENDS.get(payee.state, 'has ended')}, so no reply was sent",
            code="reply-too-late",
        )


def check_refusal(payee: PayeeProposed, *, is_sent: bool = True) -> None:
    """Raise StateError if a proposal that was to be stopped is in force at any node."""
    if not (late := in_force_at(payee)):
        return
    rest = [it.node for it in payee.nodes if it.node not in late] if is_sent else []
    where = "every node" if len(late) == len(payee.nodes) else ", ".join(late)
    partly = f", and your refusal can stop it only at {', '.join(rest)}" if rest else ""
    if isinstance(payee, RemovalProposed):
        undo = "to add the payee again, run `assent policy allow`"
    elif isinstance(payee, AmountsProposed):
        undo = "a node's owner undoes it with `assent policy amounts`; `assent freeze --everywhere` stops payments"
    else:
        undo = f"to remove it from every node, run `assent policy disallow {_typed(payee)}`"
    raise StateError(
        f"too late: {title_of(payee)} is already in force at {where}{partly}; {undo}", code="reply-too-late"
    )


def _typed(payee: PayeeProposed) -> str:
    """Return the argument that names an added payee in a command."""
    is_one_address = len(payee.addresses) == 1 and payee.addresses[0].isalnum()
    return payee.addresses[0] if is_one_address else shlex.quote(payee.name) if payee.name else "ADDRESS"


def why_unnamed(book: PayeeBook, name: str, charter: Charter, roster: Roster, wall_ms: int) -> str:
    """Say why the latest proposal of a payee with this name cannot be paid by it, or return "" if there is none."""
    proposed = [it for it in book.named(name) if it.concerns(charter.wallet_id)]
    dossier = max(
        proposed, key=lambda it: (it.state(wall_ms) == PayeeState.PENDING, it.made_at_ms), default=None
    )
    added = [it for it in payees_named(book.board, name) if it.concerns(charter.wallet_id)]
    if dossier is None or (added and dossier.state(wall_ms) in {PayeeState.IN_FORCE, PayeeState.REMOVED}):
        return _why_not_added(added, charter, roster) if added else ""
    payee = payee_shown(dossier, roster, None, wall_ms)
    head = f"{payee.name} cannot be paid by name: the payee that {payee.proposer} proposed as {payee.id[:16]}"
    if payee.state != PayeeState.PENDING:
        return f"{head} {_ENDS.get(payee.state, 'has ended')}; propose it again with `assent policy allow`"
    waits = [f"the consent of {', and '.join(payee.missing)}"] if payee.missing else []
    if (payee.takes_effect_at_ms or 0) > wall_ms + 60_000:
        waits.append(f"its cooldown, until {local_date(payee.takes_effect_at_ms or 0)}")
    return f"{head} still waits for {', and for '.join(waits) or 'the nodes to add it'}"


def _why_not_added(added: list[AddedPayee], charter: Charter, roster: Roster) -> str:
    payee = max(reversed(added), key=lambda it: len(it.listed_at))
    head = f"{payee.name} cannot be paid by name: the payee"
    if len(payee.listed_at) >= charter.t:
        return f"{head} is no single address, or its address has another label here; pay to the address"
    if payee.dropped_at:
        return f"{head} was added, and has been removed since; propose it again with `assent policy allow`"
    nodes = ", ".join(node.name for node in roster.nodes if node.identity in payee.listed_at)
    return f"{head} is in force only at {nodes}, and {charter.t} nodes must have it"
