"""Reads a wallet's log from its members, and extends it by one stored entry at a time."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.log.log_reader import LogReader
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.log.rounds import RESEND_MS, Answers, Rounds
from cluster.features.channels.host.records import HostRecords, Proposed, Reached, StatePiece, store
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.members.orders import Acked, Certified, Log, Propose
from lightning.group import Group
from lightning.log import upgrading
from lightning.log.certificates import certificate_of, check_ack, check_certified, entry_hash, vouches
from lightning.log.closing_duty import reason_to_close
from lightning.log.deltas import Selection
from lightning.log.queries import is_at_rest
from lightning.log.returning import sure_members
from lightning.log.state import RULES, Channel, State
from lightning.log.steps import Back, Certificate, CertifiedEntry, Entry, Step, Take, Upgrade
from lightning.log.validator import apply, apply_steps, begin, replay
from lightning.values import Refusal

EMPTY_ENTRY_AFTER_MS = 1_000
"""How long a revocation waits for other steps, before an empty entry makes it count."""

ANSWER_WAIT_MS = 4_000
"""How much longer a revocation or a preimage waits while the peer owes an answer, whose entry will serve it too."""

LAST_WAIT_MS = 30_000
"""How long a revocation that frees nothing waits for the next payment's entry."""

READ_EVERY_MS = 5_000


@dataclass(slots=True)
class _Wish:
    steps: tuple[Step, ...]
    is_certified: bool = False
    refusal: Refusal | None = None


def _has_back(steps: Iterable[Step]) -> bool:
    return any(isinstance(step, Back) for step in steps)


