"""Each node's newest note about its device and policy, from the board or from a backup."""

from __future__ import annotations

from cluster.protocol.board.statements import parse
from cluster.protocol.machine.parts import Part
from cluster.protocol.messages.changes.device_notes import SignedNote
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import NoteKept
from cluster.protocol.roster.device_notes import Noted, open_note
from cluster.protocol.roster.roster import Roster


def note_in(entry: Body) -> SignedNote | None:
    """Return the unverified note in a record, or None. It has a signature of its own, since backups print it."""
    if isinstance(entry, NoteKept):
        return entry.note
    if not isinstance(entry, StatementKept):
        return None
    statement, body = parse(entry.signed)
    return body if isinstance(body, SignedNote) and body.node == statement.author else None


class Notes(Part):
    """One machine's notes."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self.by_node: dict[bytes, Noted] = {}
        """The newest note of each node of the roster."""

    @property
    def signed(self) -> tuple[SignedNote, ...]:
        """The notes, in an order that is the same on every machine."""
        return tuple(self.by_node[node].signed for node in sorted(self.by_node))

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a note from a new or replayed record."""
        signed = note_in(entry)
        if signed is not None and (noted := open_note(signed, self._roster)) is not None:
            kept = self.by_node.get(signed.node)
            if kept is None or kept.note.changed_ms <= noted.note.changed_ms:
                self.by_node[signed.node] = noted

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a backup's note that a newer one has replaced, or whose node has left."""
        return not isinstance(entry, NoteKept) or entry.note in self.signed
