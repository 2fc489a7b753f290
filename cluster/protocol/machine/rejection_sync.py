"""Exchanges the kept rejections between a node and a coordinator, in both directions.

A machine offers the ids of its replies until the peer confirms each, and sends those that the peer wants. Only a
confirmation from the peer's present run counts, since it may have lost records. Nothing is sent without a rejection.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff, RateLimit, transfer_ms
from cluster.protocol.machine.rejection_store import Rejection, RejectionStore, check_passed, reply_id
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import Header, Kind
from cluster.protocol.messages.people import MAX_OFFERED, MAX_PASSED_REPLIES, PassedReply, Rejections
from cluster.protocol.roster.roster import Roster

SILENT_AFTER_MS = 15_000
"""Nothing is offered to a peer that has been silent for this long."""

_MAX_BYTES = 800 * 1024


@dataclass(slots=True)
class _Run:
    """What is known about a peer since it last started."""

    boot_id: bytes
    answers: RateLimit
    heard_ms: int = 0
    confirmed: set[bytes] = field(default_factory=set)
    offered: tuple[bytes, ...] = ()
    wanted: tuple[bytes, ...] = ()
    ended: frozenset[bytes] = frozenset()
    """Its latest list of ended rejections, which outlasts its restart until it sends another."""
    ended_before: frozenset[bytes] = frozenset()
    """What it listed as ended in earlier runs and has not confirmed since, as after a restore."""
    pause: Backoff = field(default_factory=lambda: Backoff(longest_ms=ATTENDED_PAUSE_MS))


class RejectionSync:
    """One machine's side of the exchange with all its peers."""

    def __init__(
        self, roster: Roster, store: RejectionStore, may_see: Callable[[bytes, Rejection], bool], skew_ms: int
    ) -> None:
        """`may_see(peer, kept)` says who gets a rejection. A reply may be dated `skew_ms` ahead."""
        self._roster = roster
        self._store = store
        self._may_see = may_see
        self._skew_ms = skew_ms
        self._runs: dict[bytes, _Run] = {}
        self.is_suspended: Callable[[bytes], bool] | None = None
        """At a node, returns True for an approver whom its owner has suspended."""
        self.must_wait: Callable[[bytes, Rejection], bool] = lambda peer, kept: False
        """Returns True if a rejection is not to be offered to a peer yet."""

    def heard(self, header: Header, now_ms: int) -> None:
        """Note the header of any verified message from a peer."""
        run = self._runs.get(header.sender)
        if run is None or run.boot_id != header.boot_id:
            answers = RateLimit(8, 1_000) if run is None else run.answers
            ended = frozenset() if run is None else run.ended
            before = ended if run is None else ended | run.ended_before
            run = self._runs[header.sender] = _Run(header.boot_id, answers, ended=ended, ended_before=before)
        run.heard_ms = now_ms

    def unconfirmed(self, peer: bytes, wall_ms: int) -> list[Rejection]:
        """Return the standing rejections that a peer has yet to confirm."""
        run = self._runs.get(peer)
        if run is None:
            return []
        shown = self.shown(peer, wall_ms)
        return [kept for kept in shown if kept.approval is None and kept.refusal.id not in run.confirmed]

    def ended_at(self, kept: Rejection) -> set[bytes]:
        """Return the nodes which say that they keep a rejection, and have suspended its approver."""
        return {peer for peer, run in self._runs.items() if kept.refusal.id in run.ended}

    def had_ended(self, node: bytes, kept: Rejection) -> bool:
        """Return True if a node said before its last start that it had suspended the approver, and may lack this."""
        return node in self._runs and kept.refusal.id in self._runs[node].ended_before

    def confirmed_by(self, kept: Rejection) -> set[bytes]:
        """Return the peers that have confirmed a rejection in their present run."""
        return {peer for peer, run in self._runs.items() if kept.refusal.id in run.confirmed}

    def awaits(self, peer: bytes) -> bool:
        """Return True if a peer has offered replies that this machine has yet to read."""
        return peer in self._runs and bool(self._runs[peer].wanted)

    def receive(self, message: Message, turn: Turn) -> None:
        """Store what is new and valid in a peer's message, and answer it. Call `heard` first."""
        body, peer = message.body, message.header.sender
        assert isinstance(body, Rejections)
        run = self._runs[peer]
        settled = [reply_id(passed) for passed in body.replies if self._take(passed, turn)]
        held = {reply.id for kept in self._store.by_topic.values() for reply in kept.replies}
        read = [reply_id(passed) for passed in body.replies]
        run.confirmed = held.intersection((*run.confirmed, *body.confirmed, *body.offered, *read))
        self._note_ended(run, frozenset(body.ended), held)
        run.wanted = tuple(key for key in body.offered or run.wanted if key not in held and key not in read)
        confirmed = (*settled, *(key for key in body.offered if key in held))[:MAX_OFFERED]
        replies, ended = self._wanted(peer, body, turn), self._ended(peer, turn.now.wall_ms)
        answer = Rejections((), run.wanted if body.offered else (), confirmed, replies, ended)
        if answer.wanted or answer.confirmed or answer.replies:
            sent = turn.send(Kind.REJECTIONS, peer, answer)
            run.pause.due_ms += transfer_ms(len(sent.letter))

    def _note_ended(self, run: _Run, ended: frozenset[bytes], held: set[bytes]) -> None:
        # A node that has lost its suspension cannot resume the approver, so any other node's resumption counts.
        resumed = (run.ended - ended) & run.confirmed
        for other in self._runs.values():
            other.ended_before -= resumed
        run.ended_before = (run.ended_before & held) - run.confirmed
        run.ended = ended

    def _take(self, passed: PassedReply, turn: Turn) -> bool:
        """Store a reply if it is new and valid. Return False if it must come again, as this clock may be slow."""
        try:
            check_passed(passed, self._roster, turn.now.wall_ms + self._skew_ms)
        except BadMessage as bad:  # the peer may know another roster
            return bad.code != "person-clock"
        self._store.keep(passed, turn)
        return True

    def _wanted(self, peer: bytes, body: Rejections, turn: Turn) -> tuple[PassedReply, ...]:
        if not body.wanted or not self._runs[peer].answers.take(turn.now.monotonic_ms):
            return ()
        wanted = set(body.wanted)
        replies = (reply for kept in self.shown(peer, turn.now.wall_ms) for reply in kept.replies)
        return tuple(_fitting(reply.passed for reply in replies if reply.id in wanted))

    def offer(self, turn: Turn) -> int | None:
        """Offer each peer what it has not confirmed, if that has changed or is due. Return the next deadline."""
        now_ms = turn.now.monotonic_ms
        deadlines = []
        for peer, run in self._runs.items() if self._store.by_topic else ():
            if now_ms - run.heard_ms > SILENT_AFTER_MS:
                continue
            ended = self._ended(peer, turn.now.wall_ms)
            settled = run.confirmed - run.ended.symmetric_difference(ended)
            due = (kept for kept in self.shown(peer, turn.now.wall_ms) if not self.must_wait(peer, kept))
            keys = (reply.id for kept in due for reply in kept.replies)
            offered = tuple(key for key in keys if key not in settled)[:MAX_OFFERED]
            if offered != run.offered:
                run.pause = Backoff(longest_ms=ATTENDED_PAUSE_MS)
                run.offered = offered
            if offered and run.pause.is_due(now_ms):
                turn.send(Kind.REJECTIONS, peer, Rejections(offered, (), (), (), ended))
                run.pause.sent(now_ms)
            if offered:
                deadlines.append(run.pause.due_ms)
        return min(deadlines, default=None)

    def _ended(self, peer: bytes, wall_ms: int) -> tuple[bytes, ...]:
        if self.is_suspended is None:
            return tuple(sorted(self._runs[peer].ended))
        shown = self.shown(peer, wall_ms)
        return tuple(kept.refusal.id for kept in shown if self.is_suspended(kept.person))[:MAX_OFFERED]

    def shown(self, peer: bytes, wall_ms: int) -> Iterator[Rejection]:
        """Yield the running rejections that a peer is to get, also those that were taken back."""
        for kept in self._store.running(wall_ms):
            if kept.refusal.body.said_at_ms > wall_ms + self._skew_ms:
                continue  # it was stored while this clock was fast, and no peer would confirm it yet
            wallet_id = kept.refusal.header.wallet_id
            if self._may_see(peer, kept) and self._roster.counts_in(kept.person, wallet_id):
                yield kept


def _fitting(replies: Iterable[PassedReply]) -> Iterator[PassedReply]:
    """Yield the first replies that fit into one message."""
    size = 0
    for count, passed in enumerate(replies):
        size += len(passed.request.letter) + len(passed.reply.letter)
        if count == MAX_PASSED_REPLIES or size > _MAX_BYTES:
            return
        yield passed
