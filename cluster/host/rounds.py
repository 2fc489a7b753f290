"""Sends orders to members, repeats them, and collects the replies that pass a check."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from cluster.channels.orders import BEHIND, NOT_READY, AskNonces, CatchUp, Order, Orders, Refused, Reply
from cluster.host.context import Context
from cluster.host.jobs import Job
from cluster.host.members import Members
from cluster.host.records import HostRecords
from cluster.host.troubles import Trouble
from cluster.messages.channels import ChannelPayload
from cluster.messages.kinds import Kind
from lightning.group import Group
from lightning.values import Refusal, encode

RESEND_MS = 2_000
ROUND_MS = 15_000
"""How long members have to answer. It is well below the minute after which lnd gives up on a connection."""

_CATCH_UP_EVERY_MS = 1_000

_R = TypeVar("_R", bound=Reply)


@dataclass(slots=True)
class Answers(Generic[_R]):
    """The outcome of a round so far. `waiting` holds the members without a final answer."""

    waiting: set[int]
    good: dict[int, _R] = field(default_factory=dict)
    refused: dict[int, Refused] = field(default_factory=dict)

    def add(self, member: int, reply: Reply, kind: type[_R], is_valid: Callable[[int, _R], bool]) -> None:
        """File a member's reply. One that is not ready yet is asked again."""
        if isinstance(reply, Refused):
            self.refused[member] = reply
            if reply.tag in {BEHIND, NOT_READY}:
                return
        elif isinstance(reply, kind) and is_valid(member, reply):
            self.good[member] = reply
            self.refused.pop(member, None)
        else:
            self.refused[member] = Refused(Trouble.MEMBER_FAULT.value, "a member's reply is not valid")
        self.waiting.remove(member)

    def commonest_refusal(self) -> list[int]:
        """Return the members that refused with the most frequent tag."""
        tags = Counter(refused.tag for refused in self.refused.values()).most_common(1)
        return [member for member, refused in sorted(self.refused.items()) if refused.tag == tags[0][0]]


