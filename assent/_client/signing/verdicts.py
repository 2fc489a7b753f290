"""Track the nodes' verdicts on a request, and report them."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Protocol

from msgspec import to_builtins
from msgspec.structs import replace

from assent._client.signing.awaited_words import has_judged, lacking_view, still_condition, still_text
from assent._client.signing.events import (
    ActsAwaited,
    ApprovalAwaited,
    ApprovalGiven,
    ApprovalsMissing,
    BudgetsUsedUp,
    ClockWrong,
    NodeAbsent,
    NodeApproved,
    NodeDelays,
    NodeHolds,
    NodeIncompatible,
    NodeMisbehaved,
    NodeRefused,
    NodesAwaited,
    NumberNeeded,
    RemedyKnown,
    RepeatReported,
    RequestIdentified,
    RoundTripNeeded,
    SignersAwaited,
    with_codes,
)
from assent._client.signing.phones import by_device
from assent._client.signing.remedies import CLOCK_REMEDY, REMEDIES, VIEW_REMEDIES, busy_advice, remedy_for
from assent._client.signing.verdict_words import clock_problem, owners_advice, status_of, waits_for
from assent.events import Event, Progress
from cluster.process.clock import system_clock
from cluster.protocol.board.votes import Votes
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.requests.fewest_acts import Stance, fewest_acts, uncounted
from cluster.protocol.requests.service.payment_results import NodeVerdict
from cluster.protocol.requests.still_needed import StillNeeded
from cluster.protocol.roster.roster import Roster
from policy.judging.tags import APPROVER_CODES, ASK, ASK_NUMBER, awaits_news, needs_owner

if TYPE_CHECKING:
    from cluster.devices.client_views import NodeView, SigningView

__all__ = [
    "LAPSED",
    "Verdicts",
    "last_answers",
    "node_verdict",
    "report_news",
    "short_request_id",
]

_HOLDING = (Decision.ASK, Decision.WAIT)

_UNUSABLE = frozenset({"unreachable", "version-mismatch", "misbehaved"})

LAPSED = "approval-lapsed"
"""The code of a person's approval that the nodes no longer count."""


class _HasNodes(Protocol):
    @property
    def nodes(self) -> dict[bytes, NodeView]:
        """The latest verdict and reachability of each node, by its identity key."""


