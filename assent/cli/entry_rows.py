"""The text that `assent pending` and `assent requests` share: a proposed payee, and how to answer an entry."""

from __future__ import annotations

import time

from assent.cli.common.output import Output
from assent.events import Level
from cluster.admin.control.pending import (
    AmountsProposed,
    Approvals,
    ChangeShown,
    DecisionResult,
    PayeeProposed,
    RemovalProposed,
    RequestShown,
)
from cluster.admin.dates import local_date
from cluster.errors import one_line

__all__ = ["is_ahead", "lacking_at", "payee_entry", "payee_text", "print_decision", "to_answer", "to_stop"]

_LACKING = {
    "pending": "still waits at",
    "unknown": "not confirmed by",
    "cancelled": "cancelled at",
    "expired": "expired at",
    "removed": "undone since at",
    "upgraded": "ended by the upgrade at",
}


def to_answer(entry_id: str, until_ms: int | None = None) -> str:
    """Return the line that says how to answer an entry, and by when."""
    when = "" if until_ms is None else f", by {local_date(until_ms)}"
    return f"  to answer: `assent approve {entry_id[:16]}` or `assent refuse {entry_id[:16]}`{when}"


def is_ahead(at_ms: int) -> bool:
    """Return True if a time is more than a minute away, so that the reader can still act before it."""
    return at_ms > time.time() * 1000 + 60_000


def to_stop(entry_id: str, earliest_ms: int | None) -> str:
    """Return the line that says how to stop a proposal that cannot take effect before `earliest_ms`."""
    how = f"  to stop it: `assent refuse {entry_id[:16]}`"
    if earliest_ms is None:
        return how
    if is_ahead(earliest_ms):
        return f"{how}, by {local_date(earliest_ms)}"
    return f"{how}, now, since it takes effect as soon as no consent is missing"


def lacking_at(proposal: PayeeProposed) -> list[str]:
    """Name the nodes that have not signed that a proposal is in force, in one phrase for each reason."""
    groups: dict[str, list[str]] = {}
    for node in (node for node in proposal.nodes if node.state != "in-force"):
        groups.setdefault(_LACKING.get(node.state, "not applied at"), []).append(node.node)
    return [f"{phrase} {', '.join(nodes)}" for phrase, nodes in groups.items()]


def expiry_of(proposal: PayeeProposed) -> int | None:
    """Return when a proposal expires, or None for a removal or a lowering, which never do."""
    is_lowering = isinstance(proposal, AmountsProposed) and proposal.is_lowering
    return None if is_lowering or isinstance(proposal, RemovalProposed) else proposal.expires_at_ms


def payee_text(payee: PayeeProposed) -> str:
    """Return a proposal to all nodes, without how to answer it."""
    return "\n".join([f"{payee.kind} {payee.id}", *(f"  {one_line(line)}" for line in payee.lines)])


def payee_entry(payee: PayeeProposed) -> str:
    """Return a proposal to all nodes, with what the reader can do about it."""
    from cluster.admin.policy.late_replies import in_force_at

    rows = [payee_text(payee)]
    if payee.kind != "payee-removal" and (late := in_force_at(payee)):
        rows.append(f"  it is too late to stop it at {', '.join(late)}")
    is_cancelled = payee.state == "cancelled" and all(node.state != "pending" for node in payee.nodes)
    if payee.is_asked:
        rows.append(to_answer(payee.id, expiry_of(payee)))
    elif "cancel" in payee.can and not is_cancelled:
        dues = (
            it.takes_effect_at_ms for it in payee.nodes if it.takes_effect_at_ms and it.state == "pending"
        )
        rows.append(to_stop(payee.id, min(dues, default=None)))
    return "\n".join(rows)


def print_decision(
    output: Output,
    result: DecisionResult,
    approvals: Approvals | None,
    answer: str,
    level: Level,
    change: ChangeShown | None = None,
    *,
    withdrawn: str = "",
) -> None:
    """Print the result of an owner's approval or refusal at a node."""
    matter = result.about
    current = matter.decision if isinstance(matter, RequestShown) else matter.state
    facts: dict[str, object] = {"id": matter.id, "answer": answer, "state": matter.state, "now": current}
    if approvals is not None:
        facts["approvals"] = approvals
    if withdrawn:
        facts["withdrawn"] = withdrawn
    if change is not None:
        facts["destinations"] = change.destinations or []
    if isinstance(matter, PayeeProposed):
        facts["payee"] = matter
    output.give(facts, output.styled(f"{answer} {matter.id}", level))
    if isinstance(matter, PayeeProposed):
        output.talk(payee_text(matter))
