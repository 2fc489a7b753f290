"""Finds the peers that are meant to stay on, by their own signed notes and no coordinator's word."""

from __future__ import annotations

from collections.abc import Collection

from assent._device.policies.noted import notes_at
from assent._device.policies.ready import built_in_policy_texts
from cluster.admin.control.status_replies import NodeStatus
from cluster.features.pairing.protocol.set_ups import SPARES
from cluster.features.pairing.ready_policies import rebuilt
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.changes.device_notes import Device, DeviceNote
from cluster.protocol.roster.roster import Roster

__all__ = ["MISSING_AFTER_S", "missing_nodes", "staying_on"]

MISSING_AFTER_S = 600
"""How long a computer may be silent before the metrics show it."""


def missing_nodes(node: DataDir, status: NodeStatus) -> list[str]:
    """Return the names of the peers that are meant to stay on, and that the node has heard and now misses."""
    return staying_on(
        node, [p.name for p in status.heads.peers if p.hidden and (p.heard_s or 0) >= MISSING_AFTER_S]
    )


def staying_on(node: DataDir, names: Collection[str]) -> list[str]:
    """Return those of a node's peers whose own notes say that they are computers, and no spares."""
    if not names or (notes := notes_at(node)) is None:
        return []
    return [
        note.name for note in notes.by_node.values() if note.name in names and _stays_on(note, notes.roster)
    ]


def _stays_on(note: DeviceNote, roster: Roster) -> bool:
    if note.device is not Device.COMPUTER:
        return False
    ready = rebuilt(note, roster, built_in_policy_texts())
    return ready is None or ready.kind not in SPARES
