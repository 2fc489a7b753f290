"""Keeps a member in step with its fellows, so that t of them carry out every duty without a coordinator.

Nothing is forwarded. A member checks what it hears, takes it as its own, and tells its other fellows. So one honest
member that listens is enough for all who dial it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from cluster.features.channels.protocol.members.exchange import Answer, Ask, ShownEntry, Summary
from cluster.features.channels.protocol.members.orders import (
    NOT_READY,
    AskExit,
    CatchUp,
    Order,
    Publish,
    Refused,
    Reply,
    ShowRevocation,
)
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.reports import Report
from cluster.features.channels.signer.batches import reply_to
from cluster.features.channels.signer.fellows import Fellow, Fellows
from cluster.features.channels.signer.fellowship.leading import Leader, StateOffers
from cluster.features.channels.signer.fellowship.summaries import Summaries
from cluster.features.channels.signer.member import Member
from cluster.features.channels.signer.storing.shown_entries import with_shown
from cluster.protocol.machine.turn import Turn
from lightning.log.queries import known_preimages
from lightning.values import Refusal, Value

IDLE_MS, BUSY_MS = 60_000, 10_000
"""The pause between two exchanges with a fellow: always, and while a duty is open."""

PAUSE_MS = 1_000
"""The shortest pause between two looks at the duties, and between two answers to one fellow."""


class Heard(NamedTuple):
    """A fellow's last summary: its monotonic time, its certified height, and how many entries it had missed then."""

    at_ms: int
    height: int
    missed: int
    is_ready: bool
    is_low_on_disk: bool = False


@dataclass(slots=True)
class _Talk:
    """The exchange with one fellow. `unanswered` is its newest summary, until it has got what that lacks."""

    has_news: bool = True
    unanswered: Summary | None = None
    told_ms: int = 0
    free_ms: int = 0


