"""Builds the edits that add, replace or remove nodes, or deal new shares to the same ones."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from msgspec.structs import replace

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import (
    MAX_RESHARED,
    MAX_SERIAL,
    NO_EDITS,
    Edits,
    NewNode,
    NodeEdits,
    Resharing,
    proposal_of,
)
from cluster.protocol.members.targets import MAX_NUMBER_STEP, highest_number
from cluster.protocol.messages.changes.members import MAX_STATEMENT_BYTES
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.origin import Origin

_FIRST_HOUR = 472_000
"""The Unix time in hours from which numbers count."""


def node_edits(
    roster_store: RosterStore,
    wall_ms: int,
    origins: Iterable[Origin],
    *,
    joining: Collection[NewNode] = (),
    leaving: Mapping[bytes, Exit] | None = None,
    t: int = 0,
    others: Edits = NO_EDITS,
) -> NodeEdits:
    """Return a change of nodes, which is not checked yet.

    Args:
        origins: the wallets that may be dealt again. Those that the change does not concern are left out, and so
            are channel wallets that it would deal unsafely, and the last ones if not all fit into a proposal.
        leaving: how each removed node has left, by identity key. It must list those that `joining` replaces.
        t: the new threshold of the wallets, or 0 to keep it.
        others: edits of parties without a share that are made in the same change.
    """
    leaving = leaving or {}
    is_of_all = not leaving or any(new.replaces is None for new in joining)
    concerned = (origin for origin in origins if is_of_all or _has_held(roster_store, origin, leaving))
    left = {way: tuple(key for key in leaving if leaving[key] is way) for way in Exit}
    edits = NodeEdits(
        added=others.added,
        removed=tuple(dict.fromkeys((*leaving, *others.removed))),
        resumed=others.resumed,
        spares=others.spares,
        nodes=tuple(joining),
        lost=left[Exit.LOST],
        stolen=left[Exit.STOLEN],
        renewed=left[Exit.RENEWED],
        wallets=tuple(Resharing(origin, t) for origin in concerned)[:MAX_RESHARED],
        number=next_number(roster_store, wall_ms),
    )
    if any(map(is_channel_wallet, roster_store.charters.values())):
        from cluster.protocol.members.channel_changes import without_unsafe

        edits = without_unsafe(roster_store, edits)
    while edits.wallets and len(encode(proposal_of(MAX_SERIAL, edits))) > MAX_STATEMENT_BYTES:
        edits = replace(edits, wallets=edits.wallets[:-1])
    return edits


def next_number(roster_store: RosterStore, wall_ms: int) -> int:
    """Return the number for a new change of nodes.

    It follows the clock, so that it also exceeds that of a withdrawn change which only its dealers remember.
    """
    highest = highest_number(roster_store.history.current.targets)
    wanted = max(wall_ms // 3_600_000 - _FIRST_HOUR, roster_store.highest_number + 1, highest + 1)
    return min(wanted, highest + MAX_NUMBER_STEP)


def _has_held(roster_store: RosterStore, origin: Origin, keys: Collection[bytes]) -> bool:
    target = roster_store.history.current.targets.get(origin.key_id)
    return any(
        key in (origin.members if target is None else (*target.holders, *target.exits)) for key in keys
    )