class Rounds:
    """The open questions to the members of one wallet."""

    def __init__(self, group: Group, context: Context, members: Members, records: HostRecords) -> None:
        self._group, self._context, self._members, self._records = group, context, members, records
        self._replies: dict[bytes, dict[int, Reply]] = {}
        self._caught_up_ms: dict[int, int] = {}

    def send(self, members: Iterable[int], orders: Sequence[Order], session_id: bytes) -> None:
        """Send orders to those of `members` that can be reached."""
        body, reachable = ChannelPayload(encode(Orders(tuple(orders)))), self._members.reachable()
        for member in members:
            if member in reachable:
                try:
                    self._context.turn.send(
                        Kind.CHANNEL_ORDERS,
                        self._group.members[member],
                        body,
                        wallet_id=self._group.wallet_id,
                        session_id=session_id,
                    )
                except ValueError:  # too large; the round ends as if the member were silent
                    return

    def tell(self, members: Iterable[int], order: Order) -> None:
        """Send an order whose reply does not matter."""
        self.send(members, (order,), self._context.turn.random())

    def catch_up(self, member: int) -> None:
        """Send a member the newest certified state, unless it was sent a moment ago."""
        records, now_ms = self._records, self._context.now_ms
        last_ms = self._caught_up_ms.get(member, now_ms - _CATCH_UP_EVERY_MS)
        if records.certificate is not None and now_ms - last_ms >= _CATCH_UP_EVERY_MS:
            self._caught_up_ms[member] = now_ms
            self.tell((member,), CatchUp(records.state, records.certificate))

    def take_replies(self, member: int, session_id: bytes, replies: Sequence[Reply]) -> None:
        """Keep a member's reply for the round that waits for it."""
        if any(isinstance(reply, Refused) and reply.tag == BEHIND for reply in replies):
            self.catch_up(member)
        if session_id in self._replies and replies:
            self._replies[session_id][member] = replies[0]

    def ask(
        self,
        order: Order,
        kind: type[_R],
        *,
        need: int,
        members: Iterable[int] | None = None,
        is_valid: Callable[[int, _R], bool] = lambda member, reply: True,
        is_enough: Callable[[Answers[_R]], bool] = lambda answers: True,
    ) -> Job[Answers[_R]]:
        """Ask `members`, or all, until `need` valid replies are enough, or no more can be expected."""
        answers = Answers[_R](set(range(self._group.n) if members is None else members))
        session_id, pause_ms = b"", RESEND_MS
        send_at_ms = started_ms = self._context.now_ms
        while True:
            now_ms, replies = self._context.now_ms, self._replies.get(session_id, {})
            for member in answers.waiting & replies.keys():
                answers.add(member, replies.pop(member), kind, is_valid)
            expected = answers.waiting.intersection(self._members.reachable())
            is_hopeless = len(answers.good) + len(expected) < need and self._is_explained(answers)
            is_done = len(answers.good) >= need and is_enough(answers)
            if is_done or is_hopeless or not expected or now_ms - started_ms >= ROUND_MS:
                self._replies.pop(session_id, None)
                return answers
            if now_ms >= send_at_ms:
                send_at_ms = now_ms + pause_ms
                # A repeat replaces the nonces, so a late reply to the order before must not count.
                if not session_id or isinstance(order, AskNonces):
                    self._replies.pop(session_id, None)
                    session_id = self._context.turn.random()
                    self._replies[session_id] = {}
                    pause_ms *= 2 if isinstance(order, AskNonces) else 1
                self.send(sorted(expected), (order,), session_id)
            yield

    def ask_quorum(
        self,
        order: Order,
        kind: type[_R],
        need: int,
        is_valid: Callable[[int, _R], bool] = lambda member, reply: True,
    ) -> Job[dict[int, _R]]:
        """Return valid replies of `need` members, or raise their refusal."""
        answers = yield from self.ask(order, kind, need=need, is_valid=is_valid)
        if len(answers.good) < need:
            raise self.failure(answers, need)
        return answers.good

    def ask_signers(
        self,
        order: Order,
        kind: type[_R],
        signers: Sequence[int],
        is_valid: Callable[[int, _R], bool],
    ) -> Job[list[_R]]:
        """Return a valid reply of each signer in order, or blame those who gave none and raise Refusal."""
        answers = yield from self.ask(order, kind, need=len(signers), members=signers, is_valid=is_valid)
        missing = [signer for signer in signers if signer not in answers.good]
        if not missing:
            return [answers.good[signer] for signer in signers]
        self._members.blame(missing)
        if answers.refused:
            raise self.failure(answers, len(signers))
        names = ", ".join(map(self._members.name, missing))
        raise Refusal(
            Trouble.MEMBER_FAULT, f"{names} did not answer; other signers are tried if there are any"
        )

    def failure(self, answers: Answers[_R], need: int) -> Refusal:
        """Return the reason why a round has too few replies, with the names of those who give it."""
        refusers = answers.commonest_refusal()
        answered = answers.good.keys() | answers.refused.keys()
        if not refusers or (len(answered) < need and len(refusers) <= self._group.f):
            return self._members.too_few(need, answered)
        refused = answers.refused[refusers[0]]
        return Refusal(refused.tag, f"{refused.reason} ({', '.join(map(self._members.name, refusers))})")

    def is_refused(self, answers: Answers[_R], need: int) -> bool:
        """Return True if so many members have finally refused that asking again cannot find `need` others."""
        return len(answers.refused.keys() - answers.waiting) > self._group.n - need

    def _is_explained(self, answers: Answers[_R]) -> bool:
        """Return True if an honest member is among those who finally refused for one reason."""
        return len(set(answers.commonest_refusal()) - answers.waiting) > self._group.f
