"""Keeps each node's newest note, and exchanges the notes between a node and a coordinator in both directions.

A machine sends what a peer lacks until the peer's list shows it. Only a list from the peer's present run counts,
since it may have lost records. A machine that holds no note sends nothing by itself.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from cluster.protocol.machine.pacing import Backoff, RateLimit
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message, decode
from cluster.protocol.messages.device_notes import MAX_SENT_NOTES, DeviceNote, DeviceNotes, SignedNote
from cluster.protocol.messages.kinds import Header, Kind
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import NoteKept
from cluster.protocol.roster.device_notes import Noted, open_note
from cluster.protocol.roster.roster import Roster

SILENT_AFTER_MS = 15_000
"""Nothing is sent to a peer that has been silent for this long."""

_BURST = 16
_EVERY_MS = 60_000
"""Beyond the burst, one note of a node is stored in this time, so that a malicious node cannot fill the disks."""


@dataclass(slots=True)
class _Run:
    """What is known about a peer since it last started. `held` is None until it has sent its list."""

    boot_id: bytes
    heard_ms: int = 0
    held: dict[bytes, int] | None = None
    offered: tuple[SignedNote, ...] = ()
    pause: Backoff = field(default_factory=Backoff)


class NoteSync(Part):
    """One machine's notes, and its side of the exchange with each peer for which `is_peer` holds."""

    kinds = frozenset({Kind.DEVICE_NOTES})

    def __init__(self, roster: Roster, is_peer: Callable[[bytes], bool]) -> None:
        self._roster = roster
        self._is_peer = is_peer
        self._runs: dict[bytes, _Run] = {}
        self._allowances: dict[bytes, RateLimit] = {}
        self.by_node: dict[bytes, Noted] = {}
        """The newest note of each node of the roster."""

    @property
    def signed(self) -> tuple[SignedNote, ...]:
        """The notes, in an order that is the same on every machine."""
        return tuple(self.by_node[node].signed for node in sorted(self.by_node))

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a note from a new or replayed record."""
        if isinstance(entry, NoteKept) and self._roster.node(entry.note.node) is not None:
            self.by_node[entry.note.node] = Noted(entry.note, decode(entry.note.body, DeviceNote))

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a note that a newer one has replaced, or whose node has left."""
        return not isinstance(entry, NoteKept) or entry.note in self.signed

    def keep(self, signed: SignedNote, turn: Turn) -> None:
        """Store a note if it is valid and newer than its node's stored one."""
        kept = self.by_node.get(signed.node)
        noted = None if kept is not None and kept.signed == signed else open_note(signed, self._roster)
        if noted is None or (kept is not None and noted.note.changed_ms <= kept.note.changed_ms):
            return
        allowance = self._allowances.setdefault(signed.node, RateLimit(_BURST, _EVERY_MS))
        if allowance.take(turn.now.monotonic_ms):
            self._store(noted, turn)

    def _store(self, noted: Noted, turn: Turn) -> None:
        turn.store(NoteKept(turn.now.wall_ms, noted.signed))

    def heard(self, header: Header, now_ms: int) -> None:
        """Note the header of any verified message from a peer."""
        run = self._runs.get(header.sender)
        if run is None or run.boot_id != header.boot_id:
            run = self._runs[header.sender] = _Run(header.boot_id)
        run.heard_ms = now_ms

    def receive(self, message: Message, turn: Turn) -> None:
        """Store what is new in a peer's message, and answer with this machine's list. Call `heard` first."""
        body, peer = message.body, message.header.sender
        assert isinstance(body, DeviceNotes)
        self._runs[peer].held = dict(body.held)
        for signed in body.notes:
            self.keep(signed, turn)
        if body.wants_reply:
            turn.send(Kind.DEVICE_NOTES, peer, DeviceNotes(self._held(), (), False))

    def tick(self, turn: Turn) -> int | None:
        """Send each peer what it lacks, if that has changed or is due again. Return the next deadline."""
        now_ms = turn.now.monotonic_ms
        deadlines = []
        for peer, run in self._runs.items() if self.by_node else ():
            if now_ms - run.heard_ms > SILENT_AFTER_MS or not self._is_peer(peer):
                continue
            lacked = self._lacked(run)
            if lacked != run.offered:
                run.offered = lacked
                run.pause = Backoff()
            if run.held is not None and not lacked:
                continue
            if run.pause.is_due(now_ms):
                sent = turn.send(Kind.DEVICE_NOTES, peer, DeviceNotes(self._held(), lacked, True))
                run.pause.sent(now_ms, len(sent.letter))
            deadlines.append(run.pause.due_ms)
        return min(deadlines, default=None)

    def _held(self) -> tuple[tuple[bytes, int], ...]:
        return tuple((node, noted.note.changed_ms) for node, noted in self.by_node.items())

    def _lacked(self, run: _Run) -> tuple[SignedNote, ...]:
        if (held := run.held) is None:
            return ()
        newer = (noted for node, noted in self.by_node.items() if noted.note.changed_ms > held.get(node, -1))
        return tuple(noted.signed for noted in newer)[:MAX_SENT_NOTES]
