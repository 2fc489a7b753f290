"""What a node tells its peers and its owner about a proposal to change the roster, and how often."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.exchange import next_serial, publish
from cluster.protocol.members.roster_store import Change, RosterStore, Versioned
from cluster.protocol.members.statements import (
    MAX_SERIAL,
    REPORT_EVERY_MS,
    Answer,
    Countdown,
    Vote,
    read_statement,
)
from cluster.protocol.messages.codec import Identity
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import ProposalAnswered, StatementRecord
from cluster.signer.node.members.countdowns import has_changed
from cluster.signer.node.members.member_rules import Delay

MEMBER_CHANGE = "member-change"
"""The alarm code for a proposal to change the roster, and for a refusal of one."""

REPORT_FOR_MS = 60 * 86_400_000
"""A node reports a proposal's age every hour for 60 days, and whenever one of its own delays ends."""

REFUSAL_LEAD = REPORT_FOR_MS // REPORT_EVERY_MS
"""A new refusal skips so many serial numbers, so that the hourly votes of a restored copy do not replace it."""


class MemberReports:
    """Publishes a node's votes and countdowns when they have news. `voted` has the proposals voted on in this run."""

    def __init__(self, roster_store: RosterStore, identity: Identity) -> None:
        self._roster_store = roster_store
        self._identity = identity
        self.voted: set[bytes] = set()
        self._refusals_shown: set[tuple[bytes, bytes]] = set()
        self.forgotten_refusals: set[bytes] = set()
        """The proposals that the owner refused before this node was restored, and has not answered since."""

    def apply(self, entry: Body, answers: Mapping[bytes, ProposalAnswered]) -> None:
        """Notice in a new or replayed record a refusal that this node has signed, but that `answers` lacks."""
        if isinstance(entry, ProposalAnswered):
            self.forgotten_refusals.discard(entry.proposal_id)
        elif isinstance(entry, StatementRecord) and entry.statement.author == self._roster_store.me:
            vote = read_statement(entry.statement)
            if isinstance(vote, Vote) and vote.answer is Answer.NO:
                answered = answers.get(vote.proposal_id)
                if answered is None or answered.yes:
                    self.forgotten_refusals.add(vote.proposal_id)

    def vote(self, vote: Vote, delay: Delay, turn: Turn) -> bool:
        """Publish a vote if it has changed or its age is due again. Return True if it was published."""
        old, version = (
            self._roster_store.votes(vote.proposal_id).get(self._roster_store.me),
            self._roster_store.version,
        )
        if old is not None:
            is_same = (old.body.answer, old.body.endorsement) == (vote.answer, vote.endorsement)
            if is_same and (
                vote.age_ms < next_report_ms(old.body.age_ms, delay) or _is_stale(old.body, delay)
            ):
                return False
        is_new_refusal = vote.answer is Answer.NO and (old is None or old.body.answer is not Answer.NO)
        self._publish(vote, old, turn, lead=REFUSAL_LEAD if is_new_refusal else 0)
        if has_voted := self._roster_store.version != version:
            self.voted.add(vote.proposal_id)
        return has_voted

    def count_down(self, change: Change, new: Countdown, turn: Turn, *, has_voted: bool) -> None:
        """Publish a countdown with each vote, and whenever it has changed."""
        old = self._roster_store.countdowns(change.id).get(self._roster_store.me)
        if has_voted or old is None or has_changed(old.body, new):
            self._publish(new, old, turn)

    def _publish(self, body: Vote | Countdown, old: Versioned | None, turn: Turn, *, lead: int = 0) -> None:
        try:
            serial = min(next_serial(old, turn.now.wall_ms) + lead, MAX_SERIAL)
        except ValueError:
            return  # peers would not store it now
        publish(
            self._roster_store, replace(body, serial=serial), self._identity, turn.now.wall_ms, turn.store
        )

    def show_refusals(self, change: Change, turn: Turn) -> None:
        """Tell the owner of each refusal of a proposal, once."""
        for author, vote in self._roster_store.votes(change.id).items():
            if vote.body.answer is Answer.NO and (change.id, author) not in self._refusals_shown:
                self._refusals_shown.add((change.id, author))
                self.notify(change, author, "refuses", turn)

    def notify(self, change: Change, who: bytes, verb: str, turn: Turn) -> None:
        """Tell the owner that another party proposes or refuses a change."""
        from cluster.protocol.members.describing import summary

        if who != self._roster_store.me:
            name = self._roster_store.roster.name_of(who)
            text = f"{name} {verb} a change of members: {summary(change, self._roster_store)}"
            turn.notify(Notice(change.id, "", f"{text}; see `assent member list`", MEMBER_CHANGE))


def next_report_ms(age_ms: int, delay: Delay) -> int:
    """Return the next age after `age_ms` at which a node reports it."""
    hour_ms = (age_ms // REPORT_EVERY_MS + 1) * REPORT_EVERY_MS
    return min(ms for ms in (hour_ms, delay.short_ms, delay.long_ms) if ms > age_ms)


def _is_stale(vote: Vote, delay: Delay) -> bool:
    return vote.age_ms >= max(REPORT_FOR_MS, delay.long_ms)
