"""Puts the orders of one turn into one message for each member, and hands each reply to the round that asked."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec import Raw

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.protocol.members.orders import MAX_ORDERS, Order, Reply
from cluster.features.channels.protocol.members.payment_orders import AskLapsed, AskPayment
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from lightning.group import Group
from lightning.values import encode

WINDOW_BYTES = 64 * 1024
"""A link of 50 kB/s carries this in little over a second."""

FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 4_000, 30_000
"""How long a member may be silent before the questions under way count as lost. It doubles each time."""

KEEP_MS = 15_000
"""How long a question waits to be sent. It outlasts its round, so that a slow member also books the payment."""


@dataclass(slots=True, eq=False)
class Inbox:
    """The unread replies for one round, each with the index of its order, the member and the time of arrival."""

    replies: deque[tuple[int, int, Reply, int]] = field(default_factory=deque)
    lacking: int | None = 1
    """How many more members must answer before the round can end, or None once it has."""


Asker = tuple[Inbox, int] | None

Deferrable = AskPayment | AskLapsed
"""The orders of which clients can cause many, and on which no duty depends."""

_MAX_BYTES = 256 * 1024
"""The most bytes of orders in a message, unless it has only one."""

_REPLY_MS = 30_000


class _Queued(NamedTuple):
    order: bytes
    asker: Asker
    is_deferrable: bool = False


class _Sent(NamedTuple):
    number: int
    at_ms: int
    askers: list[Asker]


class Outbox:
    """The orders to the members of one wallet. They keep their sequence, except that all pass `Deferrable` ones."""

    def __init__(self, group: Group, context: Context, members: Members) -> None:
        self._group, self._context, self._members = group, context, members
        self._queued: dict[int, list[_Queued]] = {}
        self._windows: dict[int, OrderWindow[Asker]] = defaultdict(OrderWindow)
        self._sent: dict[tuple[int, bytes], _Sent] = {}
        """The unanswered messages, by member and session id."""
        self._count = 0
        self._answered_ms: dict[int, int] = {}

    def put(self, members: Iterable[int], order: Order, asker: Asker) -> None:
        """Queue an order until `flush`."""
        queued = _Queued(encode(order), asker)
        for member in members:
            if isinstance(order, Deferrable):
                self._windows[member].put(queued.order, asker, self._context.now_ms)
            else:
                self._queued.setdefault(member, []).append(queued)

    def flush(self) -> None:
        """Send the queued orders to the members that can be reached, and drop the others."""
        queued, self._queued, now_ms = self._queued, {}, self._context.now_ms
        while self._sent and now_ms - self._sent[oldest := next(iter(self._sent))].at_ms > _REPLY_MS:
            del self._sent[oldest]
        for member, window in self._windows.items():
            for order, asker in window.take(now_ms) if window.has_waiting else ():
                queued.setdefault(member, []).append(_Queued(order, asker, is_deferrable=True))
        for member in sorted(queued):
            if member in self._members.reachable():
                for batch in _batches(queued[member]):
                    self._send_batch(member, batch)
            else:
                self._windows.pop(member, None)

    def _send_batch(self, member: int, batch: Sequence[_Queued]) -> None:
        session_id = self._context.turn.random()
        now_ms = self._context.now_ms
        self._count += 1
        self._sent[member, session_id] = _Sent(self._count, now_ms, [each.asker for each in batch])
        for each in batch:
            if each.asker is not None:
                self._members.note_asked(member)
            if each.is_deferrable:
                self._windows[member].note_sent(each.order, self._count, now_ms)
        self._send(member, [Raw(each.order) for each in batch], session_id)

    def send(self, members: Iterable[int], orders: Sequence[Order], session_id: bytes) -> None:
        """Send orders at once, in a message whose replies the caller reads itself."""
        reachable = self._members.reachable()
        for member in members:
            if member in reachable:
                self._send(member, orders, session_id)

    def awaits(self, member: int, session_id: bytes) -> bool:
        """Return True if a member has yet to answer this message."""
        return (member, session_id) in self._sent

    def has_answered(self, member: int, since_ms: int) -> bool:
        """Return True if a member has answered a message that was sent at this time or later."""
        return self._answered_ms.get(member, -1) >= since_ms

    def take_replies(self, member: int, session_id: bytes, replies: Sequence[Reply]) -> bool:
        """Hand on the replies to one message. Return True if a round may be able to end, or more can be sent."""
        if (sent := self._sent.pop((member, session_id), None)) is None:
            return False
        self._answered_ms[member] = sent.at_ms
        self._members.note_answered(member, sent.at_ms)
        self._windows[member].note_answered(sent.number, self._context.now_ms)
        may_end, counted = False, set[Inbox]()
        for asker, reply in zip(sent.askers, replies, strict=False):
            if asker is not None and (inbox := asker[0]).lacking is not None:
                inbox.replies.append((asker[1], member, reply, self._context.now_ms))
                inbox.lacking -= inbox not in counted
                counted.add(inbox)
                may_end |= inbox.lacking <= 0
        return may_end or self._windows[member].has_waiting

    def _send(self, member: int, orders: Sequence[Order | Raw], session_id: bytes) -> None:
        group, body = self._group, ChannelPayload(encode({"orders": orders}))
        with suppress(ValueError):  # too large; the round ends as if the member were silent
            self._context.turn.send(
                Kind.CHANNEL_ORDERS,
                group.members[member],
                body,
                wallet_id=group.wallet_id,
                session_id=session_id,
            )


def _batches(queued: Iterable[_Queued]) -> Iterator[list[_Queued]]:
    batch: list[_Queued] = []
    size = 0
    for each in queued:
        if batch and (len(batch) == MAX_ORDERS or size + len(each.order) > _MAX_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(each)
        size += len(each.order)
    if batch:
        yield batch


# Limits the questions about payments that are under way to one member, so that no other order waits behind them.


class OrderWindow[Asker]:
    """Holds encoded orders. Messages are numbered in the order in which they are sent, and so answered."""

    def __init__(self) -> None:
        self._waiting: dict[bytes, tuple[Asker, int]] = {}
        self._under_way: dict[bytes, int] = {}
        """By order, the number of its message."""
        self._backoff = Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
        self._pause_ms = self._backoff.next_pause_ms()
        self._silent_since_ms = 0

    @property
    def has_waiting(self) -> bool:
        """True if an order waits to be sent."""
        return bool(self._waiting)

    def put(self, order: bytes, asker: Asker, now_ms: int) -> None:
        """Queue an order, unless it is under way. A repeat keeps its place in the queue."""
        self._note_silence(now_ms)
        if order not in self._under_way:
            self._waiting[order] = asker, now_ms + KEEP_MS

    def take(self, now_ms: int) -> list[tuple[bytes, Asker]]:
        """Remove and return the oldest orders that fit into the window. Call `note_sent` for each."""
        self._note_silence(now_ms)
        room = WINDOW_BYTES - sum(map(len, self._under_way))
        taken = []
        for order, (asker, until_ms) in list(self._waiting.items()):
            if now_ms > until_ms:
                del self._waiting[order]
            elif room > 0:
                del self._waiting[order]
                taken.append((order, asker))
                room -= len(order)
        return taken

    def note_sent(self, order: bytes, number: int, now_ms: int) -> None:
        """Note the number of the message that carries an order."""
        if not self._under_way:
            self._silent_since_ms = now_ms
        self._under_way[order] = number

    def note_answered(self, number: int, now_ms: int) -> None:
        """Note the answer to any message. Earlier ones have been answered too, or were lost with a connection."""
        self._under_way = {order: its for order, its in self._under_way.items() if its > number}
        self._backoff.reset()
        self._pause_ms = self._backoff.next_pause_ms()
        self._silent_since_ms = now_ms

    def _note_silence(self, now_ms: int) -> None:
        if self._under_way and now_ms - self._silent_since_ms >= self._pause_ms:
            self._under_way.clear()
            self._pause_ms = self._backoff.next_pause_ms()
