"""Reads the nonces and signatures that external (non-node) signers put into a request's PSBT.

A MuSig2 co-signer must add its public nonces before the client sends the request. A signer with its own key in
a script may sign at any time. External signers send no verdicts. A node never shows them the same nonces twice.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.protocol.wallets.outputs import participant_keys
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet
from taproot import Leaf, SigningTask, Spend, WalletKey, read_script_signatures, read_ways

NONCES_USED = "cosigner-nonces-used"
"""The code for a request that reuses an external signer's nonces from another request that this node signed."""


@dataclass(frozen=True, slots=True)
class Offers:
    """The nonces and signatures that external (non-node) signers have already put into a request's PSBT.

    `signers` maps a quorum to its external signers and their nonces, once all have provided them. `signatures`
    maps a signer with its own key in a script to its 64-byte signature for each input.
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
    """Read external (non-node) signers' nonces and signatures from a PSBT.

    `tasks` says what each input signs, and is used only if that is the same for every quorum. Raises
    PsbtRefused for incomplete or malformed fields.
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
