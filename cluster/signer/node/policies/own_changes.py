"""Changes to a node's own policy. A stricter profile applies at once, and one that loosens anything must wait.

A looser profile is stored as a pending change and put on the board. It becomes active only when the consents that
the current profile requires have arrived, the waiting period (cooldown) has passed, and nobody has cancelled it.
The coordinator can relay or suppress a change, but cannot forge one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from cluster.protocol.board.announced_changes import Announced, announcement, announcements
from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.vetoes import vouched_cancellers
from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.policies import (
    MAX_CHANGE_BYTES,
    MAX_TEXT_BYTES,
    MAX_WAIT_MS,
    OUTLASTS_MS,
)
from cluster.protocol.messages.kinds import NO_ID, PolicyChange, PolicyEnded
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.changes import (
    ChangeConsented,
    ChangeDelayed,
    ChangeEnded,
    ChangeListsProposed,
    ChangeProposed,
)
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.holds import PolicyAmended
from cluster.protocol.requests.changes.carried_changes import WithEdits, carried
from cluster.protocol.requests.changes.policy_changes import (
    Terms,
    describe_destinations,
    destinations_between,
    missing_consents,
    rule_of,
)
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.profiles import Profiles, Texts, texts_of
from cluster.signer.peers.ages import Age
from cluster.signer.peers.catch_up import CatchUp
from policy.budget.elapsed import Moment
from policy.comparing.diff import Diff
from policy.profile.change_rule import ChangeRule
from policy.profile.payee_lists import NO_PAYEES, USE_PAYEE_FILE
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations

MAX_A_DAY = 8
"""The most changes that a node may propose in 24 hours, since its peers store each of them."""

MAX_ENDED = 64
"""The number of ended changes whose outcome is kept."""

DAY_MS = 24 * 3_600_000

ENDED_BY_ITSELF: dict[str, str] = {
    ChangeState.OVERTAKEN: "it conflicts with the new policy",
    ChangeState.EXPIRED: f"it still waited {MAX_WAIT_MS // DAY_MS} days after its cooldown",
    ChangeState.UPGRADED: "it was proposed before the upgrade",
}
"""Why a change has ended that nobody cancelled."""


@dataclass(slots=True)
class Pending:
    """A looser policy that waits for consents and a cooldown before it becomes active.

    The cooldown began at `since`, when the wall clock showed `at_ms`. `agreed` has the keys of those who consented.
    The owner proposed to replace `old` by `proposed`. `texts` would take effect now: they differ from `proposed` once
    the change has been carried over another one, and `active` is the digest and next version that they follow.
    """

    terms: Terms
    old: Texts
    proposed: Texts
    texts: Texts = field(compare=False)
    active: tuple[bytes, int] = field(compare=False)
    since: Moment
    at_ms: int
    announced: Announced | None = field(compare=False)
    """None if a release without the board proposed it."""
    agreed: set[bytes] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class ChangeProgress:
    """The remaining conditions for activating a looser policy: consents, waiting time and catching up."""

    rule: ChangeRule
    missing: tuple[str, ...]
    wait_ms: int
    may_ripen: bool

    @property
    def ripe(self) -> bool:
        """True if the change may be activated now."""
        return not self.missing and self.wait_ms == 0 and self.may_ripen


class Changes:
    """Manages the pending changes to this node's own policy, at most one for each wallet id."""

    def __init__(self, roster: Roster, board: Board, judge: Judge, catch_up: CatchUp) -> None:
        self.catch_up = catch_up
        self._roster = roster
        self._board = board
        self._me = board.me
        self._judge = judge
        self.pending: dict[bytes, Pending] = {}
        self.ended: dict[bytes, PolicyEnded] = {}
        self.is_offline = False
        self.is_phone = False
        self.with_edits: WithEdits | None = None
        """Set by a feature. Without it, no change is carried over another."""
        self.ages: dict[bytes, Age] = {}
        """On a phone or an air-gapped signer, the age of each pending change as its peers report it."""
        self._proposed_ms: list[int] = []
        self.upgraded: dict[bytes, Pending] = {}
        """The changes that an upgrade has ended, by wallet id, until the owner proposes another."""
        self._may_have_forgotten = True
        board.watch([StatementKind.POLICY_PROPOSAL], self._stored)

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update this node's pending policy changes and their consents from a new or replayed log record."""
        match entry:
            case ChangeProposed():
                self._add_pending(entry, wallet_id)
            case ChangeDelayed(change_id=change_id, since_ms=since_ms, sure=sure):
                pending = self.find(change_id)
                if pending is not None:
                    pending.since = Moment(since_ms, sure)
            case ChangeConsented(change_id=change_id):
                pending = self.find(change_id)
                if pending is not None:
                    pending.agreed.add(entry.who)
            case ChangeEnded(change_id=change_id):
                self._forget(change_id, PolicyEnded(change_id, entry.code, entry.by))
            case _:
                pass

    def _add_pending(self, entry: ChangeProposed, wallet_id: bytes) -> None:
        terms = Terms.of(wallet_id, self._me, entry)
        self.upgraded.pop(wallet_id, None)
        self._proposed_ms = [*self._proposed_ms[1 - MAX_A_DAY :], entry.since_ms]
        payees = entry.payees if isinstance(entry, ChangeListsProposed) else NO_PAYEES
        texts = Texts(entry.text, entry.base, payees)
        record = self._judge.profiles.in_force(wallet_id)
        old = Texts("") if record is None or record.digest != entry.base_digest else texts_of(record)
        active, since = (entry.base_digest, entry.version), Moment(entry.since_ms, entry.sure)
        announced = announcement(self._board, terms.id)
        self.pending[wallet_id] = Pending(
            terms, old, texts, texts, active, since, entry.at_ms, announced, {self._me}
        )

    def _forget(self, change_id: bytes, outcome: PolicyEnded) -> None:
        pending = self.find(change_id)
        if pending is None:
            return
        del self.pending[pending.terms.wallet_id]
        self.ended[change_id] = outcome
        if outcome.code == ChangeState.UPGRADED:
            self.upgraded[pending.terms.wallet_id] = pending
        while len(self.ended) > MAX_ENDED:
            self.ended.pop(next(iter(self.ended)))

    def needs(self, entry: ChangeListsProposed) -> bool:
        """Return True if this policy change's record must not be archived: it is pending or among the last few.

        The last few are needed to enforce the daily limit on changes.
        """
        is_pending = any(pending.terms.nonce == entry.nonce for pending in self.pending.values())
        return is_pending or entry.since_ms in self._proposed_ms

    def starts_from(self, policy: PolicyRecord) -> bool:
        """Return True if a waiting change was proposed over this policy, which is needed to carry it."""
        return any(pending.terms.base_digest == policy.digest for pending in self.pending.values())

    # Queries.

    @property
    def asks_again(self) -> bool:
        """True if this device cannot time a cooldown itself, so its owner must approve a change again at the end."""
        return self.is_offline or self.is_phone

    def find(self, change_id: bytes) -> Pending | None:
        """Return the pending change with this id, or None."""
        return next((pending for pending in self.pending.values() if pending.terms.id == change_id), None)

    def standing(self, pending: Pending, now_ms: int) -> ChangeProgress:
        """Return the consents and waiting time that a policy change still needs at `now_ms` (policy clock)."""
        rule = self._rule(pending.terms.wallet_id)
        agreed = self._judge.suspensions.counted(pending.agreed, pending.terms.wallet_id)
        own_ms = self._judge.corrections.elapsed_ms(pending.since, now_ms)
        age_ms = max(own_ms, self.ages.get(pending.terms.id, Age(0)).ms)
        return ChangeProgress(
            rule,
            tuple(missing_consents(rule, self._roster, agreed, self._judge.suspensions.keys)),
            max(0, rule.cooldown_ms - age_ms),
            self.catch_up.may_ripen(rule.cooldown_ms),
        )

    def age_source(self, pending: Pending) -> str:
        """Say whose clock has timed a change, on a phone or an air-gapped signer."""
        witnesses = self.ages.get(pending.terms.id, Age(0)).witnesses
        return " and ".join(sorted(map(self._roster.name_of, witnesses))) or "this device's own clock"

    def questions(self, now: Now) -> tuple[ApprovalPrompt, ...]:
        """Return a prompt for each change that lacks only its owner's second approval."""
        pending = self.pending.values() if self.asks_again else ()
        ripe = (change for change in pending if self.standing(change, self._judge.budget_time(now)).ripe)
        return tuple(self._question(change, now) for change in ripe)

    def _question(self, pending: Pending, now: Now) -> ApprovalPrompt:
        headline = (
            f"the cooldown of your looser policy is over, according to {self.age_source(pending)}; "
            "approve it only if you proposed it that long ago"
        )
        return ApprovalPrompt(pending.terms.id, "", (headline, *self.lines(pending)), now.wall_ms + DAY_MS)

    def lines(self, pending: Pending) -> list[str]:
        """Describe how a change differs from the active profile."""
        try:
            changes = [f"{change.direction.value}: {change.text}" for change in self.diff(pending).changes]
            return changes + describe_destinations(self.destinations(pending), is_whole=self.is_offline)
        except ValueError as error:  # the profile was written for another release
            return [f"its text no longer loads here: {error}"]

    def diff(self, pending: Pending) -> Diff:
        """Return the difference from the active profile. Raises ValueError if the new text no longer loads."""
        return self._judge.profiles.weigh(pending.texts, pending.terms.wallet_id).diff

    def destinations(self, pending: Pending) -> ChangedDestinations:
        """Return the destinations whose use a change alters. Raises ValueError if the new text no longer loads."""
        profiles, wallet_id, texts = self._judge.profiles, pending.terms.wallet_id, pending.texts
        old, record = profiles.profile_for(wallet_id), profiles.in_force(wallet_id)
        assert old is not None  # a change always loosens an active profile
        assert record is not None
        both = f"{record.text}\n{record.base}", f"{texts.text}\n{texts.base}"
        return destinations_between(old, profiles.read_whole(texts), *both, profiles.wallets.name_of)

    def ended_by(self, texts: Texts, wallet_id: bytes) -> list[Pending]:
        """Return the waiting changes that would end if `texts` became the policy that is stored under `wallet_id`."""
        profiles = self._judge.profiles
        concerned = (it for key, it in self.pending.items() if wallet_id in {key, profiles.place(key)})
        return [pending for pending in concerned if self._carried(pending, texts) is None]

    def _carried(self, pending: Pending, active: Texts) -> Texts | None:
        if self.with_edits is None:
            return None
        return carried_texts((pending.old, pending.proposed, active), self._judge.profiles, self.with_edits)

    # Owner commands.

    def propose(self, texts: Texts, wallet_id: bytes, turn: Turn) -> bool:
        """Activate a profile and return True. If it loosens the policy, store it as pending and return False.

        Raises ValueError, with the state unchanged, if the profile is not accepted.
        """
        if len(texts.text.encode()) > MAX_TEXT_BYTES or len(texts.base.encode()) > MAX_TEXT_BYTES:
            raise ValueError(f"the profile is larger than {MAX_TEXT_BYTES // 1024} KiB; {USE_PAYEE_FILE}")
        profiles = self._judge.profiles
        weighing = profiles.weigh(texts, wallet_id)
        if not weighing.loosens:
            own = profiles.kept.get(wallet_id)
            if own is None or texts_of(own) != texts:
                self._store_policy(texts, wallet_id, turn)
                self._follow_policies(turn)
            return True
        now_ms = self._judge.budget_time(turn.now)
        self._check_proposal(texts, wallet_id, now_ms)
        lists = profiles.lists_of(texts)
        make: Callable[..., ChangeProposed] = ChangeProposed
        if lists:
            make = partial(ChangeListsProposed, payees=lists)
        entry = make(
            at_ms=turn.now.wall_ms,
            version=profiles.next_version(wallet_id),
            base_digest=weighing.base_digest,
            digest=weighing.digest,
            since_ms=now_ms,
            nonce=turn.random(),
            text=texts.text,
            base=texts.base,
            sure=self._judge.clock_vouched,
        )
        self._announce(entry, wallet_id, turn)  # first, because it raises if the quota is full
        if wallet_id in self.pending:
            self._end(self.pending[wallet_id], ChangeState.REPLACED, self._me, turn)
        turn.store(entry, wallet_id)
        return False

    def _check_proposal(self, texts: Texts, wallet_id: bytes, now_ms: int) -> None:
        old = self._judge.profiles.in_force(wallet_id)
        if old is not None and len(texts) + len(texts_of(old)) > MAX_CHANGE_BYTES:
            raise ValueError(
                f"this looser profile and the active one together exceed {MAX_CHANGE_BYTES // 1024} KiB, "
                f"the most that can be announced to the other nodes; {USE_PAYEE_FILE}"
            )
        is_crowded = len(self._proposed_ms) >= MAX_A_DAY and self._proposed_ms[0] > now_ms - DAY_MS
        if is_crowded and not self.is_offline:
            raise ValueError(
                f"this node has reached its limit of {MAX_A_DAY} policy changes within a day; try again later"
            )

    def approve(self, change_id: bytes, turn: Turn) -> None:
        """Activate a change that its owner has approved again. Raises ValueError unless it waits for just that."""
        pending = self.find(change_id)
        if pending is None or not self.asks_again:
            raise ValueError(
                "this is the node's own change, and proposing it already counts as the owner's consent"
            )
        if (stop := self._stop_of(pending, turn.now)) is not None:
            raise ValueError(f"the change is {stop[0]}, so it can no longer be approved")
        if not self.standing(pending, self._judge.budget_time(turn.now)).ripe:
            raise ValueError(
                "the change still waits for a consent, its cooldown or a coordinator; approve it after that"
            )
        self._activate(pending, turn)

    def cancel(self, change_id: bytes, turn: Turn, by: bytes | None = None) -> None:
        """Cancel a pending change for the owner, or else `by`. Raises ValueError if there is none with this id."""
        pending = self.find(change_id)
        if pending is None:
            raise ValueError("this node has no pending change with that id")
        self._end(pending, ChangeState.CANCELLED, by or self._me, turn)

    def overtake(self, pending: Pending, turn: Turn) -> None:
        """End a change that would undo a stop, and tell the owner."""
        self._end(pending, ChangeState.OVERTAKEN, self._me, turn)

    # The board.

    def _stored(self, _: Sequence[Kept], __: Turn) -> None:
        self._may_have_forgotten = True

    def _follow_board(self, pending: Pending, turn: Turn) -> None:
        """End a change that must not take effect, or else count its new consents."""
        if (stop := self._stop_of(pending, turn.now)) is not None:
            self._end(pending, *stop, turn)
            return
        assert pending.announced is not None
        for who in pending.announced.said(self._rule(pending.terms.wallet_id), yes=True):
            if who not in pending.agreed:
                turn.store(ChangeConsented(turn.now.wall_ms, pending.terms.id, who), pending.terms.wallet_id)

    def _stop_of(self, pending: Pending, now: Now) -> tuple[ChangeState, bytes] | None:
        """Return how a change must end and who ended it, or None if it may go on."""
        announced = pending.announced
        if announced is None:  # its cancellations are not on the board
            return ChangeState.UPGRADED, self._me
        for end in (kept.read(PolicyEnded) for kept in announced.ends):  # signed before a restore
            if end.code != ChangeState.IN_FORCE and end.code in tuple(ChangeState):
                return ChangeState(end.code), end.by
        for who in announced.said(self._rule(pending.terms.wallet_id), yes=False):
            return ChangeState.CANCELLED, who
        for who in vouched_cancellers(self._board, pending.terms.id, pending.terms.wallet_id):
            return ChangeState.CANCELLED, who
        # The wall clock decides, since the others drop the cancellations by theirs.
        return (ChangeState.EXPIRED, self._me) if now.wall_ms >= announced.waits_until_ms else None

    def _end_forgotten(self, turn: Turn) -> None:
        """End the changes that this node proposed and has lost in a restore, or the others would go on showing them."""
        self._may_have_forgotten = False
        for announced in announcements(self._board, self._me, turn.now.wall_ms):
            change_id = announced.terms.id
            if not announced.ends and self.find(change_id) is None:
                end = self.ended.get(change_id) or PolicyEnded(change_id, ChangeState.CANCELLED, self._me)
                self._sign_end(announced, end, turn)

    # Timers.

    def tick(self, turn: Turn) -> bool:
        """Apply the replies on the board, and activate the changes that are ready. Return True if any was."""
        if self._may_have_forgotten:
            self._end_forgotten(turn)
        if not self.pending:
            return False
        for pending in list(self.pending.values()):
            self._follow_board(pending, turn)
        self._follow_policies(turn)
        now_ms = self._judge.budget_time(turn.now)
        timed = () if self.asks_again else self.pending.values()
        ready = [change for change in timed if self.standing(change, now_ms).ripe]
        for pending in ready:
            self._activate(pending, turn)
        return bool(ready)

    def due(self, turn: Turn) -> int | None:
        """Return the end of the next cooldown on the monotonic clock, or None."""
        if not self.pending or self.asks_again:
            return None
        now_ms = self._judge.budget_time(turn.now)
        standings = (self.standing(item, now_ms) for item in self.pending.values())
        waits = (item.wait_ms for item in standings if item.wait_ms and not item.missing)
        return min((turn.now.monotonic_ms + wait_ms for wait_ms in waits), default=None)

    # Internals.

    def _activate(self, pending: Pending, turn: Turn) -> None:
        if pending.terms.id in self.ended:
            return  # overtaken by another change activated in this step
        try:
            parsed_digest = self._judge.profiles.read_whole(pending.proposed).digest
        except ValueError:
            parsed_digest = NO_ID
        if parsed_digest != pending.terms.digest:  # this release parses the text differently
            self._end(pending, ChangeState.UNREADABLE, self._me, turn)
            return
        self._end(pending, ChangeState.IN_FORCE, NO_ID, turn)
        self._store_policy(pending.texts, pending.terms.wallet_id, turn)
        self._follow_policies(turn)

    def adopt(self, texts: Texts, wallet_id: bytes, turn: Turn) -> None:
        """Activate a profile for a proposal to all nodes. The caller must have checked that this is allowed."""
        self._store_policy(texts, wallet_id, turn)
        turn.store(PolicyAmended(turn.now.wall_ms), wallet_id)
        self._follow_policies(turn)  # now, since the owner's second approval may come before the next tick

    def _store_policy(self, texts: Texts, wallet_id: bytes, turn: Turn) -> None:
        policy_ms = self._judge.budget_time(turn.now)
        record = self._judge.profiles.entry_of(texts, wallet_id, at_ms=turn.now.wall_ms, policy_ms=policy_ms)
        turn.store(record, wallet_id)
        self._judge.profiles.listed_since(wallet_id)  # fill the cache now, not during the next payment

    def _follow_policies(self, turn: Turn) -> None:
        """Carry each waiting change over a new active policy, or else end it."""
        profiles = self._judge.profiles
        for wallet_id, pending in list(self.pending.items()):
            active = (profiles.digest_for(wallet_id), profiles.next_version(wallet_id))
            if pending.active == active:
                continue
            record = profiles.in_force(wallet_id)
            if record is not None and (texts := self._carried(pending, texts_of(record))) is not None:
                pending.texts, pending.active = texts, active
            else:
                self._end(pending, ChangeState.OVERTAKEN, self._me, turn)

    def _end(self, pending: Pending, code: ChangeState, by: bytes, turn: Turn) -> None:
        terms = pending.terms
        if pending.announced is not None:
            self._sign_end(pending.announced, PolicyEnded(terms.id, code, by), turn)
        turn.store(ChangeEnded(turn.now.wall_ms, terms.id, code, by), terms.wallet_id)
        if code in ENDED_BY_ITSELF:
            turn.notify(Notice(terms.id, "", ended_text(terms.id, code)))

    def _sign_end(self, announced: Announced, end: PolicyEnded, turn: Turn) -> None:
        if all(kept.body != end for kept in announced.ends):
            terms, kind = announced.terms, StatementKind.POLICY_END
            with suppress(ValueError):  # a full quota must not hold up a cancellation or a tightening
                self._board.sign(
                    turn, kind, terms.id, end, wallet_id=terms.wallet_id, until_ms=announced.until_ms
                )

    def _announce(self, entry: ChangeProposed, wallet_id: bytes, turn: Turn) -> None:
        old = self._judge.profiles.in_force(wallet_id)
        assert old is not None  # a change always loosens an active profile
        body = PolicyChange(
            version=entry.version,
            base_digest=entry.base_digest,
            digest=entry.digest,
            since_ms=entry.since_ms,
            nonce=entry.nonce,
            text=entry.text,
            base=entry.base,
            old_text=old.text,
            old_base=old.base,
            counts_from_ms=max(entry.since_ms, entry.at_ms),
            in_doubt=self._judge.clock_in_doubt,
        )
        change_id = Terms.of(wallet_id, self._me, entry).id
        until_ms = entry.at_ms + self._rule(wallet_id).cooldown_ms + MAX_WAIT_MS + OUTLASTS_MS
        self._board.sign(
            turn, StatementKind.POLICY_PROPOSAL, change_id, body, wallet_id=wallet_id, until_ms=until_ms
        )

    def _rule(self, wallet_id: bytes) -> ChangeRule:
        old = self._judge.profiles.profile_for(wallet_id)
        assert old is not None  # a change always loosens an active profile
        return rule_of(old)


def carried_texts(
    versions: tuple[Texts, Texts, Texts], profiles: Profiles, with_edits: WithEdits
) -> Texts | None:
    """Return what `carried` makes of an old, a waiting and an active policy with their payee files."""
    payees = tuple({digest: data for texts in versions for digest, data in texts.payees}.items())

    def read(text: str, base: str) -> Profile:
        return profiles.read_whole(Texts(text, base, payees))

    old, waiting, active = ((texts.text, texts.base) for texts in versions)
    merged = carried(old, waiting, active, read, with_edits)
    return None if merged is None else Texts(*merged, payees)


def ended_text(change_id: bytes, code: str) -> str:
    """Tell the owner why a change has ended that nobody cancelled."""
    why = ENDED_BY_ITSELF[code]
    return f"the waiting policy change {change_id.hex()[:16]} has ended, because {why}; propose it again"


def is_set_at_once(policy: PolicyRecord, previous: Body | None) -> bool:
    """Return True for a new policy that does not directly follow the end of its owner's waiting change."""
    match previous:
        case ChangeEnded(at_ms=policy.at_ms, code=ChangeState.IN_FORCE):
            return False
    return policy.digest != policy.previous
