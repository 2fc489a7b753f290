"""Describe a node's verdict in words, and what must still happen before the node signs."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from assent._client.signing.awaited_words import budget_text, carry_advice, delay_text, lacking_view
from assent._client.signing.events import ABSENCES, IN_THE_APP, with_codes
from cluster.process.clock import system_clock
from cluster.protocol.machine.clock_skew import format_skew
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.signing import NO_REPORT
from cluster.protocol.records.client.payment_terms import DELAY
from cluster.protocol.requests.still_needed import StillNeeded, sentence
from policy.judging.tags import APPROVER_CODES, NODE_BEHIND, awaits_chain, needs_owner
from policy.profile.wording import remaining

if TYPE_CHECKING:
    from cluster.devices.client_views import NodeView

__all__ = ["clock_problem", "decided", "owners_advice", "status_of", "wait_left", "waits_for"]

_DECISIONS = {
    Decision.APPROVE: "approves",
    Decision.ASK: "asks its owner",
    Decision.WAIT: "waits",
    Decision.REFUSE: "refuses",
}


def decided(decision: Decision, codes: Collection[str]) -> str:
    """Describe a node's decision in words, such as `approves` or `asks its owner`."""
    if decision is Decision.WAIT and awaits_chain(codes):
        return f"waits for {lacking_view(codes)}"
    if decision is Decision.WAIT and NODE_BEHIND in codes:
        return "waits until it has caught up"
    if decision is not Decision.ASK or not APPROVER_CODES & set(codes):
        return _DECISIONS[Decision(decision)]
    is_theirs = not needs_owner(codes)
    return "asks the approvers" if is_theirs else "asks its owner and the approvers"


def status_of(node: NodeView) -> str:
    """Describe a node's verdict or why it gave none, or return "" if there is nothing to say yet."""
    if node.reach == "misbehaved":
        return "MISBEHAVED (an invalid partial signature), according to the coordinator"
    if node.verdict is not None:
        return with_codes(decided(node.verdict.decision, node.verdict.codes), node.verdict.codes)
    return clock_problem(node) or ABSENCES.get(node.reach, "")


def clock_problem(node: NodeView) -> str:
    """Say by how much a node's clock is wrong, or return ""."""
    off_ms = node.clock_off_ms(system_clock().wall_ms)
    return f"its clock is {format_skew(off_ms)}; correct it on that device" if off_ms else ""


def wait_left(left_s: int | None) -> str:
    """Describe how long a node still waits for particular signers, or return ""."""
    if not left_s:
        return ""
    return f"signs without the nodes that its policy names in {remaining(left_s * 1000)}, unless one of them rejects it"


def waits_for(
    still: StillNeeded | None, name: str, node: NodeView, request_id: bytes
) -> list[tuple[str, str]]:
    """Return a kind and a sentence for each thing that must still happen before this node signs."""
    if still is None:
        return []
    verdict = node.verdict
    report = verdict.report if verdict else NO_REPORT
    acts = [act for act in still.acts if (report.asks_people if act.kind == "approve" else name in act.names)]
    waits: list[tuple[str, str]] = [(act.kind, sentence(act)) for act in acts]
    if name in still.names("carry"):
        waits.append(("carry", carry_advice(request_id.hex())))
    if still.acts and still.acts[-1] in acts:  # the reasons follow the last act
        waits += [(still.acts[-1].kind, budget_text(used)) for used in still.budgets]
    if verdict and NODE_BEHIND in verdict.codes:
        waits.append(("catch_up", f"{name} must first learn what it missed while it was off or disconnected"))
    elif report.is_catching_up:
        text = f"the delay is over, but {name} must first learn whether anybody has cancelled the payment"
        waits.append(("catch_up", text))
    if still.delay_ends_ms and verdict and (report.delay_ends_s or verdict.signer_wait):
        waits.append((DELAY, delay_text(still.delay_ends_ms)))
    return waits


def owners_advice(names: list[str], on_phones: Collection[str], command: str, some: str) -> str:
    """Say how the owners of `names` approve. `some` is like "1 of " if not all of them must."""
    phones = ", ".join(name for name in names if name in on_phones)
    computers = ", ".join(name for name in names if name not in on_phones)
    if not (phones and computers):
        return f"{IN_THE_APP if phones else command} on {some}{phones or computers}"
    if some:
        return f"for {some}{', '.join(names)}: {command} on {computers}, or {IN_THE_APP} on {phones}"
    return f"{command} on {computers}, and {IN_THE_APP} on {phones}"
