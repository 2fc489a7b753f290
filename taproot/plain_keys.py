"""Rewrites a wallet for software that cannot read `musig()` in a descriptor."""

from __future__ import annotations

from dataclasses import replace

from taproot.keys import WalletKey
from taproot.leaves import Leaf
from taproot.wallet import PublicWallet


def without_musig(wallet: PublicWallet) -> PublicWallet:
    """Return the wallet with each MuSig2 aggregate as an ordinary extended key (BIP 328), and the same addresses."""
    return replace(
        wallet,
        key=_plain_key(wallet.key),
        quorum_leaves=tuple(map(_plain_leaf, wallet.quorum_leaves)),
        recovery_leaves=tuple(map(_plain_leaf, wallet.recovery_leaves)),
    )


def _plain_key(key: WalletKey) -> WalletKey:
    return replace(key, participants=())


def _plain_leaf(leaf: Leaf) -> Leaf:
    return replace(leaf, keys=tuple(map(_plain_key, leaf.keys)))
