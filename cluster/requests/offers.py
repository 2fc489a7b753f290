"""The nonces and signatures that external signers have put into a request's PSBT.

An external MuSig2 co-signer commits first, so its public nonces are in the PSBT that the client signed. An
external signer with a single key in a leaf may sign at any time. External signers send no verdicts, and are
never shown the same nonces of a node twice.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.wallets.outputs import participant_keys
from cluster.wallets.routes import Route
from cluster.wallets.scheme import Signer
from cluster.wallets.wallet import Wallet
from taproot import (
    Leaf,
    SigningTask,
    Spend,
    WalletKey,
    read_script_signatures,
    read_ways,
)

NONCES_USED = "cosigner-nonces-used"
"""The code for a request that reuses an external signer's nonces from another request that this node signed."""


@dataclass(frozen=True, slots=True)
class Offers:
    """The contributions of external signers to a request.

    Attributes:
        signers: for each quorum whose external signers have all committed, those signers and their nonces.
        signatures: for each external signer of a single-key leaf, one signature (64 bytes) per task.
    """

    signers: Mapping[frozenset[int], tuple[Signer, ...]] = field(default_factory=dict)
    signatures: Mapping[int, tuple[bytes, ...]] = field(default_factory=dict)

    @property
    def pubnonces(self) -> frozenset[bytes]:
        """Every public nonce that an external signer has committed to."""
        signers = (signer for outside in self.signers.values() for signer in outside)
        return frozenset(pubnonce for signer in signers for pubnonce in signer.pubnonces)

    def quorums(self, route: Route) -> tuple[frozenset[int], ...] | None:
        """Return the quorums that can sign now, preferred first. None means that any threshold of nodes can sign."""
        if route.quorums is None:
            return None
        if route.group.uses_nonces:
            return tuple(q for q in route.quorums if q <= route.nodes or q in self.signers)
        fewest = min(len(quorum - route.nodes) for quorum in route.quorums)
        return tuple(
            quorum
            for quorum in route.quorums
            if quorum & route.nodes
            and (len(quorum - route.nodes) == fewest or quorum - route.nodes <= self.signatures.keys())
        )

    def of(self, quorum: frozenset[int], route: Route) -> tuple[Signer, ...]:
        """Return the external signers of a quorum."""
        if route.group.uses_nonces:
            return self.signers.get(quorum, ())
        return tuple(Signer(participant, ()) for participant in sorted(quorum - route.nodes))


def read_offers(
    psbt: bytes, spend: Spend, wallet: Wallet, route: Route, tasks: tuple[SigningTask, ...]
) -> Offers:
    """Read the external signers' contributions from a PSBT. Raises PsbtRefused for incomplete or malformed
    fields.

    Args:
        tasks: the signing tasks, if they do not depend on who signs.
    """
    outsiders = route.outsiders
    if not outsiders:
        return Offers()
    keys = {participant: key.public_key for participant, key in enumerate(participant_keys(wallet.charter))}
    if not route.group.uses_nonces:
        return Offers(signatures=_signatures(psbt, spend, wallet, route, tasks))
    committed = {}
    quorums = [quorum for quorum in route.quorums or () if quorum - route.nodes]
    leaves = [route.leaf_for(quorum) for quorum in quorums]
    ways = [(_key(wallet, leaf), leaf) for leaf in leaves]
    for quorum, contributions in zip(quorums, read_ways(psbt, wallet.public, spend, ways), strict=True):
        outside = sorted(quorum - route.nodes)
        by_key = {part.public_key: part for part in contributions}
        given = [by_key[keys[p]].pubnonces if keys[p] in by_key else () for p in outside]
        if all(given) and all(map(route.group.nonces_valid, given)):
            committed[quorum] = tuple(Signer(p, nonces) for p, nonces in zip(outside, given, strict=True))
    return Offers(committed)


def _key(wallet: Wallet, leaf: Leaf | None) -> WalletKey:
    return wallet.public.key if leaf is None else leaf.keys[0]


def _signatures(
    psbt: bytes, spend: Spend, wallet: Wallet, route: Route, tasks: tuple[SigningTask, ...]
) -> dict[int, tuple[bytes, ...]]:
    keys = participant_keys(wallet.charter)
    by_input = read_script_signatures(psbt, spend, tasks)
    signatures = {}
    for participant in sorted(route.outsiders):
        children = [WalletKey(keys[participant]).child(task.path)[0].xonly() for task in tasks]
        given = [signed.get(child) for signed, child in zip(by_input, children, strict=True)]
        if None not in given:
            signatures[participant] = tuple(signature for signature in given if signature is not None)
    return signatures