class Verdicts:
    """Tracks how each node has answered one signing request, and reports each change only once.

    The verdicts are signed by the nodes. Whether a node is online is only the coordinator's claim.
    """

    def __init__(self, roster: Roster, phones: Collection[str] = ()) -> None:
        self._roster = roster
        self._phones = phones
        self._nodes: dict[bytes, NodeView] = {}
        self._votes = Votes()
        self._statuses: dict[bytes, str] = {}
        self._held_up: set[str] = set()
        self._reported: set[Event] = set()
        self._awaited: tuple[str, ...] = ()
        self._still: StillNeeded | None = None
        self._request_id = b""

    def news(self, view: _HasNodes) -> list[str]:
        """Record the nodes' latest answers from `view`, and return a line of text for each node whose status
        changed.
        """
        return [f"{name}: {status_of(node)}" for name, node in self._update(view)]

    def events(self, view: SigningView, *, defer_waits: bool = False) -> list[Event]:
        """Record the nodes' latest answers from `view`, and return a progress event for each change.

        `defer_waits` suppresses "waiting for approval" and similar events while the other nodes might still
        sign on their own, or have not answered.
        """
        self._votes, self._nodes, self._request_id = view.votes, view.nodes, view.subject.request_id
        deferred = _HOLDING if defer_waits and (_may_sign_at_once(view) or not self.have_answered()) else ()
        self._still = None if deferred else self.still_needed(view)
        request_id, changed = view.subject.request_id, self._update(view, deferred)
        events = [self._node_event(name, node, request_id) for name, node in changed]
        if view.is_put_off and not defer_waits:
            events += self._unreported([RemedyKnown(busy_advice(is_rescue=view.subject.claims_rescue))])
        if deferred:
            return events
        given = [node.verdict for node in self._nodes.values() if node.verdict is not None]
        codes = {code for verdict in given for code in verdict.codes}
        repeated = [verdict.report.repeat_of for verdict in given if verdict.report.repeat_of]
        before: list[Event] = [RequestIdentified(request_id)] if self._held_up else []
        if self._held_up and repeated:
            before.append(RepeatReported(min(repeated).hex()))
        after: list[Event] = [RemedyKnown(remedy) for remedy in self.remedies(is_early=True)]
        # A node asks for the number only after an approval without it, but `assent approve` prompts for it earlier.
        # Any owner who is asked may approve, also one whom the fewest acts leave out.
        if {ASK, ASK_NUMBER} & codes or any(verdict.report.needs_owner for verdict in given):
            after.insert(0, NumberNeeded(request_id, is_certain=ASK_NUMBER in codes))
        is_held = not all(awaits_news(each) for _, each in self._deciding(_HOLDING))
        if view.open and (is_held or (self._still is not None and self._still.is_blocked)):
            after[:0] = self.approvals_missing(view)
        if view.open and self.have_answered() and (awaited := self.signers_awaited()):
            # Each renewed verdict gives a slightly different time, which is no news.
            after += [awaited] if awaited.nodes != self._awaited else []
            self._awaited = awaited.nodes
        after += self._round_trip(view, self._still)
        after += map(BudgetsUsedUp, self._still.budgets if self._still and self.have_answered() else ())
        return [*self._unreported(before), *events, *self._unreported(after)]

    def _round_trip(self, view: SigningView, still: StillNeeded | None) -> list[Event]:
        is_needed = still is not None and still.names("carry") and self.have_answered()
        return [RoundTripNeeded(view.subject.request_id)] if is_needed else []

    def missing_nodes(self, view: SigningView) -> list[Event]:
        """Return `[NodesAwaited]` the first time that signing is blocked by unreachable nodes, and otherwise `[]`."""
        away = self.reached("unreachable")
        if not away or not view.open or view.is_over(system_clock().wall_ms):
            return []
        if self.names(Decision.REFUSE) and not self.have_answered():
            return []  # the others may refuse too, and then nobody needs to fetch a device
        usable = sum(node.reach != "unreachable" and not node.refuses for node in self._nodes.values())
        if (still := self.still_needed(view)) is not None:
            away = [name for name in away if name in still.names("connect")]
        elif usable >= self.needed(view):
            away = []
        phones = tuple(name for name in away if name in self._phones)
        return self._unreported([NodesAwaited(tuple(away), phones)] if away else [])

    def still_needed(self, view: SigningView) -> StillNeeded | None:
        """Return who must still act on an open request, or None if the verdicts do not say."""
        if not view.open or not view.nodes:
            return None
        nodes = {self._roster.name_of(key): node for key, node in view.nodes.items()}
        stances = {name: Stance.of(node.verdict) for name, node in nodes.items() if node.verdict is not None}
        off = [name for name, node in nodes.items() if node.reach in _UNUSABLE]
        still = fewest_acts(
            view.subject, self._roster, stances, view.votes.approvers(), off, view.votes.air_gap
        )
        return None if still is None or still.names("unknown") else still

    def names(self, *decisions: Decision) -> list[str]:
        """Return the names of the nodes that made one of these decisions."""
        return [name for name, _ in self._deciding(decisions)]

    def named(self, *decisions: Decision) -> list[str]:
        """Return `name (codes)` for each node that made one of these decisions."""
        return [with_codes(name, codes) for name, codes in self._deciding(decisions)]

    def needed(self, view: SigningView) -> int:
        """Return how many nodes must approve. Their verdicts can demand more than the wallet's threshold."""
        given = (node.verdict for node in self._nodes.values())
        return view.subject.approvals_needed([verdict.need_nodes for verdict in given if verdict is not None])

    def approvals_missing(self, view: SigningView) -> list[Event]:
        """Return a list with one event that says who must still approve, or an empty list if nobody must."""
        if (still := self.still_needed(view)) is None:
            given, needed = len(self.names(Decision.APPROVE)), self.needed(view)
            return [ApprovalsMissing(given, needed)] if given < needed else []
        if not still.delay_ends_ms and all(act.kind in ("connect", "answer") for act in still.acts):
            return []
        command = f"run `assent approve {short_request_id(view)}`" if still.names("approve") else ""
        return [ActsAwaited(still_text(still), view.asked.expires_at_ms, command, still_condition(still))]

    def have_answered(self) -> bool:
        """Return True if every reachable node has judged the request."""
        given = [node.verdict for node in self._nodes.values() if node.reach != "unreachable"]
        return bool(given) and all(verdict is not None and has_judged(verdict.codes) for verdict in given)

    def signers_awaited(self) -> SignersAwaited | None:
        """Return the nodes for which a policy still waits, and until when (`quorum.or_after`), or None."""
        stances = self._stances()
        suspended = uncounted(self._roster, stances)
        stances = {name: stance for name, stance in stances.items() if name not in suspended}
        approving = {name: stance for name, stance in stances.items() if stance.decision is Decision.APPROVE}
        ends = [
            (stance.wait_ends_ms, stance.conditions.roles)
            for stance in (approving or stances).values()
            if stance.wait_ends_ms
        ]
        until_ms, roles = max(ends, default=(0, ()))
        named = {node.role: node.name for node in self._roster.nodes}
        signing = {node.role for node in self._roster.nodes if node.name in approving}
        missing = tuple(named.get(role, role) for role in roles if role not in signing)
        return SignersAwaited(missing, until_ms) if missing and suspended.isdisjoint(missing) else None

    def approval_advice(self, view: SigningView) -> list[str]:
        """Return instructions that tell the user on which devices `assent approve` must be run for this
        request.

        Approvers are left to `approvals_missing`, unless the verdicts do not say which are needed.
        """
        still, command = self.still_needed(view), f"run `assent approve {short_request_id(view)}`"
        if still is not None and (refusing := still.names("reconsider")):
            return [f"to go on, {owners_advice(refusing, self._phones, command, '')}"]
        by_owner, missing = self._owners_needed(still), self.needed(view) - len(self.names(Decision.APPROVE))
        by_approvers = [name for name, codes in self._deciding([Decision.ASK]) if APPROVER_CODES & set(codes)]
        if still is not None:
            missing, by_approvers = sum(act.count for act in still.acts if act.kind == "owner"), []
        some = f"{missing} of " if 0 < missing < len(by_owner) else ""
        advice = [owners_advice(by_owner, self._phones, command, some)] if by_owner else []
        if by_approvers:
            advice.append(
                f"waiting for the approvers in the policy of {', '.join(by_approvers)}: {command} on their devices"
            )
        return [*advice, *(event.describe() for event in self._round_trip(view, still))]

    def _owners_needed(self, still: StillNeeded | None) -> list[str]:
        if still is not None:
            return still.names("owner")
        return [name for name, codes in self._deciding([Decision.ASK]) if needs_owner(codes)]

    def remedies(self, *, is_early: bool = False) -> list[str]:
        """Return advice for each problem that the nodes reported and that approving would not fix, such as a
        gap limit. With `is_early`, leave out a wait for oracles, which usually ends within seconds.
        Without it, advice on oracles that `events` has already given is cut short.
        """
        given = [item for item in self._deciding(tuple(Decision)) if not (is_early and awaits_news(item[1]))]
        remedies = REMEDIES | ({UNPROVEN: CLOCK_REMEDY} if self.wrong_clocks() else {})
        advice = []
        for code in (*remedies, *VIEW_REMEDIES):
            if not (names := [name for name, codes in given if code in codes]):
                continue
            if code in remedies:
                advice.append(remedy_for(remedies[code], names, self._phones))
                continue
            nodes, doctor = ", ".join(names), by_device(names, self._phones, "assent doctor")
            whole = f"waiting for {lacking_view([code])} on {nodes} ({code}): {VIEW_REMEDIES[code]}; {doctor}"
            is_repeat = not is_early and RemedyKnown(whole) in self._reported
            advice.append(f"for {code}, {doctor}" if is_repeat else whole)
        return advice

    def reached(self, *reaches: str) -> list[str]:
        """Return the names of the nodes whose connection state, such as `unreachable`, is among `reaches`."""
        return [self._roster.name_of(key) for key, node in self._nodes.items() if node.reach in reaches]

    def wrong_clocks(self) -> list[str]:
        """Return a line for each online node whose messages are ignored because its clock is wrong."""
        return [
            f"{self._roster.name_of(key)}: {problem}"
            for key, node in self._nodes.items()
            if (problem := clock_problem(node)) and node.verdict is None
        ]

    def willing(self) -> int:
        """Return how many online nodes have answered without refusing."""
        return sum(
            node.reach == "online" and node.verdict is not None and not node.refuses
            for node in self._nodes.values()
        )

    def summary(self) -> tuple[NodeVerdict, ...]:
        """Return the latest state of each node."""
        return tuple(self._verdict(self._roster.name_of(key), node) for key, node in self._nodes.items())

    def _verdict(self, name: str, node: NodeView) -> NodeVerdict:
        return node_verdict(name, node, waits_for(self._still, name, node, self._request_id))

    def replies(self) -> tuple[NodeVerdict, ...]:
        """Return the latest signed reply of each approver who has given one, but no suspended one's approval."""
        asked = self._still.names("approve") if self._still else []
        replies = self._votes.replies()
        suspended = uncounted(self._roster, self._stances()) if replies else frozenset()
        return tuple(
            NodeVerdict(
                name,
                "",
                "approve" if yes else "refuse",
                (LAPSED,) if yes and name in asked else (),
                approver=True,
            )
            for name, yes in replies.items()
            if not (yes and name in suspended)
        )

    def answers(self) -> tuple[NodeVerdict, ...]:
        """Return the nodes' verdicts and then the approvers' replies, or nothing until the nodes' states are known."""
        return (*self.summary(), *self.replies()) if self._nodes else ()

    def facts(self) -> list[dict[str, object]]:
        """Return each node's verdict and reachability as a dictionary for JSON output."""
        return [to_builtins(verdict) for verdict in self.summary()]

    def _stances(self) -> dict[str, Stance]:
        given = {self._roster.name_of(key): node.verdict for key, node in self._nodes.items()}
        return {name: Stance.of(verdict) for name, verdict in given.items() if verdict is not None}

    def _update(self, view: _HasNodes, deferred: Collection[Decision] = ()) -> list[tuple[str, NodeView]]:
        self._nodes = view.nodes
        changed = []
        for key, node in view.nodes.items():
            if node.verdict is not None and node.verdict.decision in deferred and node.reach != "misbehaved":
                continue
            status = status_of(node)
            if status and self._statuses.get(key) != status:
                self._statuses[key] = status
                changed.append((self._roster.name_of(key), node))
        return changed

    def _node_event(self, name: str, node: NodeView, request_id: bytes) -> Event:
        if node.reach == "misbehaved":
            return NodeMisbehaved(name)
        if node.verdict is None:
            if off_ms := node.clock_off_ms(system_clock().wall_ms):
                return ClockWrong(name, off_ms)
            return (NodeIncompatible if node.reach == "version-mismatch" else NodeAbsent)(name, node.reach)
        decision, codes = node.verdict.decision, node.verdict.codes
        if decision is Decision.APPROVE:
            return ApprovalGiven(name) if name in self._held_up else NodeApproved(name)
        if decision is Decision.REFUSE:
            return NodeRefused(name, codes)
        if not awaits_news(codes):
            self._held_up.add(name)
        if self._still is not None and name not in self._still.names("owner") and has_judged(codes):
            return NodeHolds(name, status_of(node))
        if decision is Decision.ASK:
            return ApprovalAwaited(name, codes, request_id, name in self._phones)
        if node.verdict.report.needs_owner:  # the owner can approve while the delay runs
            return ApprovalAwaited(name, (ASK,), request_id, name in self._phones)
        return NodeDelays(name, codes, request_id, name in self._phones)

    def _deciding(self, decisions: Collection[Decision]) -> list[tuple[str, tuple[str, ...]]]:
        return [
            (self._roster.name_of(key), node.verdict.codes)
            for key, node in self._nodes.items()
            if node.verdict is not None and node.verdict.decision in decisions
        ]

    def _unreported(self, events: Collection[Event]) -> list[Event]:
        new = [event for event in events if event not in self._reported]
        if any(isinstance(event, ActsAwaited) for event in new):  # the last such line must be the true one
            self._reported = {event for event in self._reported if not isinstance(event, ActsAwaited)}
        self._reported.update(new)
        return new


