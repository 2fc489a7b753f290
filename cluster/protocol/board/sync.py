"""Exchanges the board between members and coordinators. Everybody hands back everything that the other may read."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from cluster.protocol.board.board import Board
from cluster.protocol.board.link import Link
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.table import RULES
from cluster.protocol.machine.pacing import rate_limits
from cluster.protocol.machine.parts import Pace, Part
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import MAX_ROUND, NEVER, BoardMessage, Round, RoundAnswer
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import KINDS, Header, Kind

SILENT_AFTER_MS = 15_000
"""Nothing is repeated to a peer that has neither answered nor sent anything else for this long."""

_MAX_JUMP_MS = 15_000
"""A longer sleep, or a larger jump of the wall clock, counts as a restart."""

_GENERATIONS = 2**31

_MAX_RUNS = 8
"""How many processes of one client or approver take part at once."""

_DEVICES = frozenset({"client", "person", "viewer"})
_PARTICIPANTS = KINDS[Kind.BOARD].senders


@dataclass(slots=True)
class _Run:
    """One process of a peer. What it has confirmed counts until it or this machine restarts."""

    peer: bytes
    boot_id: bytes
    heard_ms: int
    generation: int = 0
    link: Link | None = None
    """None until `tick` has listed what the two share."""
    answer: RoundAnswer | None = None
    has_delivered: bool = False
    has_sent_all: bool = False


class BoardSync(Part):
    """One machine's side of the exchange with all its peers."""

    kinds = frozenset({Kind.BOARD})
    pace = Pace.LATE

    def __init__(self, board: Board, boot_id: bytes, is_served: Callable[[bytes], bool]) -> None:
        """Statements are taken from every peer, and sent to those for which `is_served` holds."""
        self._board = board
        self._boot_id = boot_id
        self._is_served = is_served
        self._roster = board.roster()
        self._generation = 0
        self._runs: dict[bytes, dict[bytes, _Run]] = {}
        self._listings = rate_limits(24, 250)
        self._rounds = rate_limits(512, 10)
        self._due_ms: int | None = None
        self._last: Now | None = None
        board.watch(RULES, self._stored)

    # What a peer has.

    @property
    def peers(self) -> list[bytes]:
        """The peers that have taken part in the exchange since this machine started."""
        return list(self._runs)

    def mark(self) -> int:
        """Return a value for `lacks_stops` that stands for the stops which this machine has now."""
        return self._board.count

    def lacks_stops(self, peer: bytes, before: int = NEVER) -> bool:
        """Return True unless a peer's present run has confirmed every stop, or those stored `before` a `mark`."""
        if (link := self._link(peer)) is not None:
            return link.backlog.has_stop(before)
        return self._board.has_stops

    def is_confirmed(self, peer: bytes, key: bytes) -> bool:
        """Return True if a peer's present run has kept or dropped a statement. Only a receipt proves the first."""
        link = self._link(peer)
        return link is not None and key not in link.backlog.unconfirmed

    def has_delivered(self, peer: bytes) -> bool:
        """Return True if a peer has said, since either started or `renew` was called, that it sent all its stops."""
        run = self._newest(peer)
        return run is not None and run.has_delivered

    def has_sent_all(self, peer: bytes) -> bool:
        """Return True if a peer has said, since either started, that it sent all its statements, not only its stops."""
        run = self._newest(peer)
        return run is not None and run.has_sent_all

    def is_level(self, peer: bytes) -> bool:
        """Return True if a peer's present run has confirmed every statement, and has delivered its stops."""
        link = self._link(peer)
        return link is not None and not link.backlog.unconfirmed and self.has_delivered(peer)

    def is_linked(self, peer: bytes) -> bool:
        """Return True if a peer has been heard, so that it is sent what it lacks."""
        return peer in self._runs

    def _newest(self, peer: bytes) -> _Run | None:
        return next(reversed(self._runs.get(peer, {}).values()), None)

    def _link(self, peer: bytes) -> Link | None:
        run = self._newest(peer)
        return None if run is None else run.link

    # Events.

    def see_clock(self, now: Now) -> bool:
        """Return True at the first event, and after a sleep or a jump of the clock, which voids all confirmations.

        A clock that was fast has skipped stops as expired, and a memory snapshot lacks some that were confirmed.
        """
        last, self._last = self._last, now
        if last is None:
            return True
        jumped_ms = (now.wall_ms - now.monotonic_ms) - (last.wall_ms - last.monotonic_ms)
        if max(abs(jumped_ms), now.asleep_ms - last.asleep_ms) <= _MAX_JUMP_MS:
            return False
        self._generation += now.wall_ms  # a snapshot must not repeat a number that was used after it
        self.renew()
        return True

    def renew(self) -> None:
        """Void all confirmations in both directions, as a restart does."""
        self._generation = (self._generation + 1) % _GENERATIONS
        self._due_ms = 0
        for run in self._all_runs():
            run.link = None
            run.has_delivered = False

    def heard(self, header: Header, now_ms: int) -> None:
        """Note the header of any verified message from a peer."""
        run = self._runs.get(header.sender, {}).get(header.boot_id)
        if run is None:
            self._begin(header, now_ms)
            return
        if run.link is None or run.link.due_ms() is not None:  # it may have counted as gone
            self._due_ms = 0
        if run.link is not None and now_ms - run.heard_ms > SILENT_AFTER_MS:
            run.link.pause.reset()
        run.heard_ms = now_ms

    def _begin(self, header: Header, now_ms: int) -> None:
        role = self._board.roster().role_of(header.sender)
        is_device = role in _DEVICES
        # A device may resend what an earlier process signed, and not each of its processes has a board.
        if (is_device and header.kind is not Kind.BOARD) or not {role, self._board.role} <= _PARTICIPANTS:
            return
        runs = self._runs.setdefault(header.sender, {})
        while len(runs) >= (_MAX_RUNS if is_device else 1):
            del runs[min(runs, key=lambda boot_id: runs[boot_id].heard_ms)]
        runs[header.boot_id] = _Run(header.sender, header.boot_id, now_ms)
        self._due_ms = 0

    def receive(self, message: Message, turn: Turn) -> None:
        """Take a peer's round and answer. Call `heard` first."""
        body, header = message.body, message.header
        assert isinstance(body, BoardMessage)
        run = self._runs.get(header.sender, {}).get(header.boot_id)
        if run is None or body.to_boot != self._boot_id:
            return
        self._due_ms = 0
        if body.generation != run.generation:
            run.generation = body.generation
            run.link = None
            run.has_delivered = False
        is_current = body.peer_generation == self._generation
        if body.answer is not None and run.link is not None and is_current:
            run.link.receive(body.answer)
        if body.round is not None and self._rounds[run.peer].take(turn.now.monotonic_ms):
            self._open(run, turn)
            run.answer = self._answer(run, body.round, turn)
            is_level = run.answer.same_digest is not None and not run.answer.wanted
            run.has_delivered |= is_current and (is_level or not body.round.has_more_stops)
            run.has_sent_all |= is_level or not body.round.has_more

    def _answer(self, run: _Run, received: Round, turn: Turn) -> RoundAnswer:
        settled = self._board.take(received.statements, turn)
        held = [key for key in received.offered if self._board.get(key)]
        wanted = tuple(key for key in received.offered if not self._board.get(key))
        same_digest = None
        if run.link is not None:
            run.link.backlog.confirm((*received.offered, *settled))
            same_digest = received.digest if received.digest == run.link.digest else None
        return RoundAnswer(received.number, same_digest, wanted, (*settled, *held)[:MAX_ROUND])

    def _stored(self, stored: Sequence[Kept], turn: Turn) -> None:
        self._due_ms = 0
        for run in self._all_runs():
            if run.link is not None:
                member = self._member(run)
                role = self._roster.role_of(member)
                for kept in stored:
                    if self._board.may_read(member, role, kept.statement):
                        run.link.add(kept)

    def tick(self, turn: Turn) -> int | None:
        """Send the answers and rounds that are due, and return the next deadline."""
        self.see_clock(turn.now)
        # Under another roster this machine keeps statements that it has dropped, and others may read them.
        if (roster := self._board.roster()) is not self._roster:
            if roster != self._roster:
                self.renew()
            self._roster = roster
        if self._due_ms is not None and self._due_ms <= turn.now.monotonic_ms:
            dues = [self._send(run, turn) for run in self._all_runs()]
            self._due_ms = min((due_ms for due_ms in dues if due_ms is not None), default=None)
        return self._due_ms

    def _send(self, run: _Run, turn: Turn) -> int | None:
        now_ms = turn.now.monotonic_ms
        self._open(run, turn)
        link = run.link if self._is_served(run.peer) and not self._is_gone(run, now_ms) else None
        next_round = None if link is None else link.next_round(now_ms, turn.now.wall_ms)
        if next_round is not None or run.answer is not None:
            body = BoardMessage(run.boot_id, self._generation, run.generation, next_round, run.answer)
            turn.send(Kind.BOARD, run.peer, body)
            run.answer = None
        if link is None:
            return self._listings[run.peer].due_ms if run.link is None and self._is_served(run.peer) else None
        return link.due_ms()

    def _open(self, run: _Run, turn: Turn) -> None:
        """List what this machine shares with a run. A peer cannot make it do so without end by feigning restarts."""
        if (
            run.link is None
            and self._is_served(run.peer)
            and self._listings[run.peer].take(turn.now.monotonic_ms)
        ):
            run.link = Link(self._board.shared_with(self._member(run), turn.now.wall_ms), self._is_current)

    def _is_current(self, kept: Kept, wall_ms: int) -> bool:
        return wall_ms < kept.statement.until_ms and self._board.get(kept.id) is not None

    def _is_gone(self, run: _Run, now_ms: int) -> bool:
        # A coordinator speaks to a device only when asked, so its silence means nothing.
        if self._board.role in _DEVICES or run.link is None or run.link.unanswered_since_ms is None:
            return False
        return now_ms - max(run.heard_ms, run.link.unanswered_since_ms) > SILENT_AFTER_MS

    def _member(self, run: _Run) -> bytes:
        return run.peer if self._board.role == "coordinator" else self._board.me

    def _all_runs(self) -> Iterator[_Run]:
        for runs in self._runs.values():
            yield from runs.values()
