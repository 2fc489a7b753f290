"""Changes to a node's own policy. A stricter profile applies at once, and one that loosens anything must wait.

A looser profile is stored as a pending change and announced to every node. It becomes active only when the
consents that the current profile requires have arrived, the waiting period (cooldown) has passed, and the
current profile has not changed meanwhile. The coordinator can relay or suppress a change, but cannot forge one.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import NO_ID, Kind, PolicyChange, PolicyEnded, PolicyReceipt
from cluster.protocol.messages.offline import ROUND_TRIP_MS
from cluster.protocol.messages.policies import MAX_CHANGE_BYTES, MAX_TEXT_BYTES
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.changes import (
    ChangeDelayed,
    ChangeEnded,
    ChangeListsProposed,
    ChangeProposed,
    ConsentRecord,
)
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import Body
from cluster.protocol.requests.carried_changes import WithEdits, carried
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.policy_changes import (
    Consent,
    Terms,
    consent_in,
    describe_destinations,
    destinations_between,
    missing_consents,
    rule_of,
)
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.peers.ages import Age
from cluster.signer.peers.catch_up import CatchUp
from policy.budget.elapsed import Moment
from policy.comparing.diff import Diff
from policy.profile.change_rule import ChangeRule
from policy.profile.payee_lists import NO_PAYEES, USE_PAYEE_FILE
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from cluster.protocol.requests.changed_destinations import ChangedDestinations

ANNOUNCE_EVERY_MS = 5 * 60_000
"""How often a pending change is announced again, for parties that were unreachable."""

GREET_EVERY_MS = 30_000
"""The shortest interval between re-announcements to a coordinator that claims to have restarted."""

MAX_A_DAY = 8
"""The most changes that a node may propose in 24 hours, since its peers store each of them."""

MAX_ENDED = 64
"""The number of ended changes whose outcome is kept."""

DAY_MS = 24 * 3_600_000

OVERTAKEN = (
    "the waiting policy change {} has ended, because it conflicts with the new policy; propose it again"
)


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
    texts: Texts
    active: tuple[bytes, int]
    since: Moment
    at_ms: int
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

    def __init__(self, roster: Roster, me: bytes, judge: Judge, catch_up: CatchUp) -> None:
        self.catch_up = catch_up
        self._roster = roster
        self._coordinators = tuple(entry.identity for entry in roster.coordinators)
        self._me = me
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
        self._last_ends: list[tuple[int, PolicyEnded]] = []
        self._announced_at_ms: int | None = None
        self._boots: dict[bytes, tuple[bytes, int | None]] = {}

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
            case ConsentRecord(change_id=change_id, yes=True):
                pending = self.find(change_id)
                if pending is not None:
                    pending.agreed.add(entry.who)
            case ChangeEnded(change_id=change_id):
                self._forget(change_id, PolicyEnded(change_id, entry.code, entry.by), entry.at_ms)
            case _:
                pass

    def _add_pending(self, entry: ChangeProposed, wallet_id: bytes) -> None:
        terms = Terms(
            wallet_id, self._me, entry.base_digest, entry.digest, entry.version, entry.since_ms, entry.nonce
        )
        self._proposed_ms = [*self._proposed_ms[1 - MAX_A_DAY :], entry.since_ms]
        payees = entry.payees if isinstance(entry, ChangeListsProposed) else NO_PAYEES
        texts = Texts(entry.text, entry.base, payees)
        record = self._judge.profiles.in_force(wallet_id)
        old = Texts("") if record is None or record.digest != entry.base_digest else texts_of(record)
        active, since = (entry.base_digest, entry.version), Moment(entry.since_ms, entry.sure)
        self.pending[wallet_id] = Pending(terms, old, texts, texts, active, since, entry.at_ms, {self._me})

    def _forget(self, change_id: bytes, outcome: PolicyEnded, at_ms: int) -> None:
        pending = self.find(change_id)
        if pending is None:
            return
        del self.pending[pending.terms.wallet_id]
        self.ended[change_id] = outcome
        self._last_ends = [*self._last_ends[1 - MAX_A_DAY :], (at_ms, outcome)]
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
        old = self._judge.profiles.profile_for(pending.terms.wallet_id)
        assert old is not None  # a change always loosens an active profile
        rule = rule_of(old)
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
        return destinations_between(
            old, profiles.read_whole(texts), f"{record.text}\n{record.base}", f"{texts.text}\n{texts.base}"
        )

    def ended_by(self, texts: Texts, wallet_id: bytes) -> list[Pending]:
        """Return the waiting changes that would end if `texts` became the policy that is stored under `wallet_id`."""
        profiles = self._judge.profiles
        concerned = (it for key, it in self.pending.items() if wallet_id in {key, profiles.place(key)})
        return [pending for pending in concerned if self._carried(pending, texts) is None]

    def _carried(self, pending: Pending, active: Texts) -> Texts | None:
        if self.with_edits is None:
            return None
        versions = pending.old, pending.proposed, active
        payees = tuple({digest: data for texts in versions for digest, data in texts.payees}.items())

        def read(text: str, base: str) -> Profile:
            return self._judge.profiles.read_whole(Texts(text, base, payees))

        old, proposed, present = ((texts.text, texts.base) for texts in versions)
        merged = carried(old, proposed, present, read, self.with_edits)
        return None if merged is None else Texts(*merged, payees)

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
                self.adopt(texts, wallet_id, turn)
                self._follow_policies(turn)
            return True
        now_ms = self._judge.budget_time(turn.now)
        self._check_proposal(texts, wallet_id, now_ms)
        if wallet_id in self.pending:
            self._end(self.pending[wallet_id], ChangeState.REPLACED, self._me, turn)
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
        turn.store(entry, wallet_id)
        self._announce(self.pending[wallet_id], turn)
        if self._announced_at_ms is None:
            self._announced_at_ms = turn.now.monotonic_ms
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

    # Messages from others.

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle another node's or an approver's reply (consent or cancel) to a change of this node's policy."""
        sender, wallet_id = message.header.sender, message.header.wallet_id
        if self._roster.has_left(sender):
            return  # the coordinator may not know that yet
        consent = consent_in(message, self._roster, self._me)
        pending = self.find(consent.change_id)
        if pending is None:
            ended = self.ended.get(consent.change_id)
            if ended is None:
                raise BadMessage("change-unknown", "unknown policy change")
            for coordinator in self._coordinators:
                turn.send(Kind.POLICY_ENDED, coordinator, ended, wallet_id=message.header.wallet_id)
            return
        if wallet_id != pending.terms.wallet_id:
            raise BadMessage("change-wallet", "the change belongs to another wallet")
        if not consent.yes and wallet_id != NO_ID and not self._roster.counts_in(sender, wallet_id):
            return  # a member of other wallets only must not cancel a change of this one's policy
        # A suspended member still cancels, or a thief at this node would suspend the others first.
        rule = self.standing(pending, 0).rule
        if not may_send(rule, self._roster, consent.who, consent.yes):
            raise BadMessage("change-role", "the active policy does not allow the sender to give this reply")
        self._store_reply(consent, pending, message, turn)

    def _store_reply(self, consent: Consent, pending: Pending, message: Message, turn: Turn) -> None:
        if not consent.yes or consent.who not in pending.agreed:
            turn.store(
                ConsentRecord(turn.now.wall_ms, consent.change_id, consent.who, consent.yes, message.signed),
                pending.terms.wallet_id,
            )
        if not consent.yes:
            self._end(pending, ChangeState.CANCELLED, consent.who, turn)
            return
        if (
            self._roster.person(consent.who) is not None
        ):  # an approver's device waits for a receipt; a node resends its consent
            receipt = PolicyReceipt(consent.change_id, consent.who)
            for coordinator in self._coordinators:
                turn.send(Kind.POLICY_RECEIPT, coordinator, receipt, wallet_id=pending.terms.wallet_id)

    def receive_ended(self, message: Message, turn: Turn) -> None:
        """End a change that this node had already given up before it was restored from an earlier copy."""
        ended = message.body
        assert isinstance(ended, PolicyEnded)
        pending = self.find(ended.change_id)
        if pending is not None and ended.code != ChangeState.IN_FORCE and ended.code in tuple(ChangeState):
            self._end(pending, ChangeState(ended.code), ended.by, turn)

    def reconnected(self, coordinator: bytes, turn: Turn) -> None:
        """Repeat the recent ends to a coordinator that was unreachable, or it would go on listing those changes."""
        for end in self._recent_ends(turn) if coordinator in self._boots else ():
            turn.send(Kind.POLICY_ENDED, coordinator, end)

    def _recent_ends(self, turn: Turn) -> list[PolicyEnded]:
        return [end for ended_ms, end in self._last_ends if ended_ms + ROUND_TRIP_MS >= turn.now.wall_ms]

    def greeted(self, coordinator: bytes, boot_id: bytes, turn: Turn) -> None:
        """Repeat the pending changes and recent ends to a coordinator that has restarted, subject to a rate limit."""
        boot, at_ms = self._boots.get(coordinator, (b"", None))
        now_ms = turn.now.monotonic_ms
        if boot != boot_id and (at_ms is None or now_ms - at_ms >= GREET_EVERY_MS):
            ends = self._recent_ends(turn)
            self._boots[coordinator] = boot_id, now_ms if self.pending or ends else at_ms
            for end in ends:
                turn.send(Kind.POLICY_ENDED, coordinator, end)
            for pending in self.pending.values():
                self._announce(pending, turn, coordinator)

    # Timers.

    def tick(self, turn: Turn) -> bool:
        """Activate the policy changes that are ready and announce the others again. Return True if any was ready."""
        if not self.pending:
            return False
        self._follow_policies(turn)
        now_ms = self._judge.budget_time(turn.now)
        timed = () if self.asks_again else self.pending.values()
        ready = [change for change in timed if self.standing(change, now_ms).ripe]
        for pending in ready:
            self._activate(pending, turn)
        last = self._announced_at_ms
        if self.pending and (last is None or turn.now.monotonic_ms - last >= ANNOUNCE_EVERY_MS):
            self._announced_at_ms = turn.now.monotonic_ms
            for pending in self.pending.values():
                self._announce(pending, turn)
        return bool(ready)

    def due(self, turn: Turn) -> int | None:
        """Return the next deadline on the monotonic clock, or None if no change is pending."""
        if not self.pending:
            return None
        now_ms = self._judge.budget_time(turn.now)
        standings = [self.standing(item, now_ms) for item in self.pending.values()]
        waits = [item.wait_ms for item in standings if not item.missing and not self.asks_again]
        last = self._announced_at_ms if self._announced_at_ms is not None else turn.now.monotonic_ms
        return min([last + ANNOUNCE_EVERY_MS, *(turn.now.monotonic_ms + wait for wait in waits if wait)])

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
        self.adopt(pending.texts, pending.terms.wallet_id, turn)
        self._follow_policies(turn)

    def adopt(self, texts: Texts, wallet_id: bytes, turn: Turn) -> None:
        """Activate a profile. The caller must have checked that this is allowed."""
        policy_ms = self._judge.budget_time(turn.now)
        record = self._judge.profiles.entry_of(texts, wallet_id, at_ms=turn.now.wall_ms, policy_ms=policy_ms)
        turn.store(record, wallet_id)
        self._judge.profiles.listed_since(wallet_id)  # fill the cache now, not during the next payment

    def _follow_policies(self, turn: Turn) -> None:
        """Carry each waiting change over a new active policy, or else end it and tell the owner."""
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
                turn.notify(Notice(pending.terms.id, "", OVERTAKEN.format(pending.terms.id.hex()[:16])))

    def _end(self, pending: Pending, code: ChangeState, by: bytes, turn: Turn) -> None:
        terms = pending.terms
        turn.store(ChangeEnded(turn.now.wall_ms, terms.id, code, by), terms.wallet_id)
        outcome = PolicyEnded(terms.id, code, by)
        for coordinator in self._coordinators:
            turn.send(Kind.POLICY_ENDED, coordinator, outcome, wallet_id=terms.wallet_id)

    def _announce(self, pending: Pending, turn: Turn, *coordinators: bytes) -> None:
        """Announce a change to the given coordinators, or to all if none is given."""
        terms = pending.terms
        body = PolicyChange(
            version=terms.version,
            base_digest=terms.base_digest,
            digest=terms.digest,
            since_ms=terms.since_ms,
            nonce=terms.nonce,
            text=pending.proposed.text,
            base=pending.proposed.base,
            old_text=pending.old.text,
            old_base=pending.old.base,
            counts_from_ms=max(self._judge.corrections.corrected(pending.since).policy_ms, pending.at_ms),
            in_doubt=self._judge.clock_in_doubt,
        )
        # It lasts a week, so that a phone or a bundle still gets it while this node is off.
        for coordinator in coordinators or self._coordinators:
            turn.send(Kind.POLICY_CHANGE, coordinator, body, wallet_id=terms.wallet_id, life_ms=ROUND_TRIP_MS)


def is_set_at_once(policy: PolicyRecord, previous: Body | None) -> bool:
    """Return True for a new policy that does not directly follow the end of its owner's waiting change."""
    match previous:
        case ChangeEnded(at_ms=policy.at_ms, code=ChangeState.IN_FORCE):
            return False
    return policy.digest != policy.previous
