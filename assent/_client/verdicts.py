"""What a client tells of the nodes' verdicts, and which error a request that did not end in a signature is."""

from __future__ import annotations

from collections.abc import Collection
from typing import Protocol

from assent._client.signing_events import NodeReported, NumberNeeded, RemedyKnown
from assent.events import Progress
from cluster.devices.client_views import NodeView, SigningView
from cluster.errors import ClusterError, Misbehaviour, NoQuorum, PeerError, Refused, Waiting
from cluster.machine.clocks_apart import apart_words
from cluster.messages.kinds import Decision
from cluster.messages.states import Told
from cluster.peers.heads import UNPROVEN
from cluster.process.device_connection import now
from cluster.requests.offers import NONCES_USED
from cluster.roster.roster import Roster
from policy.judging.tags import ASK, ASK_NUMBER
from policy.profile.wording import place

__all__ = ["Verdicts", "decided", "outcome_error", "send_used", "report_news"]

_SAID = {
    Decision.APPROVE: "approves",
    Decision.ASK: "asks its owner",
    Decision.WAIT: "waits",
    Decision.REFUSE: "refuses",
}


_UNPROVEN = (
    "rollback-unproven: since its restart too few peers told that node that its records are the newest; start the "
    "others, or end the wait there (assent quarantine end), at the price of used-up budgets; an anchor avoids it"
)

_CLOCKS_FIRST = "rollback-unproven: that node goes on by itself once the clocks are right"

_SAY_USED = {
    "foreign-input": "assent address --used N",
    "input-beyond-gap": "assent address --used N",
    "change-beyond-gap": "assent address --used-change N",
}
"""What says that so many addresses were used, by the code of a coin or of change that is further ahead."""

_WAYS_OUT = {
    UNPROVEN: _UNPROVEN,
    **{
        code: f"{code}: if it is this wallet's, that machine has not heard that so many addresses are used: a node's "
        f"owner says it ({way}), and coordinators follow the nodes; one of the first release looks 1,000 addresses "
        "ahead, and needs this program for more"
        for code, way in _SAY_USED.items()
    },
    NONCES_USED: "cosigner-nonces-used: the nodes signed another request with these nonces of whoever signs last; "
    "its file is with the client that asked. To begin anew: assent psbt export, and let the other side commit again",
}
"""What helps, by the code of a node that does not approve and whose owner cannot change that by a yes."""

_AWAY = {
    "unreachable": "cannot be reached",
    "version-mismatch": "runs another version",
    "not-asked": "not asked, as the others are enough",
}
"""How a node stands that has said nothing."""

_PEOPLE = {"policy-ask-people", "policy-ask-distinct"}


class _Seen(Protocol):
    """A request whose nodes have spoken, or not."""

    @property
    def nodes(self) -> dict[bytes, NodeView]:
        """By identity key."""


class Verdicts:
    """Each node's newest word: a verdict only with its own signature, its reach as the coordinator says."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self._told: dict[bytes, str] = {}
        self._nodes: dict[bytes, NodeView] = {}
        self._helped: set[str] = set()
        self._has_asked = False

    def news(self, view: _Seen) -> list[str]:
        """What has changed since the last call, a line each."""
        self._nodes = view.nodes
        lines = []
        for node, seen in view.nodes.items():
            said = _said(seen)
            if said and self._told.get(node) != said:
                self._told[node] = said
                lines.append(f"{self._roster.name_of(node)}: {said}")
        return lines

    def named(self, *decisions: Decision) -> list[str]:
        """The nodes that decided so, with the codes."""
        return [
            f"{self._roster.name_of(node)}{_codes(seen)}"
            for node, seen in self._nodes.items()
            if seen.verdict is not None and seen.verdict.decision in decisions
        ]

    def ways_out(self) -> list[str]:
        """What helps where it is not a node's owner who is waited for."""
        codes = {
            code for seen in self._nodes.values() if seen.verdict is not None for code in seen.verdict.codes
        }
        ways = _WAYS_OUT | ({UNPROVEN: _CLOCKS_FIRST} if self.wrong_clocks() else {})
        return [way for code, way in ways.items() if code in codes]

    def new_ways_out(self) -> list[str]:
        """Those that were not told yet."""
        ways = [way for way in self.ways_out() if way not in self._helped]
        self._helped.update(ways)
        return ways

    def first_asks_owner(self) -> bool:
        """True once: when a node is first seen to ask its owner."""
        if self._has_asked:
            return False
        said = [seen.verdict for seen in self._nodes.values() if seen.verdict is not None]
        self._has_asked = any(one.decision is Decision.ASK and ASK in one.codes for one in said)
        return self._has_asked

    def reached(self, *reaches: str) -> list[str]:
        """The nodes that stand so."""
        return [self._roster.name_of(node) for node, seen in self._nodes.items() if seen.reach in reaches]

    def wrong_clocks(self) -> list[str]:
        """The nodes that are there, and are not heard because of their clocks."""
        return [
            f"{self._roster.name_of(node)}: {said}"
            for node, seen in self._nodes.items()
            if (said := _clock(seen)) and seen.verdict is None
        ]

    def willing(self) -> int:
        """How many can be reached and have not refused: as many as could sign, once asked and answered."""
        return sum(
            seen.reach == "online" and seen.verdict is not None and not seen.refuses
            for seen in self._nodes.values()
        )

    def facts(self) -> list[dict[str, object]]:
        """The same for `--json`."""
        return [
            {
                "node": self._roster.name_of(node),
                "reach": seen.reach,
                "decision": None if seen.verdict is None else Decision(seen.verdict.decision).name.lower(),
                "codes": [] if seen.verdict is None else list(seen.verdict.codes),
            }
            for node, seen in self._nodes.items()
        ]


