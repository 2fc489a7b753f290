"""Policy changes announced by other nodes, and the local owner's consent to or cancellation of them.

A node trusts only the announcing node's signature. It parses the old and new profiles itself and computes the
diff that its owner sees.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.protocol.machine.step import ApprovalPrompt, Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, stored_message
from cluster.protocol.messages.kinds import Kind, PolicyChange, PolicyConsent, PolicyEnded
from cluster.protocol.messages.offline import ROUND_TRIP_MS
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.changes import ChangeAnnounced, ChangeAnswered, ChangeDelayed, ChangeEnded
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.requests.consenters import may_send, roles_of
from cluster.protocol.requests.policy_changes import (
    MAX_LISTED_CHARS,
    Reading,
    Terms,
    describe_change,
    read_change,
    terms_of,
)
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer
from policy.budget.elapsed import Moment
from policy.profile.payee_lists import NO_PAYEES, PayeeLists

MAX_PEER_CHANGES = 16
"""The most changes kept per node, and the most that a node may announce in 24 hours."""

DAY_MS = 24 * 3_600_000


@dataclass(slots=True)
class PeerChange:
    """Another node's proposal to loosen its own policy, and the reply of this node's owner.

    `heard_at_ms` is when it first arrived, and `until_ms` is when its latest announcement expires. A change
    that is no longer announced may have ended without notice.
    """

    terms: Terms
    change: PolicyChange
    heard_at_ms: int
    until_ms: int
    answered: bool | None = None
    ended: str = ""
    replaced: bool = False
    reopened_at_ms: int = 0
    """When a new announcement last revived this change after it seemed replaced and could not be cancelled."""
    since: Moment | None = None
    """When it arrived or was revived, on the policy clock. It is not always stored, as on a phone."""

    @property
    def state(self) -> str:
        """The status of a peer's policy change: how it ended, else how this node's owner replied, else `pending`."""
        return self.ended or (ChangeState.REPLACED if self.replaced else ChangeState.after(self.answered))

    @property
    def over(self) -> bool:
        """True if the change has ended or been replaced."""
        return bool(self.ended) or self.replaced


@dataclass(frozen=True, slots=True)
class _Unreadable:
    """A peer's policy change that could not be parsed. It is kept to avoid parsing it again when it is resent."""

    node: bytes
    at_ms: int
    code: str


