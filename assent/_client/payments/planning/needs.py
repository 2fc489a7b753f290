"""Reports who must approve a draft, as the node on the client's device judges it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import ClassVar

from assent._client.members.known import node_beside
from assent._client.payments.events import ApproversExpected
from assent._client.signing.awaited_words import budget_text
from assent.events import Event, Level, Progress
from assent.node import Node
from cluster.admin.control.draft_needs import DraftWeighed, Needs, WeighDraft
from cluster.errors import ClusterError, one_line
from cluster.io.storage.datadir import DataDir
from cluster.protocol.requests.still_needed import BudgetsUsed
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from policy.judging.tags import awaits_chain
from policy.profile.wording import duration

__all__ = ["DraftJudged", "PayeeRefusedBefore", "node_of", "report_needs"]


class DraftJudged(Event, frozen=True):
    """The node on this device has judged a draft by its own policy and budgets."""

    needs: Needs

    def describe(self) -> str:
        """Return the tier, and a line for each demand."""
        lines, me = list(_lines(self.needs)), self.needs.me
        if self.needs.is_only_own:
            lines.append(
                f"those are the rules of {me}; the other nodes follow their own, and may sign without it"
            )
        return "\n  ".join(map(one_line, lines))


class PayeeRefusedBefore(Event, frozen=True):
    """The node on this device knows of a refusal of one of a draft's payees."""

    level: ClassVar[Level] = Level.WARNING
    warning: str

    def describe(self) -> str:
        """Return who refused what, and when."""
        return one_line(self.warning)


def node_of(client: DataDir) -> Node | None:
    """Return the node on a client's device, or None if the client is alone."""
    datadir = node_beside(client)
    return None if datadir is None else Node(datadir)


def report_needs(progress: Progress, node: Node | None, roster: Roster, draft: Subject, psbt: bytes) -> None:
    """Report who must approve a draft. Without a running `node`, only the wallet's threshold is known."""
    weighed = None if node is None or draft.route.name else _weighed(node, draft, psbt)
    for warning in () if weighed is None else weighed.refusals:
        progress(PayeeRefusedBefore(warning))
    # A draft has no intent yet.
    if weighed is not None and "policy-intent" not in weighed.needs.own_codes:
        progress(DraftJudged(weighed.needs))
        return
    members = draft.wallet.charter.members
    nodes = tuple(roster.name_of(members[index].identity) for index in sorted(draft.route.nodes))
    progress(ApproversExpected(nodes, draft.route.approvals))


def _weighed(node: Node, draft: Subject, psbt: bytes) -> DraftWeighed | None:
    try:
        return node._call(WeighDraft(draft.wallet.charter.name, psbt, draft.client, "", False))
    except ClusterError:  # it is stopped, or holds no share of this wallet
        return None


def _lines(needs: Needs) -> Iterator[str]:
    if needs.own == "refuse":
        yield f"needs the approval of {needs.nodes} of: {', '.join(needs.others)}"
        yield f"the policy of {needs.me} refuses it ({', '.join(needs.own_codes)})"
        return
    yield f"needs the approval of {needs.nodes} of: {', '.join(sorted([needs.me, *needs.others]))}"
    if needs.tier:
        yield f"on {needs.me} it is in the tier `{needs.tier}`{', which asks the owner' * needs.asks_owner}"
    if needs.used_up is not None:
        yield budget_text(BudgetsUsed((needs.me,), needs.used_up))
    yield from _signers(needs)
    yield from _people(needs)
    if needs.own == "wait":
        yield (
            f"{needs.me} first checks the chain" if awaits_chain(needs.own_codes) else f"{needs.me} delays it"
        )
    if needs.beyond_budget:
        yield f"if another node has used up a budget, {' and '.join(needs.beyond_budget)} may have to sign"
    if needs.people_beyond_budget:
        yield f"if other nodes have used up a budget, {needs.people_beyond_budget} of the approvers may be asked"


def _signers(needs: Needs) -> Iterator[str]:
    wait = duration(needs.or_after_ms) if needs.or_after_ms else ""
    if needs.suspended:
        outcome = f"signs only after {wait}" if wait else "cannot sign"
        yield f"{needs.me} {outcome}, because it has suspended {' and '.join(needs.suspended)}"
    elif needs.required:
        otherwise = f", or else after {wait}" if wait else ""
        yield f"{needs.me} signs only with {' and '.join(needs.required)}{otherwise}"


def _people(needs: Needs) -> Iterator[str]:
    demand = f"{needs.me} signs only with the approval of"
    if len(needs.people) < needs.people_needed:
        left = f"only {' and '.join(needs.people)}" if needs.people else "nobody"
        yield f"{demand} {needs.people_needed} of the approvers, but {left} can approve"
    elif needs.people_needed:
        yield f"{demand} {needs.people_needed} of: {', '.join(needs.people)}"
    if needs.people_named:
        yield f"{demand} {' and '.join(needs.people_named)}, because of an earlier rejection"
