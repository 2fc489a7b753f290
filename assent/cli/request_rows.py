"""The lines that every approver's terminal shows about a request: names, the note, and who has answered."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Iterator, Sequence

from assent._client.signing.awaited_words import (
    awaited_line,
    budget_text,
    carry_advice,
    lacking_view,
    still_condition,
    still_text,
)
from assent.cli.common.output import Output
from assent.events import Level
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.control.pending import ApprovalEnds, Approvals, ProofShown, RequesterSays, RequestShown
from cluster.admin.dates import local_date
from cluster.admin.signing.payee_lines import claim_line, closing_lines, is_warning, payment_lines
from cluster.errors import one_line
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.payees.shown import Payment
from policy.judging.tags import HOURS, NODE_BEHIND, awaits_chain
from policy.profile.wording import duration, remaining, sats, share

__all__ = [
    "AFTER_PROOF",
    "after_rejection",
    "approval_rows",
    "carry_rows",
    "origin_row",
    "people_in",
    "print_addresses",
    "request_rows",
    "closing_rows",
    "spend_rows",
    "spend_rows_of",
    "status_rows",
    "with_levels",
]

AFTER_PROOF = "once enough nodes approve, `assent prove` on the requesting device gives the proof"

_ENDED = {
    "may-be-signed": "this node has signed",
    "refused": "refused by this node",
    "closed": "ended; this node did not sign",
    "final": "signed",
    "booked": "approved by this node, and counted towards its budgets; the host may now pay it",
}

_OPEN = {
    "approve": "approved by this node, which signs once enough others approve",
    "ask": "waiting for approval",
    "wait": "waiting for the policy's delay",
    "refuse": "refused by this node",
}


def request_rows(
    request: RequestShown, people: Collection[str], *, lists_all: bool = False
) -> list[tuple[str, Level]]:
    """Return the lines that describe a request at a node, each with its colour level."""
    rows = [] if request.proof else [f"{origin_row(request)}, state {request.state}"]
    rows += [*spend_rows_of(request, lists_all=lists_all), *_balance_rows(request)]
    rows += [f"  match words: {request.match_words}"] if request.match_words else []
    rows += status_rows(request, people)
    level = Level.REFUSAL if request.decision == "refuse" else Level.WARNING
    reasons = [(f"  why: {one_line(reason)}", level) for reason in request.reasons]
    return with_levels(rows, request.warnings or ()) + reasons + closing_rows(request.payments or ())


def closing_rows(payments: Sequence[Payment]) -> list[tuple[str, Level]]:
    """Return the lines that stand last before an owner decides."""
    return [(f"  {line}", Level.WARNING) for line in closing_lines(payments)]


def with_levels(rows: Iterable[str], warnings: Iterable[str]) -> list[tuple[str, Level]]:
    """Return each line of a request with its colour level."""
    warning_rows = {f"  {one_line(line)}" for line in warnings}
    return [(row, Level.WARNING if row in warning_rows or is_warning(row) else Level.INFO) for row in rows]


def _balance_rows(request: RequestShown) -> list[str]:
    """Show the balance that the policy used, and the share of it that leaves, rounded up as the policy does."""
    if (balance := request.balance) is None:
        return []
    least, most = ("at least ", "at most ") if balance.is_lower_bound else ("", "")
    source = "the oracles" if balance.from_oracles else "the backend"
    row = f"  balance: {least}{sats(balance.sats)} according to {source}"
    if balance.sats > 0:
        leaving_sats = (request.sent_sats or 0) + (request.fee_sats or 0)
        row += f"; with its fee this takes {most}{share(-(-leaving_sats * 10_000 // balance.sats))}"
    return [row]


def spend_rows(
    lines: Sequence[str], payments: Sequence[Payment], says: RequesterSays | None, *, lists_all: bool = False
) -> list[str]:
    """Return the `lines` that describe a transaction, with who each payee is, and the note.

    A batch shows only what is new or has changed, unless `lists_all` is set.
    """
    before, after, described = list[str](), list[str](), list[list[str]]()
    for line in map(one_line, lines):
        if len(described) < len(payments) and _is_about(line, payments[len(described)]):
            described.append([line])
        elif described and not after and line.startswith(" "):
            described[-1].append(line)
        else:
            (after if described else before).append(line)
    rows = [*before, *payment_lines(payments, described, lists_all=lists_all), *after]
    rows += [claim_line("note", says.note)] if says and says.note else []
    rows += [claim_line("entered on", says.origin)] if says and says.origin else []
    return [f"  {row}" for row in rows]


def _is_about(line: str, payee: Payment) -> bool:
    # Of a script, a line has only the first 24 bytes.
    return line.startswith("pay ") and payee.to.removeprefix("script:")[:48] in line


def spend_rows_of(request: RequestShown, *, lists_all: bool = False) -> list[str]:
    """Return `spend_rows` for a node's description of a request. A proof comes with its wallet and its requester."""
    rows = spend_rows(request.lines, request.payments or (), request.requester_says, lists_all=lists_all)
    return [origin_row(request), *rows] if request.proof else rows


def origin_row(request: RequestShown) -> str:
    """Return the line that names a request's wallet and client."""
    return f"  wallet {request.wallet}, from client {request.client}"


