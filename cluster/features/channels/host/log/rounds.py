"""Sends orders to members, repeats them, and collects the replies that pass a check."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.host.log.outbox import Deferrable, Inbox, Outbox
from cluster.features.channels.host.log.signer_order import LAG_MS
from cluster.features.channels.host.records import HostRecords
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.members.orders import (
    BEHIND,
    NOT_READY,
    TOO_MANY,
    AskSecret,
    CatchUp,
    Certified,
    Order,
    Refused,
    Reply,
)
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.protocol.members.pieces import AskPieces
from cluster.features.channels.protocol.members.signing_orders import AskNonces
from cluster.features.channels.protocol.members.transfer import Sender
from cluster.protocol.machine.pacing import Backoff
from lightning.group import Group
from lightning.values import Refusal

RESEND_MS = 2_000
"""How long an answer is overdue before its order is repeated."""

ROUND_MS = 15_000
"""How long members have to answer. It is well below the minute after which lnd gives up on a connection."""

STEADY_ORDERS = 4
"""In a round with more deferrable orders than this, the pause doubles for a member that is not ready."""

NONCE_WAIT_MS = 50
"""How long a certificate waits for a signer that is slower than the first w members. Its nonce saves two rounds."""

_CATCH_UP_EVERY_MS, _LONGEST_CATCH_UP_MS = 1_000, 30_000
"""The pause between two states for one member. It doubles while the last one may still be under way."""


@dataclass(slots=True)
class Answers[R: Reply]:
    """The outcome of a round so far. `waiting` holds the members without a final answer."""

    waiting: set[int]
    good: dict[int, R] = field(default_factory=dict)
    refused: dict[int, Refused] = field(default_factory=dict)
    took_ms: dict[int, int] = field(default_factory=dict)
    """How long each of the `good` replies took."""

    def add(
        self, member: int, reply: Reply, kind: type[R], is_valid: Callable[[int, R], bool], took_ms: int
    ) -> None:
        """File a member's reply. One that is not ready yet is asked again."""
        if isinstance(reply, Refused):
            self.refused[member] = reply
            if reply.tag in {BEHIND, NOT_READY, TOO_MANY}:
                return
        elif isinstance(reply, kind) and is_valid(member, reply):
            self.good[member] = reply
            self.took_ms[member] = took_ms
            self.refused.pop(member, None)
        else:
            self.refused[member] = Refused(Trouble.MEMBER_FAULT.value, "a member's reply is not valid")
        self.waiting.remove(member)

    def lacking(self, need: int, reachable: Iterable[int]) -> int:
        """Return how many more members must answer before the round has enough replies, or can expect no more."""
        return min(need - len(self.good), len(self.waiting.intersection(reachable)))

    def commonest_refusal(self) -> list[int]:
        """Return the members that refused with the most frequent tag."""
        tags = Counter(refused.tag for refused in self.refused.values()).most_common(1)
        return [member for member, refused in sorted(self.refused.items()) if refused.tag == tags[0][0]]


