"""When a change of nodes needs a phone's key share, which is unlocked only for minutes at a time."""

from __future__ import annotations

from cluster.signer.node.members.dealing import Hold
from cluster.signer.node.node import Node

__all__ = ["expects_dealing"]

_PASSING = frozenset({None, Hold.LOCKED, Hold.UNCONFIRMED, Hold.NO_WALLET, Hold.NO_DEALERS})
"""The holds that can end at any moment, without the owner."""


def expects_dealing(node: Node) -> bool:
    """Return True if this node may soon have to deal or certify, so that one unlock should last for it."""
    attempts = node.members.roster_store.dealings.attempts.values()
    # Most steps become due only with the roster link, which this node's signature may be about to complete.
    is_signed = any(not a.is_linked and all(map(node.members.has_signed, a.changes)) for a in attempts)
    return is_signed or any(duty.hold in _PASSING for duty in node.dealing.duties())
