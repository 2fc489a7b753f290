"""Keeps each preimage from the moment at which the host learns it until the log has it, and opens those of invoices."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.jobs import FIRST_PAUSE_MS, LONGEST_PAUSE_MS, Job
from cluster.features.channels.host.log.log_leader import ANSWER_WAIT_MS
from cluster.features.channels.host.log.rounds import Answers, Rounds
from cluster.features.channels.host.records import HostRecords
from cluster.features.channels.host.shelves import Shelves
from cluster.features.channels.host.troubles import WITH_FORCE, Trouble
from cluster.features.channels.protocol.false_locks import FALSE_LOCK
from cluster.features.channels.protocol.members.orders import Opening
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.protocol.machine.pacing import Backoff
from frost.keys import ThresholdKey
from frost.locks import is_proven_opening
from lightning.group import Group
from lightning.log.state import InvoiceLock, State
from lightning.log.steps import Preimage
from lightning.preimages import hash_of, unlock_preimage
from lightning.values import Refusal

ENTER_AFTER_MS = 1_000
"""How long a preimage waits for an entry that is needed anyway."""

_KEY = b"unlogged"


def lacking_preimage(state: State) -> set[bytes]:
    """Return the hashes of the approved payments, forwards and accepted invoices whose preimage is not in a state."""
    paying = (held.payment.payment_hash for held in state.payments if held.is_approved and not held.preimage)
    passed = (held.forward.payment_hash for held in state.forwards if held.awaits_preimage)
    return {*paying, *passed, *(each.invoice.payment_hash for each in state.accepted if not each.preimage)}


class Preimages:
    """The preimages that the log lacks. `on_learned` gets each with its hash, in the turn that stores it."""

    def __init__(self, context: Context, records: HostRecords, shelves: Shelves) -> None:
        self._context, self._records = context, records
        self._shelf = shelves.add("preimages", tuple[bytes, ...])
        self.on_learned: Callable[[bytes, bytes], None] = lambda payment_hash, preimage: None
        self._state: State | None = None
        self._lacking: set[bytes] = set()
        self._known: dict[bytes, bytes] = {}
        self._enter_at_ms, self._is_stored = 0, True

    @property
    def unlogged(self) -> dict[bytes, bytes]:
        """The preimages that the certified state lacks, by hash."""
        if self._state is None:
            self._known = {hash_of(preimage): preimage for preimage in self._shelf.open.get(_KEY, ())}
        if self._state is not self._records.state:
            self._state = self._records.state
            self._lacking = lacking_preimage(self._state)
            self._known = {key: known for key, known in self._known.items() if key in self._lacking}
        return self._known

    def is_overdue(self, expects_answer: Callable[[bytes], bool]) -> bool:
        """Return True if a preimage has waited so long that it is worth an entry. The function takes a channel's id."""
        late_ms = self._context.now_ms - self._enter_at_ms
        if not self.unlogged or late_ms < 0:
            return False
        state = self._records.state
        # A forward's incoming HTLC is settled only once the log has the preimage.
        if late_ms >= ANSWER_WAIT_MS or any(it.forward.payment_hash in self._known for it in state.forwards):
            return True
        holders = {
            channel.id
            for channel in state.channels
            for ours in channel.ours
            if any(htlc.payment_hash in self._known for htlc in ours.balances.htlcs)
        }
        return not holders or not all(map(expects_answer, holders))

    def to_settle(self, payment_hash: bytes) -> bytes | None:
        """Return the preimage of an accepted invoice or a forward, if it is known."""
        if (preimage := self.unlogged.get(payment_hash)) is not None:
            return preimage
        for held in self._records.state.forwards:
            if held.preimage and held.forward.payment_hash == payment_hash:
                return held.preimage
        accepted = self._records.state.accepted_for(payment_hash)
        return None if accepted is None else accepted.preimage

    def learn(self, preimage: bytes) -> None:
        """Take a preimage from anybody, and keep it if the log lacks it. Call `store` before the turn ends."""
        known, payment_hash = self.unlogged, hash_of(preimage)
        if payment_hash in self._lacking and payment_hash not in known:
            self._enter_at_ms = self._enter_at_ms if known else self._context.now_ms + ENTER_AFTER_MS
            known[payment_hash], self._is_stored = preimage, False
            self.on_learned(payment_hash, preimage)

    def store(self) -> None:
        """Store the preimages of this turn, in one record."""
        if not self._is_stored:
            self._is_stored = True
            self._shelf.put(tuple(self.unlogged.values()), _KEY, is_open=True)

    def steps(self, state: State) -> list[Preimage]:
        """Return the steps that give a state the preimages that it lacks."""
        lacking = lacking_preimage(state) if self.unlogged else ()
        return [Preimage(preimage) for key, preimage in self._known.items() if key in lacking]


