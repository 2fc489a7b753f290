"""Policy changes announced by other nodes, and the local owner's consent to or cancellation of them.

A node trusts only the announcing node's signature. It parses the old and new profiles itself and computes the
diff that its owner sees.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cluster.protocol.board.announced_changes import Announced, announcement, announcements
from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.vetoes import vouch
from cluster.protocol.machine.step import ApprovalPrompt, Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.changes import ChangeAnnounced, ChangeDelayed, ChangeEnded, ChangeHeard
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.requests.changes.consenters import may_send, roles_of
from cluster.protocol.requests.changes.policy_changes import (
    MAX_LISTED_CHARS,
    Reading,
    Terms,
    describe_change,
    read_change,
)
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer
from policy.budget.elapsed import Moment
from policy.profile.payee_lists import NO_PAYEES, PayeeLists

MAX_PEER_CHANGES = 16
"""The most changes kept per node, and the most of one node that are read in 24 hours."""

DAY_MS = 24 * 3_600_000


@dataclass(slots=True, eq=False)
class PeerChange(Announced):
    """Another node's proposal to loosen its own policy, which this node first read at `heard_at_ms`."""

    heard_at_ms: int
    ended: str = ""
    since: Moment | None = None
    """When it arrived, on the policy clock. It is not always stored, as on a phone."""
    is_expired: bool = False
    """True while the wall clock says so. That is not stored, or a wrong clock would hide the change for good."""

    @property
    def state(self) -> str:
        """The status of a peer's policy change: how it ended, else how this node's owner replied, else `pending`."""
        return self.ended or (ChangeState.EXPIRED if self.is_expired else ChangeState.after(self.answered))

    @property
    def over(self) -> bool:
        """True if the change has ended or expired."""
        return bool(self.ended) or self.is_expired


