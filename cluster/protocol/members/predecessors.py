"""Finds the keys that a client had before its device took a new seed phrase."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.members.history import History


def earlier_keys(history: History, identity: bytes) -> Iterator[bytes]:
    """Yield the identity keys that a client has replaced in changes that renewed a node, newest first."""
    renewals = (epoch.edits for epoch in history.epochs.values() if epoch.edits.renewed)
    replaced = {member.identity: member.replaces for edits in renewals for member in edits.added}
    while identity := replaced.pop(identity, None) or b"":
        yield identity
