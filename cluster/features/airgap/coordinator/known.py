"""Tracks which nodes are air-gapped signers, and what their next bundles must carry."""

from __future__ import annotations

from contextlib import suppress

from cluster.protocol.board.notes import note_in
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.device_notes import Device, DeviceNote
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import NoteKept
from cluster.protocol.records.offline import (
    OfflineAnswerReceived,
    StatementsWanted,
    StopsLacked,
)


class OfflineSigners:
    """The air-gapped signers and their wishes."""

    def __init__(self, nodes: set[bytes]) -> None:
        self.nodes = nodes
        self.wants_statements: dict[bytes, bool] = {}
        """Whether each signer's policy names oracles, if an answer has shown that."""
        self.lacked_stops: dict[bytes, bytes] = {}

    def apply(self, entry: Body) -> None:
        """Update the signers from one record, either newly written or replayed at start."""
        match entry:
            case OfflineAnswerReceived(node=node):
                self.nodes.add(node)
            case NoteKept() | StatementKept() if (note := note_in(entry)) is not None:
                with suppress(ValueError):  # the board does not read a note
                    if decode(note.body, DeviceNote).device is Device.AIR_GAPPED:
                        self.nodes.add(note.node)
            case StopsLacked(node=node, prefixes=prefixes):
                self.lacked_stops[node] = prefixes
            case StatementsWanted(node=node, is_wanted=is_wanted):
                self.wants_statements[node] = is_wanted
            case _:
                pass

    def heard(self, node: bytes, turn: Turn) -> None:
        """Record that a node is air-gapped, after one of its answers was imported."""
        if node not in self.nodes:
            turn.store(OfflineAnswerReceived(turn.now.wall_ms, node))

    def note_wish(self, node: bytes, is_wanted: bool, turn: Turn) -> None:
        """Record whether a signer's bundles need coin statements, if that is news."""
        if self.wants_statements.get(node) != is_wanted:
            turn.store(StatementsWanted(turn.now.wall_ms, node, is_wanted))

    def note_lacked(self, node: bytes, prefixes: bytes, turn: Turn) -> None:
        """Record which stops a signer's next bundle must carry in spite of its receipts, if that is news."""
        if self.lacked_stops.get(node, b"") != prefixes:
            turn.store(StopsLacked(turn.now.wall_ms, node, prefixes))