class PeerChanges:
    """The policy changes that other nodes have put on the board."""

    def __init__(self, roster: Roster, board: Board, judge: Judge, wallets: Mapping[bytes, Wallet]) -> None:
        self._roster = roster
        self._board = board
        self._me = board.me
        self._judge = judge
        self._wallets = wallets
        self.heard: dict[bytes, PeerChange] = {}
        self.is_phone = False
        self._readings: dict[bytes, Reading] = {}
        self._tried: set[bytes] = set()
        """The ids of the changes that were read, or failed to parse since the start."""
        self._tried_at_ms: dict[bytes, list[int]] = {}
        self._has_unread = True
        board.watch([StatementKind.POLICY_PROPOSAL], self._stored)

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the list of other nodes' policy changes from a new or replayed log record."""
        match entry:
            case ChangeHeard() if (it := announcement(self._board, entry.change_id)) is not None:
                self._add(PeerChange(self._board, it.terms, it.change, it.until_ms, entry.at_ms))
            case ChangeAnnounced():
                from assent_migrations.policy_messages import announced_in

                terms, change = announced_in(entry)
                self._add(PeerChange(self._board, terms, change, 0, entry.at_ms, ChangeState.UPGRADED))
            case ChangeDelayed(change_id=change_id) if change_id in self.heard:
                self.heard[change_id].since = Moment(entry.since_ms, entry.sure)
            case ChangeEnded(change_id=change_id, code=code) if change_id in self.heard:
                self.heard[change_id].ended = code
            case _:
                pass

    def _add(self, heard: PeerChange) -> None:
        """Add a peer's change. Only `MAX_PEER_CHANGES` of that peer are kept, and those that have ended go first."""
        terms = heard.terms
        theirs = [change for change in self.heard.values() if change.terms.node == terms.node]
        theirs.sort(key=lambda change: not change.ended)
        for change in theirs[: max(0, len(theirs) + 1 - MAX_PEER_CHANGES)]:
            del self.heard[change.terms.id]
            self._readings.pop(change.terms.id, None)
        self.heard[terms.id] = heard
        self._note_tried(terms, heard.heard_at_ms)

    def _note_tried(self, terms: Terms, at_ms: int) -> None:
        self._tried.add(terms.id)
        self._tried_at_ms[terms.node] = [*self._tried_at_ms.get(terms.node, ()), at_ms][-MAX_PEER_CHANGES:]

    # The board.

    def _stored(self, _: Sequence[Kept], __: Turn) -> None:
        self._has_unread = True

    def tick(self, turn: Turn) -> None:
        """Store the ends of the peers' changes, show their new changes to the owner, and vouch for cancellations."""
        for heard in [change for change in self.heard.values() if not change.ended]:
            heard.is_expired = turn.now.wall_ms >= heard.waits_until_ms
            if (end := heard.end) is not None:
                turn.store(
                    ChangeEnded(turn.now.wall_ms, heard.terms.id, end.code, end.by), heard.terms.wallet_id
                )
        if self._has_unread:
            self._has_unread = False
            for node in self._roster.nodes:
                if node.identity != self._me:
                    self._read_changes_of(node.identity, turn)
        for heard in self.heard.values():
            if not heard.over and self._board.on(StatementKind.CANCELLATION, heard.terms.id):
                for who in sorted(set(self.cancellers(heard)) - {heard.terms.node}):
                    vouch(self._board, heard.terms.id, who, heard.until_ms, turn)

    def _read_changes_of(self, node: bytes, turn: Turn) -> None:
        for announced in announcements(self._board, node, turn.now.wall_ms):
            if announced.terms.id in self._tried or announced.ends:
                continue
            today = [ms for ms in self._tried_at_ms.get(node, ()) if ms > turn.now.wall_ms - DAY_MS]
            if len(today) >= MAX_PEER_CHANGES:  # each is slow to parse
                self._has_unread = True
                return
            self._read(announced, turn)

    def _read(self, announced: Announced, turn: Turn) -> None:
        """Notify the owner of a peer's change, and prompt for consent if this node has a say in it."""
        terms, wall_ms = announced.terms, turn.now.wall_ms
        try:
            reading = self._compare(announced)
        except BadMessage as bad:
            self._note_tried(terms, wall_ms)
            text = f"{self._roster.name_of(terms.node)} wants a looser policy that cannot be read here ({bad.code})"
            turn.notify(Notice(terms.id, "", text))
            return
        turn.store(ChangeHeard(wall_ms, terms.id), terms.wallet_id)
        if not self.is_phone:
            since = self._judge.moment(turn.now)
            turn.store(ChangeDelayed(wall_ms, terms.id, since.policy_ms, since.sure), terms.wallet_id)
        heard, self._readings[terms.id] = self.heard[terms.id], reading
        turn.notify(Notice(terms.id, self._wallet_name(heard), self._headline(heard)))
        if self.asked(heard):
            turn.ask(self._question(heard))

    # Owner commands.

    def answer(self, answer: Answer, turn: Turn) -> None:
        """Store and send the owner's consent or cancellation. Raises ValueError if it is too late or not allowed."""
        change_id, yes = answer.subject, answer.yes
        heard = self.heard[change_id]
        if heard.over or heard.answered is False:
            raise ValueError(f"the change is {heard.state}, so it can no longer be approved or cancelled")
        if not may_send(self.reading(heard).rule, self._roster, self._me, yes):
            role = "".join(roles_of(self._roster, self._me))
            advice = (
                ""
                if yes
                else f"; cancel it on {self._roster.name_of(heard.terms.node)}, or see `assent pending`"
            )
            raise ValueError(
                f"that node's active policy does not allow the role {role} to give this reply{advice}"
            )
        if heard.answered != yes:
            if yes:
                _require_seen(self.reading(heard), answer)
            heard.reply(yes, turn)

    # Queries.

    def age_ms(self, change_id: bytes, turn: Turn) -> int | None:
        """Return how long this node's owner has been able to cancel a peer's change, or None if it is not open.

        A cancelled change has no age, so a coordinator cannot pass on this node's report without the cancellation.
        """
        heard = self.heard.get(change_id)
        if heard is None or heard.over:
            return None
        if self.cancellers(heard):
            return 0
        if heard.since is None:
            return max(0, turn.now.wall_ms - heard.heard_at_ms)
        return self._judge.corrections.elapsed_ms(heard.since, self._judge.budget_time(turn.now))

    def cancellers(self, heard: PeerChange) -> list[bytes]:
        """Return the members whose cancellation of a peer's change is here, and counts."""
        try:
            return heard.said(self.reading(heard).rule, yes=False)
        except ValueError:
            return []

    def asked(self, heard: PeerChange) -> bool:
        """Return True if this node's owner may consent to a peer's policy change and has not yet replied."""
        return "consent" in self.rights(heard)

    def rights(self, heard: PeerChange) -> list[str]:
        """Return how this node's owner may still reply to a peer's policy change: `consent`, `cancel`, both or none."""
        if heard.over or heard.answered is False or self._roster.node(heard.terms.node) is None:
            return []
        try:
            rule = self.reading(heard).rule
        except ValueError:
            return []
        yes = heard.answered is None and may_send(rule, self._roster, self._me, True)
        return ["consent"] * yes + ["cancel"] * may_send(rule, self._roster, self._me, False)

    def questions(self, wall_ms: int) -> tuple[ApprovalPrompt, ...]:
        """Return a prompt for each peer's policy change that is still announced and awaits the owner's consent."""
        return tuple(
            self._question(change)
            for change in self.heard.values()
            if wall_ms < change.waits_until_ms and self.asked(change)
        )

    def reading(self, heard: PeerChange) -> Reading:
        """Return the locally computed diff of a peer's old and new profile. Raises ValueError if one fails to load."""
        reading = self._readings.get(heard.terms.id)
        if reading is None:
            try:
                reading = self._readings[heard.terms.id] = self._compare(heard)
            except BadMessage as bad:
                raise ValueError(str(bad)) from None
        return reading

    def lines(self, heard: PeerChange) -> tuple[str, ...]:
        """Describe the change for the owner, from the locally computed diff."""
        try:
            reading = self.reading(heard)
        except ValueError as error:
            return (self._headline(heard), f"this node can no longer load the profiles: {error}")
        return (self._headline(heard), *describe_change(reading, is_whole=False))

    def whole_question(self, heard: PeerChange, payees: PayeeLists) -> ApprovalPrompt:
        """Return a prompt that lists every destination of a change, also those in the payee files `payees`."""
        reading = self._compare(heard, payees) if payees else self.reading(heard)
        lines = (self._headline(heard), *describe_change(reading))
        can_approve = not reading.destinations.files_needed
        return ApprovalPrompt(
            heard.terms.id, self._wallet_name(heard), lines, heard.waits_until_ms, can_approve
        )

    # Internals.

    def _question(self, heard: PeerChange) -> ApprovalPrompt:
        return ApprovalPrompt(
            heard.terms.id, self._wallet_name(heard), self.lines(heard), heard.waits_until_ms
        )

    def _headline(self, heard: PeerChange) -> str:
        name = self._roster.name_of(heard.terms.node)
        scope = "" if self._wallet_name(heard) else " for a wallet of which this node holds no share"
        return f"{name} wants a looser policy{scope}: version {heard.change.version}, {heard.terms.digest.hex()[:16]}"

    def _wallet_name(self, heard: PeerChange) -> str:
        wallet = self._wallets.get(heard.terms.wallet_id)
        known = "" if wallet is None else wallet.charter.name
        return "every wallet" if heard.terms.wallet_id == NO_WALLET else known

    def _compare(self, heard: Announced, payees: PayeeLists = NO_PAYEES) -> Reading:
        """Parse and compare both profiles. Raises BadMessage unless they load and match their digests."""
        profiles = self._judge.profiles
        return read_change(
            heard.change, lambda *texts: profiles.read(Texts(*texts)), profiles.wallets.name_of, payees
        )


def _require_seen(reading: Reading, answer: Answer) -> None:
    """Raise ValueError if the owner consents without having been shown every destination."""
    reading.require_files(answer.payees)
    count = len(reading.destinations)
    if not answer.has_read_all and len(reading.destinations.first(MAX_LISTED_CHARS)) < count:
        raise ValueError(
            f"the change concerns {count:_} destinations, and only a terminal lists them all; "
            f"run `assent approve {answer.subject.hex()[:16]}`"
        )
