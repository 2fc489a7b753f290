"""When a change of members is done, or else who must do what, from the nodes' signed countdowns.

Every device shows the result of `change_end`. No signer relies on it, since a stolen node can report anything.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.admin.control.end_replies import Act, ChangeEnd
from cluster.errors import one_line
from cluster.protocol.members.effective import missing_among
from cluster.protocol.members.quorum import majority, quorum_with
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import Answer, Countdown, Edits, Timing

__all__ = ["Seen", "change_end", "is_enough", "is_needed"]


@dataclass(frozen=True, slots=True)
class Seen:
    """What a device knows beside its roster store: the time, a running node's `own` countdown, and who is `off`.

    `air_gapped` has the nodes that are known to be air-gapped signers. One that is `suspended` here is asked only if
    the change cannot be made without it.
    """

    wall_ms: int
    own: Countdown | None = None
    off: Collection[bytes] = ()
    air_gapped: Collection[bytes] = ()
    suspended: Collection[bytes] = ()


@dataclass(frozen=True, slots=True)
class _Part:
    """One node's way to its signature. It has dates only if nobody must act before them. A low `effort` is best."""

    node: bytes
    effort: int
    act: Act | None = None
    until_ms: int | None = None
    sooner_ms: int | None = None
    said: Countdown | None = None


def is_enough(
    roster_store: RosterStore, edits: Edits, signers: frozenset[bytes], *, is_linked: bool = False
) -> bool:
    """Return True if these nodes' signatures make the link, and apply it to each wallet that this device knows."""
    current, charters = roster_store.history.current, roster_store.current_charters()
    present = signers & current.nodes.present.keys()
    held = {c.wallet_id: len(present & {member.identity for member in c.members}) for c in charters}
    has_link = is_linked or len(present) >= majority(current.roster)
    has_link |= any(0 < (quorum_with(c, current, edits) or 0) <= held[c.wallet_id] for c in charters)
    dealt = {wallet.origin.wallet_id for wallet in edits.wallets}
    return (
        has_link
        and all(len(c.participants(signers)) >= c.t for c in charters if c.wallet_id in dealt)
        and not any(
            missing_among(
                roster_store.history, signers, edits, first, roster_store.removed_before.get(key, ())
            )
            for key, first in roster_store.charters.items()
        )
    )


def is_needed(roster_store: RosterStore, edits: Edits, nodes: Collection[bytes]) -> bool:
    """Return True if a change cannot be made while all these nodes stay off."""
    others = frozenset(roster_store.voting_nodes()).difference(nodes, edits.lost, edits.stolen)
    return not edits.resumed and not is_enough(roster_store, edits, others)


def change_end(change: Change, roster_store: RosterStore, seen: Seen) -> ChangeEnd | None:
    """Return the date at which enough approving nodes have signed, or the acts that are missing for one.

    Return None if enough have signed, and for the end of a suspension at another node.
    """
    edits, is_linked = change.body.edits, roster_store.linked(change.id) is not None
    votes = roster_store.votes(change.id)
    signed = roster_store.history.signers(change.id) | {
        key for key, vote in votes.items() if vote.body.endorsement
    }

    def suffices(parts: Iterable[_Part]) -> bool:
        signers = signed | {part.node for part in parts}
        return (
            roster_store.me in signers
            if edits.resumed
            else is_enough(roster_store, edits, signers, is_linked=is_linked)
        )

    if suffices(()) or (edits.resumed and seen.own is None):
        return None
    nodes = _Nodes(change, roster_store, seen)
    parts = [part for node in roster_store.voting_nodes() if node not in signed for part in nodes.part(node)]
    trusted = [part for part in parts if part.node not in seen.suspended]
    parts = trusted if suffices(trusted) else parts
    needed = _fewest(sorted(parts, key=lambda part: (part.effort, part.until_ms or 0)), suffices)
    if not needed:
        return ChangeEnd(None, (Act("too-few"),))
    shares = tuple(nodes.for_shares({part.node for part in needed}))
    if any(part.until_ms is None for part in needed):
        return ChangeEnd(
            None, (*(part.act for part in needed if part.act and part.until_ms is None), *shares)
        )
    until_ms = max(part.until_ms or 0 for part in needed)
    acts = (*(part.act for part in needed if part.act), *nodes.awaited(needed), *shares)
    dated = sorted(
        (part for part in parts if part.sooner_ms is not None), key=lambda part: part.sooner_ms or 0
    )
    fastest = _fewest(dated, suffices)
    sooner_ms = max(part.sooner_ms or 0 for part in fastest)
    reasons = (
        act
        for part in fastest
        if part.said and part.until_ms != part.sooner_ms
        for act in nodes.why(part.said)
    )
    sooner_if = tuple(dict.fromkeys(reasons)) if sooner_ms < until_ms else ()
    return ChangeEnd(until_ms, acts, sooner_ms if sooner_if else None, sooner_if)


