"""A wallet's spend paths (`Route`): who may sign together, by which leaf, and with which key.

The main spend path, named "", uses the Taproot key path or, in a t-of-n MuSig2 wallet, the leaf of the set that
signs. Each recovery leaf adds a spend path with that leaf's name. Participants are numbered as in the charter:
nodes first, then key holders that are not nodes.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.protocol.wallets.charter import FROST_SCHEME, Charter, LeafPlan
from cluster.protocol.wallets.musig2 import Musig2Group
from cluster.protocol.wallets.outputs import leaf_quorums, participant_keys, quorum_leaf_name, quorums
from cluster.protocol.wallets.scheme import Group, Key, Known
from cluster.protocol.wallets.single import SingleGroup
from taproot import Leaf, PublicWallet


@dataclass(frozen=True, slots=True)
class Route:
    """One spend path of a wallet: the main one or a recovery leaf, with who may sign.

    Attributes:
        name: the recovery leaf's name, or "" for the main spend path.
        group: verifies and aggregates the signatures.
        nodes: the nodes that can take part.
        least: the minimum number of signers.
        quorums: the allowed signer sets, preferred first. None allows any `least` or more nodes.
        leaf: the recovery leaf, if any.
        tree: in a t-of-n MuSig2 wallet, the leaf of each signer set that does not use the key path.
    """

    name: str
    group: Group = field(repr=False)
    nodes: frozenset[int]
    least: int
    quorums: tuple[frozenset[int], ...] | None = None
    leaf: Leaf | None = field(default=None, repr=False)
    tree: Mapping[frozenset[int], Leaf] = field(default_factory=dict, repr=False)

    @property
    def approvals(self) -> int:
        """The fewest nodes that must approve a spend by this path. Signers that are not nodes are not counted."""
        if self.quorums is None:
            return self.least
        return min(len(quorum & self.nodes) for quorum in self.quorums)

    @property
    def most(self) -> int:
        """The maximum number of nodes that can sign together."""
        if self.quorums is None:
            return len(self.nodes)
        return max(len(quorum & self.nodes) for quorum in self.quorums)

    @property
    def is_fixed(self) -> bool:
        """True if the sighashes can be computed before the signers are chosen, because all sets use the same path."""
        return not self.tree

    @property
    def outsiders(self) -> frozenset[int]:
        """The indexes of this spend path's participants that are not nodes, such as hardware signers."""
        return frozenset().union(*(self.quorums or ())) - self.nodes

    def admits(self, participants: frozenset[int]) -> bool:
        """Return True if exactly these participants may sign together."""
        if self.quorums is None:
            return participants <= self.nodes and len(participants) >= self.least
        return participants in self.quorums

    def leaf_for(self, participants: frozenset[int]) -> Leaf | None:
        """Return the leaf by which these participants sign, or None for the key path."""
        return self.leaf if self.leaf is not None else self.tree.get(participants)


def routes_of(charter: Charter, key: Key, public: PublicWallet, known: Known) -> dict[str, Route]:
    """Return all spend paths of a wallet by name. Raise ValueError if a leaf refers to an unknown wallet."""
    main = _main(charter, key, public)
    return {"": main} | {plan.name: _recovery(charter, plan, public, known) for plan in charter.leaves}


def _main(charter: Charter, key: Key, public: PublicWallet) -> Route:
    group = key.group({participant: participant for participant in charter.cosigners})
    nodes = frozenset(range(charter.n))
    if charter.scheme == FROST_SCHEME:
        return Route("", group, nodes, charter.t)
    leaves = {leaf.name: leaf for leaf in public.quorum_leaves}
    sets = quorums(charter)
    tree = {chosen: leaves[quorum_leaf_name(charter, chosen)] for chosen in sets[1:]}
    return Route("", group, nodes, charter.t, sets, tree=tree)


def _recovery(charter: Charter, plan: LeafPlan, public: PublicWallet, known: Known) -> Route:
    leaf = public.recovery(plan.name)
    if plan.kind == "frost":
        other = known.get(plan.wallet)
        if other is None:
            raise ValueError(f"leaf {plan.name} refers to an unknown wallet")
        return _other_wallet(charter, plan.name, leaf, other)
    keys = participant_keys(charter)
    group: Group
    if plan.kind == "musig":
        group = Musig2Group({i: keys[i].public_key for i in plan.keys})
    else:
        group = SingleGroup({i: keys[i] for i in plan.keys})
    nodes = frozenset(i for i in plan.keys if i < charter.n)
    return Route(plan.name, group, nodes, plan.needed, leaf_quorums(charter, plan), leaf)


def _other_wallet(charter: Charter, name: str, leaf: Leaf, other: Key) -> Route:
    ids = other_ids(charter, other)
    return Route(name, other.group(ids), frozenset(ids), other.threshold, leaf=leaf)


def other_ids(charter: Charter, other: Key) -> dict[int, int]:
    """Map each member's index in `charter` to its index in the key `other`. Raise ValueError if members differ."""
    identities = [member.identity for member in charter.members]
    if sorted(identities) != sorted(other.members):
        raise ValueError("a leaf refers to a wallet with different members")
    return {i: other.members.index(identity) for i, identity in enumerate(identities)}