def status_rows(request: RequestShown, people: Collection[str]) -> list[str]:
    """Return a request's status at a node, who has answered, and where to find the number that approval needs."""
    status = _ENDED.get(request.state) or _OPEN.get(request.decision, request.decision)
    if request.state == "open" and awaits_chain(request.codes):
        status = f"waiting for {lacking_view(request.codes)}; `assent status` says why"
    if request.state == "open" and NODE_BEHIND in request.codes:
        status = "waiting until this node has caught up; `assent status` says why"
    if request.state == "open" and HOURS in request.codes:
        status = "waiting for the days and hours in which the policy allows it"
    if request.state == "open" and UNPROVEN in request.codes:
        status = "waiting for its peers to confirm this node's records; `assent status` names them"
    if request.payment_progress:
        status = f"ended; the payment through channels {'is paid' if request.payment_progress == 'paid' else 'failed'}"
    rows = [f"  status: {status}"]
    if request.state == "open":
        rows.append(f"  expires: {local_date(request.expires_at_ms)}")
    if request.approvals is not None:
        rows += approval_rows(request.approvals, people)
    rows += carry_rows(request, request.approvals)
    if request.number and request.state == "open":
        shown_by = f"`assent pay` and `assent payments {request.id[:16]}` show"
        if request.note == "rescue":  # without a coordinator, it is no payment until it is signed
            shown_by = "`assent rescue` shows"
        if request.proof is not None:
            shown_by = "`assent prove` shows"
        elsewhere = "" if request.proof else ", or on the device that started the payment"
        rows.append(
            f"  number: approving takes the six digits that {shown_by} on {request.client}{elsewhere}"
        )
    return rows


def carry_rows(request: RequestShown, approvals: Approvals | None) -> list[str]:
    """Say how a request gets to the air-gapped signer that must sign it, and when others can sign instead."""
    if approvals is None or approvals.still is None or not approvals.still.names("carry"):
        return []
    rows = [f"  to take it there: {carry_advice(request.id)}"]
    if request.awaited_roles and request.awaited_ms:
        roles = " and ".join(request.awaited_roles)
        rows.append(f"  the other devices can sign without {roles} in {remaining(request.awaited_ms)}")
    return rows


def print_addresses(output: Output, request_id: str, proof: ProofShown | None) -> None:
    """List the addresses of a proof that has several, with `--verbose`."""
    if proof is not None and len(proof.addresses) > 1:
        output.talk(
            "\n  ".join([f"\nthe addresses of request {request_id[:16]}:", *proof.addresses]), Level.DETAIL
        )


def people_in(shown: MembersShown | None) -> frozenset[str]:
    """Return the names of the approvers among the members, if those are known."""
    return frozenset(member.name for member in (shown.members if shown else ()) if member.kind == "person")


def _end_rows(ends: ApprovalEnds | None) -> Iterator[str]:
    if ends is None:
        return
    for name, end_ms in ends.at_ms.items():
        yield f"  the approval of {name} counts until {local_date(end_ms)}"
    lasts_ms, now_ms = ends.next_lasts_ms, time.time_ns() // 1_000_000
    if lasts_ms is not None and now_ms + lasts_ms < ends.request_ms:
        yield f"  if you approve now, that counts for {duration(lasts_ms)}, until {local_date(now_ms + lasts_ms)}"


def approval_rows(approvals: Approvals, people: Collection[str]) -> list[str]:
    """Return a line for each kind of answer, with the nodes and approvers that gave it.

    The approvals of `people` have their own line, because they do not count towards the nodes that must sign.
    If it is known who must still act, that takes the place of all who have not approved.
    """
    needed = approvals.nodes_needed
    nodes = [name for name in approvals.approved if name not in people]
    groups = {
        "people who approved": [name for name in approvals.approved if name in people],
        "approvals that no longer count, and can be given again": approvals.lapsed,
        "refused by": approvals.refused,
        "suspended, so not counted": approvals.suspended,
    }
    if (still := approvals.still) is not None and not still.names("unknown"):
        rows = [
            f"  {title}: {', '.join(names)}"
            for title, names in {"approved by": nodes, **groups}.items()
            if names
        ]
        awaited = still_text(still) or "nothing; the nodes are signing"
        rows += _end_rows(approvals.ends)
        rows.append(f"  {awaited_line(awaited, still_condition(still))}")
        return [*rows, *(f"  {budget_text(used)}" for used in still.budgets)]
    groups |= {
        "waiting for a delay": approvals.delayed,
        "no approval yet from": approvals.missing,
        "not known on this device": approvals.unknown,
    }
    return [
        f"  approved by: {', '.join(nodes) or 'no node yet'} "
        f"(it takes {needed} node{'' if needed == 1 else 's'})"
        if nodes or not approvals.unknown
        else f"  it takes the approval of {needed} node{'' if needed == 1 else 's'}",
        *(f"  {title}: {', '.join(names)}" for title, names in groups.items() if names),
        *_end_rows(approvals.ends),
        *([] if still is None else [f"  still needed: {still_text(still)}"]),
    ]


def after_rejection(approvals: Approvals | None, *, is_proof: bool = False) -> str:
    """Say whether a request that the user has just rejected can still be signed. `approvals` is None if unknown."""
    if approvals is not None and not approvals.can_be_signed:
        return "too few nodes are left to sign this request"
    verb = "may still be able to" if approvals is None else "can still"
    return (
        f"others {verb} sign this {'text' if is_proof else 'payment'} without you; "
        "to stop it, ask them to reject it too, or freeze the wallet (`assent pages rescue-everything`)"
    )
