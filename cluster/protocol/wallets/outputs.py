"""Builds a watch-only wallet (its Taproot key and script leaves) from a charter and the wallet's public key.

No secrets are needed, so each party derives the addresses for itself.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import combinations

from cluster.protocol.wallets.charter import Charter, LeafPlan, outsider_keys
from curve import tagged_hash
from musig2 import BIP328_CHAIN_CODE, AggregateKey, key_sort
from taproot import ExtendedKey, Leaf, Network, PublicWallet, WalletKey

OTHER_WALLETS_BRANCHES = (2, 3)
"""The derivation branches for another wallet's key in a leaf. They avoid key reuse with that wallet's addresses."""


def participant_keys(charter: Charter) -> tuple[ExtendedKey, ...]:
    """Return each participant's extended key: the member nodes' signing keys, then those of non-node key holders."""
    nodes = (member_key(member.signing_pubkey) for member in charter.members)
    return (*nodes, *outsider_keys(charter))


def member_key(signing_pubkey: bytes) -> ExtendedKey:
    """Turn a node's signing key into a master extended key, with a chain code derived from the key."""
    return ExtendedKey(signing_pubkey, tagged_hash("assent/signing-key/chain-code", signing_pubkey))


def aggregate_key(keys: tuple[ExtendedKey, ...]) -> WalletKey:
    """Return the MuSig2 aggregate of these keys, sorted as in BIP 390 and extended as in BIP 328."""
    by_key = {key.public_key: key for key in keys}
    ordered = key_sort([key.public_key for key in keys])
    aggregate = AggregateKey.of(ordered).to_bytes()
    return WalletKey(
        ExtendedKey(aggregate, BIP328_CHAIN_CODE), tuple(by_key[public_key] for public_key in ordered)
    )


def quorums(charter: Charter) -> tuple[frozenset[int], ...]:
    """Return every set of participants that can sign for a MuSig2 wallet, key-path set first, then most nodes first."""
    sets = [frozenset(chosen) for chosen in combinations(charter.cosigners, charter.t)]
    favourite = frozenset(charter.favourite)
    return tuple(sorted(sets, key=lambda chosen: (chosen != favourite, _count_outsiders(charter, chosen))))


def leaf_quorums(charter: Charter, plan: LeafPlan) -> tuple[frozenset[int], ...]:
    """Return every set of participants that can spend through a recovery leaf. Sets with more nodes come first."""
    sets = [frozenset(chosen) for chosen in combinations(plan.keys, plan.needed)]
    return tuple(sorted(sets, key=lambda chosen: _count_outsiders(charter, chosen)))


def quorum_leaf_name(charter: Charter, quorum: frozenset[int]) -> str:
    """Return the name of a quorum's leaf, such as `quorum-0-2`."""
    del charter
    return "quorum-" + "-".join(str(participant) for participant in sorted(quorum))


def public_wallet(charter: Charter, key: WalletKey, others: Mapping[bytes, WalletKey]) -> PublicWallet:
    """Build the public wallet that a charter defines.

    Args:
        key: the key-path key.
        others: the keys of the FROST wallets that leaves refer to, by wallet id.

    Raises:
        ValueError: a leaf refers to a wallet that is missing from `others` or has a different key there.
    """
    keys = participant_keys(charter)
    tree: tuple[Leaf, ...] = ()
    if charter.is_tree:
        tree = tuple(
            Leaf(quorum_leaf_name(charter, quorum), (aggregate_key(tuple(keys[i] for i in sorted(quorum))),))
            for quorum in quorums(charter)[1:]
        )
    recovery = tuple(_leaf(plan, keys, others) for plan in charter.leaves)
    return PublicWallet(Network(charter.network), key, tree, recovery)


def _leaf(plan: LeafPlan, keys: tuple[ExtendedKey, ...], others: Mapping[bytes, WalletKey]) -> Leaf:
    chosen = tuple(keys[i] for i in plan.keys)
    match plan.kind:
        case "frost":
            other = others.get(plan.wallet)
            if other is None or other.key.public_key != plan.thresh_pk:
                raise ValueError(
                    f"leaf {plan.name} refers to a wallet that is unknown or has a different key"
                )
            return Leaf(
                plan.name,
                (WalletKey(other.key, branches=OTHER_WALLETS_BRANCHES),),
                older=plan.older,
                after=plan.after,
            )
        case "musig":
            return Leaf(plan.name, (aggregate_key(chosen),), older=plan.older, after=plan.after)
        case _:
            single = tuple(WalletKey(key) for key in chosen)
            return Leaf(plan.name, single, plan.needed, plan.older, plan.after)


def _count_outsiders(charter: Charter, chosen: frozenset[int]) -> int:
    return sum(participant >= charter.n for participant in chosen)