class Exchange:
    """One member's exchange with the other members of one wallet."""

    def __init__(self, member: Member, fellows: Fellows) -> None:
        self._member, self._membership, self._fellows = member, member.membership, fellows
        self._offers = StateOffers(member.membership, fellows)
        self._summaries, self._leader = Summaries(member), Leader(member, fellows, self._offers)
        self._talks: dict[bytes, _Talk] = {}
        self.heard: dict[bytes, Heard] = {}
        self._look_at_ms, self._has_heard = 0, False
        self.due_ms: int | None = None
        """When `tick` is next needed, beside the node's turns of every few seconds."""
        fellows.on_link.append(self._greet)

    @staticmethod
    def register(fellows: Fellows, by_wallet: Mapping[bytes, Exchange]) -> None:
        """Have each item of a fellow passed to the exchange of its wallet."""

        def on[V: Value](
            kind: type[V],
            take: Callable[[Exchange, Fellow, V, Turn], None],
            per_s: int,
            *,
            guests: bool = False,
        ) -> None:
            def handle(sender: Fellow, item: V, turn: Turn) -> None:
                if (exchange := by_wallet.get(sender.wallet_id)) is not None:
                    exchange._has_heard = True
                    take(exchange, sender, item, turn)

            fellows.on(kind, handle, per_s=per_s, from_guests=guests)

        on(Summary, lambda it, *args: it._take_summary(*args), 2, guests=True)
        on(CatchUp, lambda it, *args: it._take_log(*args), 2, guests=True)
        on(Pieces, lambda it, *args: it._take_log(*args), 4, guests=True)
        on(AskPieces, lambda it, *args: it._offers.answer(*args), 3, guests=True)
        on(ShownEntry, lambda it, *args: it._take_entry(*args), 1)
        on(Publish, lambda it, *args: it._take_stored(*args), 20)
        on(ShowRevocation, lambda it, *args: it._take_stored(*args), 20)
        on(Ask, lambda it, *args: it._take_ask(*args), 20)
        on(Answer, lambda it, *args: it._take_answer(*args), 20)

    # Sending.

    def tick(self, report: Report, turn: Turn) -> None:
        """Tell the fellows what is due, and lead what is late. It costs little while nothing is."""
        now_ms = turn.now.monotonic_ms
        is_due = self.due_ms is not None and now_ms >= self.due_ms
        if not (self._has_heard or is_due or now_ms >= self._look_at_ms):
            return
        self._has_heard, self.due_ms = False, None
        wallet_id = self._membership.wallet_id
        connected = [fellow.identity for fellow in self._fellows.connected(wallet_id, now_ms)]
        guests = {key: talk for key, talk in self._talks.items() if talk.unanswered}
        self._talks = guests | {key: self._talks.get(key) or _Talk() for key in connected}
        is_put_off = now_ms < self._look_at_ms
        if not is_put_off:
            self._look_at_ms = now_ms + PAUSE_MS
            self._summaries.follow(now_ms)
            if self._talks:
                self._look(report, turn)
        if self._talks:
            self._leader.tick(turn)
            dues = [self._talk(Fellow(wallet_id, key), talk, turn) for key, talk in self._talks.items()]
            waits = self._summaries.due_ms(), self._leader.due_ms(now_ms)
            dues += [max(due, self._look_at_ms) for due in waits if due is not None]
            self.due_ms = min([*dues, self._look_at_ms] if is_put_off else dues)

    def _look(self, report: Report, turn: Turn) -> None:
        if self._summaries.look(report, turn):
            self._tell_all()
        self._leader.hear(self._membership.index, self._summaries.needs, turn.now.monotonic_ms)
        self._leader.look(turn)

    def _talk(self, fellow: Fellow, talk: _Talk, turn: Turn) -> int:
        """Send a fellow what is due, and return when the next will be."""
        now_ms, theirs, summaries = turn.now.monotonic_ms, talk.unanswered, self._summaries
        # With equal pauses, both sides would begin each exchange.
        idle_ms = IDLE_MS + 2 * PAUSE_MS * self._membership.index
        pause_ms = BUSY_MS if self._leader.is_needed or summaries.needs.openings else idle_ms
        is_due = talk.has_news or now_ms >= talk.told_ms + pause_ms
        if theirs is not None or is_due:
            if now_ms < talk.free_ms:
                return talk.free_ms
            talk.unanswered, talk.free_ms = None, now_ms + PAUSE_MS
            if theirs is not None and summaries.missed_by(theirs):
                self._offers.offer(fellow, turn)
            if self._index(fellow) is None:
                return now_ms + IDLE_MS
            items = [] if theirs is None else summaries.lacking_in(theirs, now_ms)
            if is_due or not (theirs and theirs.is_reply):
                items.append(summaries.own(is_reply=not talk.has_news and theirs is not None))
                talk.has_news, talk.told_ms = False, now_ms
            self._fellows.send(fellow, turn, *items)
        return talk.told_ms + pause_ms

    def _greet(self, identity: bytes) -> None:
        self._has_heard = True
        if identity in self._talks:
            self._talks[identity].has_news = True

    def _tell_all(self) -> None:
        for talk in self._talks.values():
            talk.has_news = True

    # Receiving.

    def _take_summary(self, sender: Fellow, summary: Summary, turn: Turn) -> None:
        self._talks.setdefault(sender.identity, _Talk()).unanswered = summary
        member, index = self._member, self._index(sender)
        if index is None:
            return
        now_ms, missed = turn.now.monotonic_ms, self._summaries.missed_by(summary)
        self.heard[sender.identity] = Heard(
            now_ms, summary.height, missed, not summary.has_fault, summary.is_low_on_disk
        )
        self._leader.hear(index, summary, now_ms)
        member.claiming.keep_preimages(summary.preimages, turn)
        for secret in summary.secrets:
            self._membership.learn_secret(secret)
        with suppress(Refusal):  # a fellow in another epoch signs for another group
            member.preimages.take(summary.openings)
        for channel_id, request in summary.requests:
            with suppress(Refusal):
                member.approve_exit(channel_id, request, turn)

    def _take_log(self, sender: Fellow, order: CatchUp | Pieces, turn: Turn) -> None:
        height = self._membership.state.height
        if isinstance(order, CatchUp) and order.state.height <= height:
            return
        if isinstance(reply := self._obey(sender, order, turn), AskPieces):
            self._fellows.send(sender, turn, reply)
        if self._membership.state.height > height:
            self._summaries.caught_up()
            self._tell_all()

    def _take_entry(self, sender: Fellow, item: ShownEntry, turn: Turn) -> None:
        membership = self._membership
        with suppress(Refusal, ValueError):
            shown = with_shown(membership.group, membership.state, membership.shown, item)
            if shown is not membership.shown:
                membership.show(shown)
                self._member.claiming.keep_preimages(known_preimages(shown[-1].state).values(), turn)
                self._tell_all()

    def _take_stored(self, sender: Fellow, order: Publish | ShowRevocation, turn: Turn) -> None:
        head = turn.head
        self._obey(sender, order, turn)
        if turn.head != head:
            self._tell_all()

    def _take_ask(self, sender: Fellow, ask: Ask, turn: Turn) -> None:
        reply: Reply
        # A member that has just woken hears its other fellows first, or one of them could make it open an old lock.
        if isinstance(ask.order, AskExit) and ask.order.channel not in self._summaries.needs.exits:
            reply = Refused(NOT_READY, "this member does not want that exit, or still leaves it to the host")
        else:
            reply = self._obey(sender, ask.order, turn)
        if isinstance(reply, Refused):  # these rules have no field for advice between members
            reply = Refused(reply.tag, reply.reason)
        self._fellows.send(sender, turn, Answer(ask.session, reply))

    def _take_answer(self, sender: Fellow, answer: Answer, turn: Turn) -> None:
        if (index := self._index(sender)) is not None:
            self._leader.take_answer(index, answer, turn)

    def _obey(self, sender: Fellow, order: Order, turn: Turn) -> Reply:
        return reply_to(order, partial(self._member.obey, sender.identity, turn))

    def _index(self, fellow: Fellow) -> int | None:
        members = self._membership.group.members
        return members.index(fellow.identity) if fellow.identity in members else None