def _fewest(best_first: list[_Part], suffices: Callable[[Iterable[_Part]], bool]) -> list[_Part]:
    """Return enough parts, after leaving out the worst that can be spared, or none if all are too few."""
    kept = best_first if suffices(best_first) else []
    for part in reversed(kept):
        rest = [other for other in kept if other is not part]
        kept = rest if suffices(rest) else kept
    return kept


def _after_visits(said: Countdown, visited: set[bytes]) -> Countdown:
    """Return a countdown without the wait for air-gapped signers, whose approval is needed anyway and ends it."""
    is_short = said.awaited and visited.issuperset(said.awaited) and not (said.refused or said.missing)
    return replace(said, awaited=(), delay_ms=said.short_ms) if is_short else said


class _Nodes:
    """Reads the nodes' votes and countdowns about one change."""

    def __init__(self, change: Change, roster_store: RosterStore, seen: Seen) -> None:
        self._edits, self._roster_store, self._now_ms = change.body.edits, roster_store, seen.wall_ms
        self._votes, self._name = roster_store.votes(change.id), roster_store.roster.name_of
        gone = {*self._edits.lost, *self._edits.stolen}
        said = {
            key: signed.body for key, signed in roster_store.countdowns(change.id).items() if key not in gone
        }
        self._gone = gone
        self._air_gapped_spares = set(seen.air_gapped).intersection(self._edits.spares)
        said |= {roster_store.me: seen.own} if seen.own else {}
        visited = {key for key in self._air_gapped_spares if is_needed(roster_store, self._edits, [key])}
        self._said = {key: _after_visits(countdown, visited) for key, countdown in said.items()}
        running = {key: one for key, one in self._said.items() if one.is_running(self._now_ms)}
        off = {key for one in running.values() for key in one.off} - (
            {roster_store.me} if seen.own else set()
        )
        self._running = {key: one for key, one in running.items() if key not in off and key not in seen.off}

    def part(self, node: bytes) -> Iterator[_Part]:
        """Yield what a node needs in order to sign, unless it never will."""
        said, name = self._said.get(node), self._name(node)
        if node in self._gone or (said is not None and said.is_void):
            return
        is_unanswered = said is None or said.answer is Answer.NONE
        if is_unanswered and node in self._air_gapped_spares and self._running:
            yield self._by_one_trip(node)
            return
        if said is None:
            yield self._unreported(node)
            return
        is_on, asks = node in self._running, said.timing is Timing.ASKS
        said = self._updated(node, said) if asks else said
        has_counted = is_on or said.timing is not Timing.RUNNING
        age_ms = said.age_at(self._now_ms) if has_counted else said.age_ms
        if asks:  # it believes the nodes that count
            age_ms = max(age_ms, min((one.age_at(self._now_ms) for one in self._running.values()), default=0))
        left_ms = max(0, said.delay_ms - age_ms)
        if said.answer is not Answer.YES:
            effort = 5 if said.answer is Answer.NO else 2 if is_on else 3
            verb = "approve" if not left_ms else "approve-twice" if asks else "approve-and-run"
            yield _Part(node, effort, Act(verb, name, left_ms))
        elif not left_ms and asks:
            yield _Part(node, 1, Act("approve-again", name))
        elif not is_on and not asks:
            yield _Part(node, 1, Act("switch-on-and-run" if left_ms else "switch-on", name, left_ms))
        else:
            verb = {Timing.ASKS: "approve-then", Timing.RUNNING: "keep-on", Timing.CALENDAR: "be-on"}[
                said.timing
            ]
            sooner_ms = self._now_ms + max(0, said.short_ms - age_ms)
            yield _Part(node, int(asks), Act(verb, name), self._now_ms + left_ms, sooner_ms, said)

    def _by_one_trip(self, node: bytes) -> _Part:
        """Return the part of an air-gapped spare. It believes the running nodes, so an earlier trip gains nothing."""
        left_ms = max(one.delay_ms - one.age_at(self._now_ms) for one in self._running.values())
        if left_ms <= 0:
            return _Part(node, 4, Act("carry-now", self._name(node)))
        until_ms = self._now_ms + left_ms
        return _Part(node, 4, Act("carry-then", self._name(node)), until_ms, until_ms)

    def _updated(self, node: bytes, said: Countdown) -> Countdown:
        """Return the countdown of a phone or an air-gapped signer as it will be once it has seen the later votes."""
        answers = {key: vote.body.answer for key, vote in self._votes.items() if key != node}
        refused = tuple(key for key, answer in answers.items() if answer is Answer.NO)
        reported = {key for key, vote in self._votes.items() if vote.body.age_ms >= said.short_ms}
        awaited = tuple(
            key for key in said.awaited if answers.get(key) is not Answer.YES and key not in reported
        )
        delay_ms = said.long_ms if refused or said.missing else said.delay_ms if awaited else said.short_ms
        return replace(said, refused=refused, awaited=awaited, delay_ms=delay_ms)

    def _unreported(self, node: bytes) -> _Part:
        """Return the part of a node that has not heard of the change, or whose countdown has not arrived."""
        vote, name = self._votes.get(node), self._name(node)
        if vote is not None and vote.body.answer is Answer.YES:
            return _Part(node, 1, Act("ask", name))
        is_refused = any(one.refused for one in self._said.values())
        others_ms = max(
            (one.delay_ms if is_refused else one.short_ms for one in self._said.values()), default=0
        )
        effort = 4 if vote is None else 5 if vote.body.answer is Answer.NO else 2
        return _Part(node, effort, Act("approve-unseen" if others_ms else "approve", name, others_ms))

    def why(self, said: Countdown) -> Iterator[Act]:
        """Yield what would end a node's reasons for more than the short delay."""
        is_voter = self._roster_store.may_vote
        yield from (
            Act("approve", self._name(key)) for key in (*said.awaited, *said.refused) if is_voter(key)
        )
        yield from (Act("consent", one_line(text)) for text in said.missing)

    def awaited(self, needed: Collection[_Part]) -> Iterator[Act]:
        """Yield an act for each running node without whose later report the `needed` ones would take longer."""
        said = (part.said for part in needed if part.said and part.said.delay_ms < part.said.long_ms)
        short_ms = max((one.short_ms for one in said), default=0)
        for node, vote in self._votes.items():
            is_on = node in self._running or (node not in self._said and node not in self._edits.spares)
            is_awaited = vote.body.answer is Answer.NONE and vote.body.age_ms < short_ms
            if (
                is_on
                and is_awaited
                and self._roster_store.roster.node(node)
                and node not in self._edits.removed
            ):
                yield Act("stay-on", self._name(node))

    def for_shares(self, needed: Collection[bytes]) -> Iterator[Act]:
        """Yield an act for each further node that is not known to be on, and must receive a new share."""
        current, edits = self._roster_store.history.current, self._edits
        dealt = {wallet.origin.wallet_id for wallet in edits.wallets}
        charters = [c for c in self._roster_store.current_charters() if c.wallet_id in dealt]
        for node in current.nodes.present if dealt else ():
            is_holder = not charters or any(c.participant(node) is not None for c in charters)
            is_away = node not in self._running and node not in needed and node not in edits.removed
            if is_holder and is_away and node != self._roster_store.me:
                yield Act("receive", self._name(node))