def node_verdict(name: str, node: NodeView, waits: Sequence[tuple[str, str]] = ()) -> NodeVerdict:
    """Return a node's state as results show it. `waits` has a kind and a sentence for each thing that it lacks."""
    verdict = node.verdict
    shown = NodeVerdict(
        name,
        node.reach,
        None,
        (),
        waits_for=tuple(text for _, text in waits),
        wait_kinds=tuple(kind for kind, _ in waits),
    )
    if verdict is None:
        return shown
    wait, report = verdict.signer_wait, verdict.report
    return replace(
        shown,
        decision=verdict.decision.name.lower(),
        codes=verdict.codes,
        wait_left_s=wait and wait.left_s and max(wait.left_s, report.least_wait_s),
        delay_ends_ms=report.delay_ends_s * 1000 or None,
    )


def last_answers(roster: Roster, view: SigningView) -> tuple[NodeVerdict, ...]:
    """Return the verdicts and replies that this process has seen on a signed request, or nothing if it is unsigned."""
    if view.final is None:
        return ()
    verdicts = Verdicts(roster)
    verdicts.events(view)
    return (*verdicts.summary(), *verdicts.replies())


def report_news(progress: Progress, verdicts: Verdicts, view: SigningView) -> None:
    """Report everything about a request that changed since the last call."""
    for event in verdicts.events(view):
        progress(event)


def short_request_id(view: SigningView) -> str:
    """Return the first digits of a request's id, as `assent approve` takes them."""
    return view.subject.request_id.hex()[:16]


def _may_sign_at_once(view: SigningView) -> bool:
    """Return True if the nodes that approve or have yet to answer are enough for a signature."""
    ruled_out = sum(
        node.reach in _UNUSABLE
        or (
            node.verdict is not None
            and node.verdict.decision is not Decision.APPROVE
            and not awaits_news(node.verdict.codes)
        )
        for node in view.nodes.values()
    )
    return len(view.subject.wallet.charter.members) - ruled_out >= view.subject.route.approvals