class LogLeader:
    """The log as one coordinator knows it. It proposes entries only if it `leads`, as the wallet's host does."""

    def __init__(
        self,
        group: Group,
        context: Context,
        members: Members,
        rounds: Rounds,
        records: HostRecords,
        leads: bool,
    ) -> None:
        self._group, self._context, self._members = group, context, members
        self._rounds, self._records, self.leads = rounds, records, leads
        self.worker = Worker(self._choose)
        self._reader = LogReader(group, context, rounds, records, self._adopt)
        self._queued: list[_Wish] = []
        self._flying: list[_Wish] = []
        self._is_read = self._is_checked = self._was_behind = self._is_current = False
        self._read_at_ms = -READ_EVERY_MS
        self.reached_at_ms = 0
        self.fill_alone: Callable[[NextEntry], None] = lambda entry: None
        """May add steps that go before those of all jobs. The entry then takes no others."""
        self.fill: Callable[[NextEntry], None] = lambda entry: None
        """Adds to an entry, after the steps that jobs wait for, those that follow from the state."""
        self.on_reached: Callable[[State, CertifiedEntry | None], None] = lambda before, proof: None
        """Gets the state before each newer one, and the entry between them if that was ours."""
        self.expects_answer: Callable[[bytes], bool] = lambda channel_id: False
        self._is_woken, self._has_stale_entry = True, False
        self._begun: tuple[Certificate | None, State] | None = None
        self._revoking = Selection(lambda channel: len(channel.ours) == 2 and not channel.must_close)
        self._built: tuple[Entry, State] | None = None

    def lead(self, leads: bool) -> None:
        """Begin or cease to propose entries. A new leader reads the members' logs first."""
        if leads == self.leads:
            return
        self.leads, self._is_read, self._is_current = leads, False, False
        for wish in (*self._queued, *self._flying):
            wish.refusal = Refusal(Trouble.NOT_HOST, "another coordinator has become the host")
        self._queued, self._flying = [], []
        self.worker.hurry()

    def prefer_held_entry(self) -> None:
        """Let an entry that members hold replace ours. Another host has led since we stored it."""
        self._has_stale_entry = True

    def wake(self) -> None:
        """Call `fill` again, since it may have new steps although the state is the same."""
        self._is_woken = True

    @property
    def is_current(self) -> bool:
        """True once the stored state is known to be the newest, and no entry from before the start is open.

        Until its upgrade a log is not current, so that nothing else is tried with it.
        """
        return self._is_current and not upgrading.is_due(self._records.state)

    @property
    def is_working(self) -> bool:
        """True while this coordinator can get entries certified."""
        has_quorum = len(self._members.awake()) >= self._group.w
        is_free = self.is_current and not self._is_changing
        return self.leads and is_free and has_quorum and self.worker.trouble is None

    @property
    def _is_changing(self) -> bool:
        state = self._records.state
        return state.retiring is not None or state.epoch != self._group.epoch

    @property
    def is_at_rest(self) -> bool:
        """True if the newest certificate is so old that a member who lacks it has missed it."""
        return self._context.now_ms - self.reached_at_ms >= RESEND_MS

    @property
    def may_be_behind(self) -> bool:
        """True if members may know channels that this coordinator has yet to learn of."""
        heights = [report.height for report in self._members.reports().values()]
        is_early = not self._context.is_settled and len(heights) < self._group.n
        is_lower = sum(height > self._records.state.height for height in heights) > self._group.f
        return is_lower or (is_early and not self._is_current)

    def obstacle(self) -> Refusal:
        """Return why the log does not work."""
        awake = self._members.awake()
        if self.worker.trouble is not None and len(awake) >= self._group.w:
            return self.worker.trouble
        if len(awake) < self._group.w:
            return self._members.too_few(self._group.w, awake)
        if self._is_changing:
            return Refusal(
                Trouble.MEMBERS_ASLEEP, "the members are changing", "keep the old and the new ones running"
            )
        return Refusal(
            Trouble.MEMBERS_ASLEEP, "the host is still reading the members' logs", "try again shortly"
        )

    def begun(self) -> State:
        """Return the state from which the next entry's steps start."""
        certificate = self._records.certificate
        if self._begun is None or self._begun[0] is not certificate:
            self._begun = certificate, begin(self._group, self._records.state, certificate)
        return self._begun[1]

    def try_out(self, *steps: Step) -> State:
        """Return the state that `steps` would lead to as the next entry. Raise Refusal if they break a rule."""
        return apply_steps(self._group, self.begun(), steps)

    def commit(self, *steps: Step) -> Job[None]:
        """Wait until an entry with these steps is certified. Raise Refusal if they break a rule."""
        wish = _Wish(steps)
        self._queued.append(wish)
        while not wish.is_certified:
            if wish.refusal is not None:
                raise wish.refusal
            yield

    def gather(self) -> Job[dict[int, Log]]:
        """Ask all members for their logs, take the newest certified state, and return the valid replies."""
        self._read_at_ms = self._context.now_ms
        logs = yield from self._reader.read()
        for member, log in logs.items():
            if log.state.height < self._records.state.height:
                self._rounds.catch_up(member)
        return logs

    def held_entries(self, logs: Iterable[Log]) -> list[Entry]:
        """Return the valid entries on top of the newest state that members hold, the most widely held first."""
        held = Counter(log.pending for log in logs if log.pending is not None)
        return [
            entry
            for entry, holders in held.most_common()
            if self._is_next(entry) and (holders > self._group.f or not self._hides_vouches(entry))
        ]

    # The worker.

    def _choose(self) -> Action | None:
        records, now_ms = self._records, self._context.now_ms
        ahead = sum(report.height > records.state.height for report in self._members.reports().values())
        self._is_checked = self._is_checked or not self._is_damaged()
        is_behind = ahead > (self._group.f if self.leads else 0) or not self._is_checked
        if is_behind and now_ms - self._read_at_ms >= READ_EVERY_MS:
            return self._read
        if not self.leads or not self._is_checked or not self._members.can_certify():
            return None
        if records.state.epoch != self._group.epoch:
            return None
        if not self._is_read:
            return self._read
        if self._has_entry():
            return self._certify
        if upgrading.is_due(records.state):
            return self._propose_upgrade
        self._is_current = True
        leads_back = records.state.retiring is not None or any(_has_back(wish.steps) for wish in self._queued)
        if self._members.going_last() is not None and not leads_back:
            return None
        return self._propose if self._queued or self._is_woken or self._is_empty_entry_due() else None

    def _has_entry(self) -> bool:
        """Return True if an entry is in flight. One that was stored under lower rules gives way to the upgrade."""
        entry = self._records.pending
        return entry is not None and upgrading.allows(self._records.state, entry.steps)

    def _propose_upgrade(self) -> None:
        records = self._records
        self._store(Proposed(Entry(records.state.height + 1, records.certificate, (Upgrade(RULES),))))

    def _is_empty_entry_due(self) -> bool:
        if not (revoking := self._revoking.of(self._records.state)):
            return False
        due_ms = self.reached_at_ms + min(map(self._revocation_wait_ms, revoking))
        if self._context.now_ms < due_ms:
            self._context.wake_by(due_ms)
        return self._context.now_ms >= due_ms

    def _revocation_wait_ms(self, channel: Channel) -> int:
        is_vouched = len((self.begun().channel(channel.id) or channel).ours) == 1
        if is_vouched and self.may_wait(channel):
            return LAST_WAIT_MS
        return EMPTY_ENTRY_AFTER_MS + (
            ANSWER_WAIT_MS if is_vouched and self.expects_answer(channel.id) else 0
        )

    def may_wait(self, channel: Channel) -> bool:
        """Return True if neither a payment nor a close needs the channel's last revocations in the log."""
        state, note = self._records.state, self._records.notes.get(channel.id)
        if (
            note is None
            or note.closing
            or note.forcing
            or note.is_shut_down
            or (note.view and note.view.ending)
        ):
            return False
        is_open = reason_to_close(self._group, state, channel) is None and not self._members.exiting(
            channel.id
        )
        return is_open and is_at_rest(channel)

    def _read(self) -> Job[None]:
        """Catch up with the members. An entry that one of them holds comes first, since a rival could block the log."""
        logs = yield from self.gather()
        if not self.leads:
            return
        if len(logs) < self._group.w:
            raise self._members.too_few(self._group.w, logs)
        has_own_records = self._records.certificate is not None and not self._was_behind
        if len(logs) < self._group.n and not has_own_records and not self._context.is_settled:
            raise Refusal(
                Trouble.MEMBERS_ASLEEP, "the host waits for the other members' logs", "try again shortly"
            )
        state = self._records.state
        held = [entry for entry in self.held_entries(logs.values()) if upgrading.allows(state, entry.steps)]
        if held and (self._has_stale_entry or not self._has_entry()):
            self._store(Proposed(held[0]))
            self._is_current = False
        self._is_read, self._has_stale_entry = True, False

    def _adopt(self, member: int, log: Log) -> bool:
        """Verify a member's state, and store it if it is newer than ours."""
        try:
            check_certified(self._group, log.state, log.certificate)
        except Refusal:
            return False
        ours, theirs = self._records.certificate, log.certificate
        # A hostile member could hide vouches in a certificate. Ours stays if it is already in an entry.
        is_better = theirs is not None and (ours is None or self._rank(theirs) > self._rank(ours))
        is_newer = log.state.height > self._records.state.height
        if log.state.height >= self._records.state.height and self._is_damaged():
            is_newer, self._records.states.has_base = True, False
        if theirs is not None and (is_newer or (is_better and self._records.pending is None)):
            self._was_behind |= is_newer
            self._reach(log.state, theirs)
        return True

    def _is_damaged(self) -> bool:
        return self._records.proven(self._group) is not self._records.state

    def _rank(self, certificate: Certificate) -> tuple[int, int]:
        channels, w = self._records.state.channels, self._group.w
        return certificate.height, -sum(vouches(certificate, channel.id) < w for channel in channels)

    def _hides_vouches(self, entry: Entry) -> bool:
        """Return True if the entry would force a channel to close, as one that a hostile member made up might."""
        ours, theirs = self._records.certificate, entry.certificate
        return ours is not None and theirs is not None and self._rank(theirs) < self._rank(ours)

    def _is_next(self, entry: Entry) -> bool:
        try:
            replay(self._group, self._records.state, entry)
        except Refusal:
            return False
        return True

    def _propose(self) -> None:
        """Store the next entry, with all waiting steps that are valid."""
        building = NextEntry(self._group, self.begun())
        if not any(_has_back(wish.steps) for wish in self._queued):
            self.fill_alone(building)
        if building.steps:
            self._keep(building)
            return
        while self._queued:
            try:
                building.add(*self._queued[0].steps)
            except Refusal as refusal:
                if refusal.tag == Trouble.ENTRY_FULL:
                    break
                self._queued.pop(0).refusal = refusal
            else:
                self._flying.append(self._queued.pop(0))
        self._is_woken = False
        try:
            self.fill(building)
        finally:  # the next certificate tells the waiting jobs that their steps are in the log
            self._keep(building)

    def _keep(self, building: NextEntry) -> None:
        if self._flying or building.steps or self._is_empty_entry_due():
            entry = Entry(building.state.height, self._records.certificate, tuple(building.steps))
            self._built = entry, building.state
            self._store(Proposed(entry))

    def _certify(self) -> Job[None]:
        group, entry = self._group, self._records.pending
        assert entry is not None
        built = self._built
        state = built[1] if built and built[0] == entry else apply(group, self._records.state, entry)
        subject = certificate_of(group, entry, state, ())
        revoking = [step.offered.channel for step in entry.steps if isinstance(step, Take)]

        def is_valid(member: int, acked: Acked) -> bool:
            try:
                check_ack(group, subject, acked.ack)
            except Refusal:
                return False
            return acked.ack.member == member

        def certificate(answers: Answers[Acked]) -> Certificate:
            return certificate_of(group, entry, state, [acked.ack for acked in answers.good.values()])

        def is_vouched(answers: Answers[Acked]) -> bool:
            # Without w vouches the channel must close, so the remaining members are worth waiting for.
            return all(vouches(certificate(answers), channel) >= group.w for channel in revoking)

        answers = yield from self._rounds.ask(
            Propose(entry), Acked, need=group.w, is_valid=is_valid, is_enough=is_vouched
        )
        self._members.signer_order.note_acks(answers.took_ms)
        if len(answers.good) == group.n - 1 and (last := self._members.going_last()) in answers.refused:
            order = Propose(entry, certificate(answers).acks)
            late = yield from self._rounds.ask(order, Acked, need=1, members=(last,), is_valid=is_valid)
            answers.good |= late.good
            answers.refused |= late.refused
        yield from self._rounds.await_nonces()
        if self._records.pending != entry:
            return
        if len(answers.good) < group.w:
            raise self._rounds.failure(answers, group.w)
        for channel_id in revoking:
            self._check_not_early(certificate(answers), channel_id)
        self._rounds.tell(range(group.n), Certified(certificate(answers)))
        self._reach(state, certificate(answers))

    def _check_not_early(self, certificate: Certificate, channel_id: bytes) -> None:
        """Raise Refusal if a restored member has taken the place of a sleeper whose vouch would save a channel."""
        group, state, vouching = self._group, self._records.state, vouches(certificate, channel_id)
        if vouching < group.w and (channel := state.channel(channel_id)) is not None:
            sure, present = set(sure_members(group, state, channel)), {ack.member for ack in certificate.acks}
            absent = sure - present - self._members.returning().keys()
            if present - sure and vouching + len(absent) >= group.w:
                raise self._members.too_few(len(present) + group.w - vouching, present)

    def _reach(self, state: State, certificate: Certificate) -> None:
        """Store a certified state, and tell those who wait for the entry in flight what became of it."""
        entry, before = self._records.pending, self._records.state
        for item in self._records.states.write(Reached(state, certificate)):
            self._store(item)
        self.reached_at_ms, self._is_woken = self._context.now_ms, True
        is_ours = entry is not None and certificate.entry_hash == entry_hash(self._group, entry)
        if entry is not None and self._records.pending is None:
            for wish in self._flying:
                wish.is_certified = is_ours
                wish.refusal = Refusal(Trouble.INTERRUPTED, "the members hold a newer log than the host did")
            self._flying = []
        if self.leads and state.height > before.height:
            self.on_reached(before, CertifiedEntry(entry, certificate) if entry and is_ours else None)

    def _store(self, item: Proposed | Reached | StatePiece) -> None:
        store(self._context.turn, self._group.wallet_id, item)
