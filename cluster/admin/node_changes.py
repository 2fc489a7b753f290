"""What every screen shows of a change of nodes, and the acknowledgement that mainnet demands for one."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from cluster.admin.resharing_replies import NewcomerShown, NodeChange, WalletLeftOut
from cluster.errors import Refused
from cluster.members.board import Board
from cluster.members.effective import current_charter
from cluster.members.holders import LIMIT, key_holders, targets_of
from cluster.members.statements import Edits, NewNode, NodeEdits
from cluster.wallets.origin import resharing_obstacle

if TYPE_CHECKING:
    from cluster.admin.member_effects import KnownPolicies

__all__ = ["UNREVIEWED", "check_acknowledged", "needs_acknowledgement", "node_change"]

UNREVIEWED = (
    "Nobody outside the project has reviewed the protocol that deals new shares. A flaw in it could reveal the key "
    "or lock the coins. `assent wallet move` does not depend on it."
)


def needs_acknowledgement(board: Board, edits: Edits) -> bool:
    """Return True if proposing or approving these edits needs the owner to acknowledge `UNREVIEWED`."""
    return isinstance(edits, NodeEdits) and board.history.first.network == "mainnet"


def check_acknowledged(board: Board, edits: Edits, *, is_accepted: bool) -> None:
    """Raise Refused for a change of nodes on mainnet, unless the owner has acknowledged `UNREVIEWED`."""
    if needs_acknowledgement(board, edits) and not is_accepted:
        raise Refused(
            "nobody outside the project has reviewed the protocol for changing nodes; to use it on mainnet, "
            "acknowledge that at the prompt or with --accept-unreviewed",
            code="unreviewed-protocol",
        )


def node_change(
    board: Board, edits: Edits, known: KnownPolicies | None = None, named: Mapping[bytes, str] | None = None
) -> NodeChange | None:
    """Describe a change of nodes that is possible on this board, or return None for any other change.

    `known` has the nodes' policies, and `named` a description of any further policies by their digest.
    """
    if not isinstance(edits, NodeEdits):
        return None
    policies = {
        profile.digest: f"the same as {node}'s"
        for profiles in (known or {}).values()
        for node, profile in profiles.items()
    } | dict(named or {})
    return NodeChange(
        key_holders(board, edits),
        tuple(_newcomer(new, policies) for new in edits.nodes),
        tuple(_left_out(board, edits)),
        tuple(_warnings(board, edits)),
        LIMIT,
        UNREVIEWED if needs_acknowledgement(board, edits) else "",
    )


def _newcomer(new: NewNode, policies: Mapping[bytes, str]) -> NewcomerShown:
    return NewcomerShown(new.entry.name, new.entry.role, new.policy.hex(), policies.get(new.policy, ""))


def _left_out(board: Board, edits: Edits) -> Iterator[WalletLeftOut]:
    """Yield the wallets that lose a holder or miss a newcomer, and are not dealt again."""
    is_growing = any(new.replaces is None for new in edits.nodes)
    for first in board.charters.values():
        is_concerned = is_growing or current_charter(board.history, first).participants(edits.removed)
        if not is_concerned or any(wallet.origin.describes(first) for wallet in edits.wallets):
            continue
        if why := resharing_obstacle(first):
            do = f"it keeps its old keys until you run `assent wallet move --wallet {first.name}`"
        else:
            why = "the change does not name it"
            do = f"run `assent wallet refresh --wallet {first.name}` afterwards, or move its coins"
        yield WalletLeftOut(first.name, why, do)


def _warnings(board: Board, edits: Edits) -> Iterator[str]:
    for before, after in targets_of(board, edits):
        name, lowest = after.origin.name, _lowest_threshold(board, after.key_id, before.t)
        if after.t > lowest:
            yield (
                f"the threshold of {after.t} does not bind old shares: {lowest} old seed phrases still spend "
                f"wallet {name}"
            )
        if after.t < before.t:
            yield f"the threshold of wallet {name} FALLS from {before.t} to {after.t}"
        if (newcomers := len(set(after.holders) - set(before.holders))) >= after.t:
            yield f"the {newcomers} new nodes ALONE will be able to spend wallet {name}"
        if after.t == len(after.holders):
            yield f"wallet {name} will need all {after.t} nodes: if one is lost with its seed phrase, so are the coins"
        if set(edits.stolen) & set(before.holders):
            yield f"the thief's share of wallet {name} stays valid; move the coins with `assent wallet move`"


def _lowest_threshold(board: Board, key_id: bytes, t: int) -> int:
    chain = board.history.shares.get(key_id)
    return t if chain is None else min(epoch.target.t for epoch in chain.epochs.values())