def report_news(progress: Progress, verdicts: Verdicts, view: SigningView) -> None:
    """Report what has changed since the last call: verdicts, the number that an owner must type, and remedies."""
    for told in verdicts.news(view):
        node, _, status = told.partition(": ")
        progress(NodeReported(node, status))
        if ASK_NUMBER in told:
            progress(NumberNeeded(view.subject.request_id, is_certain=True))
    # A node names the number only after an approval without it, but `assent approve` prompts for it before that.
    if verdicts.first_asks_owner():
        progress(NumberNeeded(view.subject.request_id, is_certain=False))
    for remedy in verdicts.new_ways_out():
        progress(RemedyKnown(remedy))


def outcome_error(view: SigningView, verdicts: Verdicts, silence: str, *, heard: bool) -> ClusterError:
    """Why there is no signature (yet), as the error whose exit code says so; `silence` says why nobody is heard."""
    again = "; ".join([*verdicts.ways_out(), "give the same command again to go on"])
    refusing = verdicts.named(Decision.REFUSE)
    misbehaved = verdicts.reached("misbehaved")
    if view.state == Told.REFUSED:
        return Refused(f"refused by {', '.join(refusing) or 'too many nodes'}{_helps(view)}")
    if view.state == Told.REJECTED:
        ways = "".join(f"; {_WAYS_OUT[code]}" for code in view.codes if code in _WAYS_OUT)
        return Refused(
            f"the coordinator did not take the request ({', '.join(view.codes) or 'no code'}){ways}"
        )
    if view.state == Told.EXPIRED:
        return NoQuorum("the request expired before enough nodes had approved; ask anew")
    if view.state == Told.CLOSED:
        return NoQuorum(f"the request was given up ({', '.join(view.codes) or 'no code'}); ask anew")
    if misbehaved:
        return Misbehaviour(
            f"{', '.join(misbehaved)} misbehaved (an invalid partial signature), and there is no quorum"
        )
    if not heard and not view.nodes:
        return PeerError(silence)
    asking = verdicts.named(Decision.ASK, Decision.WAIT)
    away = verdicts.reached("unreachable", "version-mismatch")
    if asking and verdicts.willing() >= view.subject.route.approvals:
        return Waiting(f"waiting for {', '.join(asking)}; {again}")
    parts = (
        ("refused by ", refusing),
        ("waiting for ", asking),
        ("cannot reach ", away),
        ("", verdicts.wrong_clocks()),
    )
    why = "; ".join(said + ", ".join(who) for said, who in parts if who) or "no signature in time"
    return NoQuorum(f"no quorum: {why}; {again}")


def send_used(code: str) -> str:
    """What helps where a coin or change is further ahead than this device looks; nothing for other codes."""
    return f"; if so many addresses were used, say so: {_SAY_USED[code]}" if code in _SAY_USED else ""


def _helps(view: SigningView) -> str:
    """The commands that help where policies refuse: one says why, another allows a payee whom they do not know."""
    verdicts = [seen.verdict for seen in view.nodes.values() if seen.verdict is not None and seen.refuses]
    codes = {code for verdict in verdicts for code in verdict.codes if code.startswith("policy-")}
    if not codes:
        return ""
    why = f"; each of them says why: assent explain {view.subject.request_id.hex()[:16]}"
    payees = [place(output) for output in view.subject.spend.outputs_to_others if output.address]
    if "policy-destination" not in codes or not payees:
        return why
    payee = payees[0] if len(payees) == 1 else "ADDRESS"
    return f"{why}; and there its owner allows the payee: assent policy allow {payee} --name WHO"


def _said(seen: NodeView) -> str:
    if seen.reach == "misbehaved":
        return "MISBEHAVED (an invalid partial signature), as the coordinator says"
    if seen.verdict is not None:
        return decided(seen.verdict.decision, seen.verdict.codes) + _codes(seen)
    if said := _clock(seen):
        return said
    return _AWAY.get(seen.reach, "")


def _clock(seen: NodeView) -> str:
    off_ms = seen.clock_off_ms(now().wall_ms)
    return f"its clock is {apart_words(off_ms)}: set it there" if off_ms else ""


def decided(decision: Decision, codes: Collection[str]) -> str:
    """What a node decided, in words; asking, whom it asks."""
    if decision is not Decision.ASK or not _PEOPLE & set(codes):
        return _SAID[Decision(decision)]
    alone = set(codes) <= _PEOPLE
    return "waits for people of the roster" if alone else "asks its owner, and people of the roster"


def _codes(seen: NodeView) -> str:
    return f" ({', '.join(seen.verdict.codes)})" if seen.verdict is not None and seen.verdict.codes else ""