class PeerChanges:
    """The policy changes that other nodes have announced to this node."""

    def __init__(self, roster: Roster, me: bytes, judge: Judge, wallets: Mapping[bytes, Wallet]) -> None:
        self._roster = roster
        self._coordinators = tuple(entry.identity for entry in roster.coordinators)
        self._me = me
        self._judge = judge
        self._wallets = wallets
        self.heard: dict[bytes, PeerChange] = {}
        self.is_phone = False
        self._readings: dict[bytes, Reading] = {}
        self._unreadable: dict[bytes, _Unreadable] = {}

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the list of other nodes' policy changes from a new or replayed log record."""
        match entry:
            case ChangeAnnounced(letter=inner):
                self._add(_announcement_of(stored_message(inner), entry.at_ms))
            case ChangeAnswered(change_id=change_id, yes=yes) if change_id in self.heard:
                self.heard[change_id].answered = yes
            case ChangeDelayed(change_id=change_id) if change_id in self.heard:
                self.heard[change_id].since = Moment(entry.since_ms, entry.sure)
            case ChangeEnded(change_id=change_id, code=code) if change_id in self.heard:
                self.heard[change_id].ended = code
            case _:
                pass

    def _add(self, heard: PeerChange) -> None:
        """Add a peer's policy change, keeping only the newest `MAX_PEER_CHANGES` from that peer."""
        terms = heard.terms
        theirs = [change for change in self.heard.values() if change.terms.node == terms.node]
        for change in theirs[: max(0, len(theirs) + 1 - MAX_PEER_CHANGES)]:
            del self.heard[change.terms.id]
            self._readings.pop(change.terms.id, None)
        self.heard[terms.id] = heard
        self._mark_replaced(terms, heard.heard_at_ms)

    def _mark_replaced(self, terms: Terms, at_ms: int) -> None:
        """Mark a peer's older policy changes for a wallet as replaced. The latest to expire counts as current."""
        key = (terms.node, terms.wallet_id)
        theirs = [
            change for change in self.heard.values() if (change.terms.node, change.terms.wallet_id) == key
        ]
        newest = max(reversed(theirs), key=lambda change: change.until_ms)
        if newest.replaced:
            newest.reopened_at_ms = at_ms
        for change in theirs:
            change.replaced = change is not newest

    # Relayed messages.

    def receive_change(self, message: Message, turn: Turn) -> None:
        """Handle a peer's policy change: notify the owner, and prompt for consent if this node has a say in it."""
        body = self._body_from_peer(message)
        assert isinstance(body, PolicyChange)
        if message.header.expires_at_ms < turn.now.wall_ms:
            raise BadMessage("letter-expired", "the announcement has expired; check both clocks")
        heard = _announcement_of(message, turn.now.wall_ms)
        known = self.heard.get(heard.terms.id)
        if known is not None:
            if heard.until_ms > known.until_ms:
                known.change, known.until_ms = body, heard.until_ms
                was_replaced = known.replaced
                self._mark_replaced(known.terms, turn.now.wall_ms)
                if was_replaced and not known.over:
                    self._start_timing(known.terms, turn)
            self._repeat(known, turn)
            return
        unreadable = self._unreadable.get(heard.terms.id)
        if unreadable is not None:
            raise BadMessage(unreadable.code, "this announcement already failed to parse")
        if self._over_daily_limit(heard.terms.node, turn.now.wall_ms):
            raise BadMessage("change-crowded", "the sender has announced too many changes within a day")
        try:
            reading = self._compare(heard)
        except BadMessage as bad:
            self._unreadable[heard.terms.id] = _Unreadable(heard.terms.node, turn.now.wall_ms, bad.code)
            raise
        turn.store(ChangeAnnounced(turn.now.wall_ms, message.signed), heard.terms.wallet_id)
        self._start_timing(heard.terms, turn)
        self._readings[heard.terms.id] = reading
        turn.notify(Notice(heard.terms.id, self._wallet_name(heard), self._headline(heard)))
        if self.asked(heard):
            turn.ask(self._question(heard))

    def _start_timing(self, terms: Terms, turn: Turn) -> None:
        if not self.is_phone:
            since = self._judge.moment(turn.now)
            turn.store(
                ChangeDelayed(turn.now.wall_ms, terms.id, since.policy_ms, since.sure), terms.wallet_id
            )

    def _repeat(self, known: PeerChange, turn: Turn) -> None:
        if known.answered is not None and not known.over:
            self._send(known, known.answered, turn)

    def reconnected(self, turn: Turn) -> None:
        """Repeat the owner's cancellations, which a coordinator must hold before their proposers return."""
        for heard in self.heard.values():
            if heard.answered is False and self._roster.node(heard.terms.node):
                self._repeat(heard, turn)

    def _over_daily_limit(self, node: bytes, wall_ms: int) -> bool:
        """Return True if a peer has announced too many policy changes in 24 hours. Each is slow to parse."""
        since_ms = wall_ms - DAY_MS
        self._unreadable = {i: change for i, change in self._unreadable.items() if change.at_ms > since_ms}
        theirs = [change for change in self.heard.values() if change.terms.node == node]
        unreadable = sum(change.node == node for change in self._unreadable.values())
        return sum(change.heard_at_ms > since_ms for change in theirs) + unreadable >= MAX_PEER_CHANGES

    def receive_ended(self, message: Message, turn: Turn) -> None:
        """Store the outcome of a peer's change. An unknown change is ignored."""
        body = self._body_from_peer(message)
        assert isinstance(body, PolicyEnded)
        heard = self.heard.get(body.change_id)
        if heard is None or heard.ended == body.code:
            return
        if heard.terms.node != message.header.sender:
            raise BadMessage("change-node", "only the node that proposed a change may report its outcome")
        if heard.ended:
            return
        turn.store(ChangeEnded(turn.now.wall_ms, body.change_id, body.code, body.by), heard.terms.wallet_id)

    def _body_from_peer(self, message: Message) -> object:
        sender = message.header.sender
        if message.header.cluster_id != self._roster.cluster_id:
            raise BadMessage("letter-cluster", "the message belongs to another cluster")
        if self._roster.node(sender) is None or sender == self._me:
            raise WrongParty(
                "change-stranger", "the policy change is not from another node in the roster", sender
            )
        return message.body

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
            turn.store(ChangeAnswered(turn.now.wall_ms, change_id, yes), heard.terms.wallet_id)
        self._send(heard, yes, turn)

    def _send(self, heard: PeerChange, yes: bool, turn: Turn) -> None:
        body = PolicyConsent(heard.terms.node, heard.terms.id, yes)
        for coordinator in self._coordinators:
            turn.send(Kind.POLICY_CONSENT, coordinator, body, wallet_id=heard.terms.wallet_id)

    # Queries.

    def age_ms(self, change_id: bytes, turn: Turn) -> int | None:
        """Return how long this node's owner has been able to cancel a peer's change, or None if it is not open."""
        heard = self.heard.get(change_id)
        if heard is None or heard.over:
            return None
        if heard.since is None:
            return max(0, turn.now.wall_ms - max(heard.heard_at_ms, heard.reopened_at_ms))
        return self._judge.corrections.elapsed_ms(heard.since, self._judge.budget_time(turn.now))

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
            if change.until_ms >= wall_ms and self.asked(change)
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
        return ApprovalPrompt(heard.terms.id, self._wallet_name(heard), lines, heard.until_ms, can_approve)

    # Internals.

    def _question(self, heard: PeerChange) -> ApprovalPrompt:
        return ApprovalPrompt(heard.terms.id, self._wallet_name(heard), self.lines(heard), heard.until_ms)

    def _headline(self, heard: PeerChange) -> str:
        name = self._roster.name_of(heard.terms.node)
        scope = "" if self._wallet_name(heard) else " for a wallet of which this node holds no share"
        return f"{name} wants a looser policy{scope}: version {heard.change.version}, {heard.terms.digest.hex()[:16]}"

    def _wallet_name(self, heard: PeerChange) -> str:
        wallet = self._wallets.get(heard.terms.wallet_id)
        known = "" if wallet is None else wallet.charter.name
        return "every wallet" if heard.terms.wallet_id == NO_WALLET else known

    def _compare(self, heard: PeerChange, payees: PayeeLists = NO_PAYEES) -> Reading:
        """Parse and compare both profiles. Raises BadMessage unless they load and match their digests."""
        return read_change(heard.change, lambda *texts: self._judge.profiles.read(Texts(*texts)), payees)


def _require_seen(reading: Reading, answer: Answer) -> None:
    """Raise ValueError if the owner consents without having been shown every destination."""
    reading.require_files(answer.payees)
    count = len(reading.destinations)
    if not answer.has_read_all and len(reading.destinations.first(MAX_LISTED_CHARS)) < count:
        raise ValueError(
            f"the change concerns {count:_} destinations, and only a terminal lists them all; "
            f"run `assent approve {answer.subject.hex()[:16]}`"
        )


def _announcement_of(message: Message, at_ms: int) -> PeerChange:
    assert isinstance(message.body, PolicyChange)  # guaranteed by the message's kind
    # Cap the expiry. An air-gapped signer takes its time from the coordinator, and an announcement dated far
    # ahead would replace every later change.
    return PeerChange(
        terms_of(message), message.body, at_ms, min(message.header.expires_at_ms, at_ms + ROUND_TRIP_MS)
    )
