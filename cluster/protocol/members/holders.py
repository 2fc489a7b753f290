"""Who holds each wallet's key before and after a change of nodes, by name."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.key_holders import KeyHolders
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.members.targets import Target, first_target


def epoch_after(roster_store: RosterStore, edits: Edits) -> Epoch:
    """Return the newest epoch once these edits are part of it. Raise RosterError if they cannot be made."""
    current = roster_store.history.current
    is_made = any(epoch.edits == edits for epoch in current.line())
    return current if is_made else current.after(b"", edits)


def targets_of(roster_store: RosterStore, edits: Edits) -> Iterator[tuple[Target, Target]]:
    """Yield the present and the future holders of each key that a change deals. Raises like `epoch_after`."""
    after = epoch_after(roster_store, edits)
    for origin in (wallet.origin for wallet in edits.wallets):
        chain = roster_store.history.shares.get(origin.key_id)
        before = first_target(origin, after.nodes) if chain is None else chain.current.target
        yield before, after.targets[origin.key_id]


def key_holders(roster_store: RosterStore, edits: Edits) -> tuple[KeyHolders, ...]:
    """Return the holders that a change itself chooses for each key that it deals. Raises like `epoch_after`."""
    keys = (
        holders_between(old, chosen_by(roster_store, edits, last))
        for old, last in targets_of(roster_store, edits)
    )
    return tuple(key if roster_store.knows_holders else replace(key, before=()) for key in keys)


def chosen_by(roster_store: RosterStore, edits: Edits, last: Target) -> Target:
    """Return what a change itself chose for a key whose newest target is `last`."""
    return next(
        (e.targets[last.key_id] for e in roster_store.history.current.line() if e.edits == edits), last
    )


def holders_between(before: Target, after: Target) -> KeyHolders:
    """Return the names and thresholds of two sharings of one key."""
    names = holder_names(before, after)
    old, new = (tuple(names[key] for key in target.holders) for target in (before, after))
    return KeyHolders(after.origin.name, old, before.t, new, after.t)


def holder_names(*targets: Target) -> dict[bytes, str]:
    """Return the holders' names by identity key. A node whose name passes to a later one is marked as old."""
    names = {node.identity: node.name for target in targets for node in target.nodes}
    newest = {name: key for key, name in names.items()}
    return {key: name if newest[name] == key else f"{name} (old)" for key, name in names.items()}