class Rounds:
    """The open questions to the members of one wallet."""

    def __init__(self, group: Group, context: Context, members: Members, records: HostRecords) -> None:
        self._group, self._context, self._members, self._records = group, context, members, records
        self._outbox = Outbox(group, context, members)
        self._catch_ups = defaultdict[int, Backoff](
            lambda: Backoff(2 * _CATCH_UP_EVERY_MS, _LONGEST_CATCH_UP_MS)
        )
        """By member, the pause after the last state that it was sent, if it does not answer."""
        self._sender = Sender()
        self._nonces: Inbox | None = None
        self._reminded: set[int] = set()
        """The members to which the certificate was repeated in this turn."""

    def send(self, members: Iterable[int], orders: Sequence[Order], session_id: bytes) -> None:
        """Send orders in a message of their own to those of `members` that can be reached."""
        self._outbox.send(members, orders, session_id)

    def tell(self, members: Iterable[int], order: Order) -> None:
        """Send an order whose reply does not matter."""
        self._outbox.put(members, order, None)

    def flush(self) -> None:
        """Send the orders of this turn, in one message for each member."""
        self._outbox.flush()
        self._reminded.clear()

    def catch_up(self, member: int) -> None:
        """Send a member the newest certified state, unless it was sent a moment ago."""
        records, now_ms = self._records, self._context.now_ms
        last_ms = self._catch_ups[member].sent_ms
        if (
            last_ms is not None
            and now_ms - last_ms >= _CATCH_UP_EVERY_MS
            and self._outbox.has_answered(member, last_ms)
        ):
            del self._catch_ups[member]
        if records.certificate is not None and self._catch_ups[member].is_due(now_ms):
            self._catch_ups[member].sent(now_ms)
            self.tell(
                (member,), self._sender.offer(member, CatchUp(records.state, records.certificate), now_ms)
            )

    def call_roll(self) -> None:
        """Send the members that have not been heard lately an order that changes nothing, so that they answer."""
        if (certificate := self._records.certificate) is not None:
            self.tell(self._members.call(), Certified(certificate))

    def await_nonces(self) -> Job[None]:
        """Wait a moment for the nonces last asked for, so that the next message can order their signatures too."""
        inbox, self._nonces, end_ms = self._nonces, None, self._context.now_ms + NONCE_WAIT_MS
        while inbox is not None and (inbox.lacking or 0) > 0 and self._context.now_ms < end_ms:
            self._context.wake_by(end_ms)
            yield

    def take_replies(self, member: int, session_id: bytes, replies: Sequence[Reply]) -> bool:
        """Keep a member's replies for the rounds that wait for them. Return False if they can wait for others."""
        tags = [reply.tag for reply in replies if isinstance(reply, Refused)]
        asks = [reply for reply in replies if isinstance(reply, AskPieces)]
        if asks and self._outbox.awaits(member, session_id):
            self._send_pieces(member, asks[-1])
        may_follow = self._outbox.take_replies(member, session_id, replies)
        if BEHIND in tags:
            self.catch_up(member)
        return may_follow or bool(tags or asks)

    def _send_pieces(self, member: int, ask: AskPieces) -> None:
        if (certificate := self._records.certificate) is not None:
            newest = CatchUp(self._records.state, certificate)
            for order in self._sender.answer(member, ask, newest, self._context.now_ms):
                self.tell((member,), order)

    def ask[R: Reply](
        self,
        order: Order,
        kind: type[R],
        *,
        need: int,
        members: Iterable[int] | None = None,
        is_valid: Callable[[int, R], bool] = lambda member, reply: True,
        is_enough: Callable[[Answers[R]], bool] = lambda answers: True,
        may_replace: bool = False,
    ) -> Job[Answers[R]]:
        """Ask `members`, or all, until `need` valid replies are enough, or no more can be expected."""
        (answers,) = yield from self.ask_each(
            (order,),
            kind,
            need=need,
            members=members,
            is_valid=lambda index, member, reply: is_valid(member, reply),
            is_enough=lambda index, answers: is_enough(answers),
            may_replace=may_replace,
        )
        return answers

    def ask_each[R: Reply](
        self,
        orders: Sequence[Order],
        kind: type[R],
        *,
        need: int,
        members: Iterable[int] | None = None,
        is_valid: Callable[[int, int, R], bool] = lambda index, member, reply: True,
        is_enough: Callable[[int, Answers[R]], bool] = lambda index, answers: True,
        on_end: Callable[[int, Answers[R]], None] = lambda index, answers: None,
        may_replace: bool = False,
    ) -> Job[list[Answers[R]]]:
        """Do `ask` for many orders at once. The functions get an order's index; `on_end` as soon as its round ends."""
        asked = set(range(self._group.n) if members is None else members)
        outcomes = [Answers[R](set(asked)) for _ in orders]
        open_ones, inbox = dict(enumerate(outcomes)), Inbox()
        pause_ms = RESEND_MS + self._members.round_trip_ms
        sendings = 0
        reachable = [-1]  # so that the first pass looks at every round
        send_at_ms = started_ms = self._context.now_ms
        while True:
            now_ms, before, reachable = self._context.now_ms, reachable, self._members.reachable()
            is_late = now_ms - started_ms >= ROUND_MS
            touched = dict.fromkeys(open_ones if is_late or may_replace or reachable != before else ())
            while inbox.replies:
                index, member, reply, at_ms = inbox.replies.popleft()
                if index in open_ones and member in outcomes[index].waiting:
                    outcomes[index].add(member, reply, kind, partial(is_valid, index), at_ms - started_ms)
                    touched[index] = None
            for index in touched:
                is_done = len(outcomes[index].good) >= need and is_enough(index, outcomes[index])
                gives_up = may_replace and self._waits_for_stopped(outcomes[index], now_ms - started_ms)
                if is_done or is_late or gives_up or self._is_hopeless(outcomes[index], need, reachable):
                    on_end(index, open_ones.pop(index))
            if not open_ones:
                inbox.lacking = None
                return outcomes
            if now_ms >= send_at_ms:
                send_at_ms = now_ms + pause_ms
                # A repeat replaces the nonces, so a late reply to the order before must not count.
                if isinstance(orders[0], AskNonces):
                    inbox, pause_ms = Inbox(), 2 * pause_ms
                    self._nonces = inbox
                # A member that lacked the entry has caught up, and may have to stand in for one that has stopped.
                if isinstance(orders[0], AskSecret | AskPreimage):
                    for answers in open_ones.values():
                        answers.waiting.update(answers.refused)
                if sendings and members is not None:
                    self._repeat_certificate(open_ones.values())
                sendings += 1
                self._put(orders, open_ones, inbox, sendings)
            inbox.lacking = min(answers.lacking(need, reachable) for answers in open_ones.values())
            yield

    def _repeat_certificate[R: Reply](self, rounds: Iterable[Answers[R]]) -> None:
        """Send silent members the certificate that may have been lost with their order, or they would refuse it."""
        if (certificate := self._records.certificate) is not None:
            silent = {member for answers in rounds for member in answers.waiting - answers.refused.keys()}
            # A member takes only `MAX_ALIKE` from one message, so a copy for each channel could displace a new one.
            self.tell(sorted(silent - self._reminded), Certified(certificate))
            self._reminded |= silent

    def _put[R: Reply](
        self, orders: Sequence[Order], open_ones: Mapping[int, Answers[R]], inbox: Inbox, sending: int
    ) -> None:
        is_backlog = isinstance(orders[0], Deferrable) and len(open_ones) > STEADY_ORDERS
        spares_refusers = is_backlog and sending not in {1, 2, 4}
        for index, answers in open_ones.items():
            members = answers.waiting - answers.refused.keys() if spares_refusers else answers.waiting
            self._outbox.put(sorted(members), orders[index], (inbox, index))

    def ask_quorum[R: Reply](self, order: Order, kind: type[R], need: int) -> Job[dict[int, R]]:
        """Return replies of `need` members, or raise their refusal."""
        answers = yield from self.ask(order, kind, need=need)
        if len(answers.good) < need:
            raise self.failure(answers, need)
        return answers.good

    def ask_signers[R: Reply](
        self,
        order: Order,
        kind: type[R],
        signers: Sequence[int],
        is_valid: Callable[[int, R], bool],
        *,
        may_replace: bool = False,
    ) -> Job[list[R]]:
        """Return a valid reply of each signer in order, or blame those who gave none and raise Refusal.

        With `may_replace`, it does not wait for a signer that has stopped while enough other members run.
        """
        answers = yield from self.ask(
            order, kind, need=len(signers), members=signers, is_valid=is_valid, may_replace=may_replace
        )
        missing = [signer for signer in signers if signer not in answers.good]
        if not missing:
            self._members.signer_order.note_signers(answers.took_ms, self._context.now_ms)
            return [answers.good[signer] for signer in signers]
        self._members.blame(missing)
        if answers.refused:
            raise self.failure(answers, len(signers))
        names = ", ".join(map(self._members.name, missing))
        raise Refusal(
            Trouble.MEMBER_FAULT, f"{names} did not answer", "other signers are tried if there are any"
        )

    def failure[R: Reply](self, answers: Answers[R], need: int) -> Refusal:
        """Return the reason why a round has too few replies, with the names of those who give it."""
        refusers = answers.commonest_refusal()
        answered = answers.good.keys() | answers.refused.keys()
        if not refusers or (len(answered) < need and len(refusers) <= self._group.f):
            return self._members.too_few(need, answered)
        refused = answers.refused[refusers[0]]
        names = ", ".join(map(self._members.name, refusers))
        return Refusal(refused.tag, f"{refused.why} ({names})", refused.advice)

    def is_refused[R: Reply](self, answers: Answers[R], need: int) -> bool:
        """Return True if so many members have finally refused that asking again cannot find `need` others."""
        return len(answers.refused.keys() - answers.waiting) > self._group.n - need

    def _waits_for_stopped[R: Reply](self, answers: Answers[R], elapsed_ms: int) -> bool:
        # After a stall of the host itself, the last reply may only be next in its queue.
        lags = elapsed_ms >= max(answers.took_ms.values(), default=0) + LAG_MS
        return lags and self._members.can_replace(answers.waiting, elapsed_ms)

    def _is_hopeless[R: Reply](self, answers: Answers[R], need: int, reachable: Iterable[int]) -> bool:
        expected = answers.waiting.intersection(reachable)
        return not expected or (len(answers.good) + len(expected) < need and self._is_explained(answers))

    def _is_explained[R: Reply](self, answers: Answers[R]) -> bool:
        """Return True if an honest member is among those who finally refused for one reason."""
        return len(set(answers.commonest_refusal()) - answers.waiting) > self._group.f
