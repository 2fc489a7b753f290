"""Derives a successor's holders, threshold and recovery leaves from the wallet that it follows."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from assent._client.new_wallets.proposal import new_charter, present_nodes
from cluster.devices.charter_text import Parts, Shape
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import UsageError
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.roster.roster import NodeEntry
from cluster.protocol.wallets.charter import MUSIG2_SCHEME, Charter, LeafPlan, Outsider

__all__ = ["Wishes", "successor_charter", "successor_nodes"]


@dataclass(frozen=True, slots=True)
class Wishes:
    """What the user asks of the successor. An empty field leaves that as it is in the old wallet.

    Attributes:
        to: the name of an existing wallet to use.
        exclude: the names of nodes, co-signers or heirs that must hold no key.
        include: the names of further nodes.
        start_over: give up an earlier successor if it contradicts these wishes.
    """

    to: str = ""
    name: str = ""
    scheme: str = ""
    threshold: int = 0
    exclude: frozenset[str] = frozenset()
    include: tuple[str, ...] = ()
    drop_leaves: frozenset[str] = frozenset()
    start_over: bool = False


def _seat_holder(roster_store: RosterStore, identity: bytes) -> NodeEntry | None:
    """Return this node if it is still in the roster, or else its latest successor, or None."""
    heir = roster_store.history.current.nodes.heir_of(identity)
    return None if heir is None or heir.identity in roster_store.history.removed else heir


def successor_nodes(roster_store: RosterStore, model: Charter, wishes: Wishes) -> tuple[NodeEntry, ...]:
    """Return the nodes that hold the successor of the wallet `model`, in that wallet's order."""
    seats = [_seat_holder(roster_store, member.identity) for member in model.members]
    added = [present_nodes(roster_store.roster)[name] for name in wishes.include]
    nodes = (node for node in (*seats, *added) if node is not None and node.name not in wishes.exclude)
    return tuple({node.identity: node for node in nodes}.values())


def successor_charter(
    roster_store: RosterStore,
    book: ClientWallets,
    model: Charter,
    name: str,
    nodes: tuple[NodeEntry, ...],
    wishes: Wishes,
) -> Charter:
    """Return the charter of a new wallet that is like `model`, but held by `nodes`. Raise UsageError if none is."""
    scheme, threshold = wishes.scheme or model.scheme, wishes.threshold or model.t
    leaves = [leaf for leaf in model.leaves if leaf.name not in wishes.drop_leaves]
    outsiders = _outsiders(model, leaves, scheme, wishes)
    seats = {i: _seat_holder(roster_store, member.identity) for i, member in enumerate(model.members)}
    places = {i: nodes.index(node) for i, node in seats.items() if node is not None and node in nodes}
    places |= {i: len(nodes) + place for place, i in enumerate(outsiders)}
    signers = len(nodes) + sum(outsider.cosigns for outsider in outsiders.values())
    if not nodes or threshold > signers:
        raise UsageError(
            f"the successor would have {signers} signers ({', '.join(node.name for node in nodes) or 'no node'}), "
            f"too few for a threshold of {threshold}; add or replace a node first, or choose a lower threshold",
            code="invalid-threshold",
        )
    favourite = tuple(sorted(places[i] for i in model.favourite if i in places))
    has_favourite = scheme == MUSIG2_SCHEME and len(favourite) == threshold < signers
    is_same = {node.identity for node in nodes} == {member.identity for member in model.members}
    parts = Parts(
        tuple(outsiders.values()),
        tuple(_leaf(leaf, places, has_same_nodes=is_same) for leaf in leaves),
        favourite if has_favourite else (),
    )
    return new_charter(roster_store.roster, book, name, Shape(scheme, threshold, parts), nodes, None)


def _outsiders(model: Charter, leaves: list[LeafPlan], scheme: str, wishes: Wishes) -> dict[int, Outsider]:
    """Return the co-signers and heirs that stay, by their participant index in `model`."""
    in_leaves = {index for leaf in leaves for index in leaf.keys}
    staying = {
        index: outsider
        for index, outsider in enumerate(model.outsiders, model.n)
        if outsider.name not in wishes.exclude and (outsider.cosigns or index in in_leaves)
    }
    if scheme != MUSIG2_SCHEME and (cosigners := [out.name for out in staying.values() if out.cosigns]):
        raise UsageError(
            f"a {scheme} wallet cannot have the co-signer {cosigners[0]}; exclude it, or keep {MUSIG2_SCHEME}",
            code="invalid-charter",
        )
    return staying


def _leaf(leaf: LeafPlan, places: Mapping[int, int], *, has_same_nodes: bool) -> LeafPlan:
    """Return a recovery leaf with the successor's participants. It never needs fewer signatures than before."""
    keys = tuple(sorted(places[index] for index in leaf.keys if index in places))
    if len(keys) < leaf.needed or (leaf.kind == "frost" and not has_same_nodes):
        raise UsageError(
            f"the recovery leaf {leaf.name} needs a key that the successor will not have",
            code="leaf-not-movable",
        )
    return replace(leaf, keys=keys, kind="pk" if len(keys) == 1 else leaf.kind)