class Opener:
    """Asks members to open the locks of accepted invoices. One that they refuse holds up no other."""

    def __init__(
        self,
        group: Group,
        key: ThresholdKey,
        context: Context,
        records: HostRecords,
        rounds: Rounds,
        preimages: Preimages,
    ) -> None:
        self._group, self._context, self._records = group, context, records
        self._rounds, self._preimages = rounds, preimages
        self._key = key
        self.on_false: Callable[[InvoiceLock], None] = lambda lock: None
        """Gets a lock that t proven openings do not open. Without proofs, a member could have spoiled it."""
        self.trouble: Refusal | None = None
        """Why the last lock did not open."""
        self._jobs: list[Job[None]] = []
        self._asked: set[bytes] = set()
        self._doubted: set[bytes] = set()
        """The hashes whose locks t openings have not opened. Only for these are members asked for proofs."""
        self._height, self._retry_at_ms = -1, 0
        self._backoff = Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)

    @property
    def is_busy(self) -> bool:
        """True while members are asked."""
        return bool(self._jobs)

    def run(self, now_ms: int) -> None:
        """Ask for what the certified state has accepted, and read the replies."""
        state, may_retry = self._records.state, 0 < self._retry_at_ms <= now_ms
        if state.height != self._height or may_retry:
            self._height, self._retry_at_ms = state.height, 0 if may_retry else self._retry_at_ms
            known = self._preimages.unlogged.keys() | self._asked
            locks = [each.invoice for each in state.accepted if not each.preimage]
            if new := [lock for lock in locks if lock.payment_hash not in known]:
                self._asked.update(lock.payment_hash for lock in new)
                self._jobs.append(self._open(new))
        self._jobs = [job for job in self._jobs if next(job, True) is None]

    def _open(self, locks: Sequence[InvoiceLock]) -> Job[None]:
        group = self._group

        def is_open(index: int, answers: Answers[Opening]) -> bool:
            openings = {member: reply.point for member, reply in answers.good.items()}
            if (preimage := unlock_preimage(group.t, group.key, locks[index], openings)) is not None:
                self._preimages.learn(preimage)
                self.trouble = None
                self._backoff.reset()
            return preimage is not None or self._is_proven(locks[index], answers)

        orders = [AskPreimage(lock.payment_hash, lock.payment_hash in self._doubted) for lock in locks]
        try:
            outcomes = yield from self._rounds.ask_each(orders, Opening, need=group.t, is_enough=is_open)
        finally:
            self._asked.difference_update(lock.payment_hash for lock in locks)
        lacking = lacking_preimage(self._records.state) - self._preimages.unlogged.keys()
        failed = [pair for pair in zip(locks, outcomes, strict=True) if pair[0].payment_hash in lacking]
        self._doubted &= lacking
        self._doubted.update(lock.payment_hash for lock, answers in failed if len(answers.good) >= group.t)
        for lock, answers in failed:
            if self._is_proven(lock, answers):
                self.on_false(lock)
        if failed:
            self._fail(*failed[0])

    def _is_proven(self, lock: InvoiceLock, answers: Answers[Opening]) -> bool:
        """Return True if t of the openings are proven to be right."""
        proven = (
            is_proven_opening(pubshare, lock.lock, reply.point, reply.proof)
            for member, reply in answers.good.items()
            if reply.proof is not None and (pubshare := self._key.pubshares[member]) is not None
        )
        return sum(proven) >= self._group.t

    def _fail(self, lock: InvoiceLock, answers: Answers[Opening]) -> None:
        self._retry_at_ms = self._context.now_ms + self._backoff.next_pause_ms()
        if len(answers.good) < self._group.t:
            self.trouble = self._rounds.failure(answers, self._group.t)
        elif self._is_proven(lock, answers):
            reason = "the lock of a paid invoice is false, so the channel takes no more updates"
            self.trouble = Refusal(FALSE_LOCK, reason, f"close it {WITH_FORCE}")
        else:
            reason = "the lock of a paid invoice does not open"
            self.trouble = Refusal(Trouble.MEMBER_FAULT, reason, "wake another member")
