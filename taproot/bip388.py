"""Exports a wallet as a BIP 388 wallet policy, the form of descriptor that hardware wallets register."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass

from taproot.keys import ExtendedKey, WalletKey
from taproot.leaves import Leaf
from taproot.tree import folded
from taproot.wallet import PublicWallet

MAX_NAME = 64


@dataclass(frozen=True, slots=True)
class WalletPolicy:
    """A BIP 388 wallet policy: a descriptor `template` in which `@0`, `@1`, ... stand for the entries of `keys`."""

    name: str
    template: str
    keys: tuple[str, ...]


def wallet_policy(wallet: PublicWallet, name: str) -> WalletPolicy:
    """Return the wallet's BIP 388 policy. An aggregate is written `musig(@0,@1)`, and `/**` means `/<0;1>/*`.

    Args:
        name: the name that the device displays, truncated to 64 characters.

    Raises:
        ValueError: a key appears twice with the same branches, which BIP 388 forbids.
    """
    keys: list[ExtendedKey] = []
    if any(count > 1 for count in Counter(map(_identity, wallet.keys)).values()):
        raise ValueError("a key appears in two leaves, which BIP 388 cannot express; use the descriptor")

    def placeholder(key: ExtendedKey) -> str:
        if key not in keys:
            keys.append(key)
        return f"@{keys.index(key)}"

    def expression(key: WalletKey) -> str:
        step = "/**" if key.branches == (0, 1) else f"/<{key.branches[0]};{key.branches[1]}>/*"
        if key.participants:
            return f"musig({','.join(map(placeholder, key.participants))}){step}"
        return placeholder(key.key) + step

    def script(leaf: Leaf) -> str:
        return leaf.written([expression(key) for key in leaf.keys])

    main = expression(wallet.key)
    groups = [[script(leaf) for leaf in leaves] for leaves in (wallet.quorum_leaves, wallet.recovery_leaves)]
    tree = (
        "," + folded(groups[0], groups[1], lambda left, right: f"{{{left},{right}}}") if wallet.leaves else ""
    )
    shown = tuple(key.expression(wallet.network) for key in keys)
    return WalletPolicy(name[:MAX_NAME], f"tr({main}{tree})", shown)


def _identity(key: WalletKey) -> tuple[frozenset[bytes], tuple[int, int]]:
    """Return (public keys, branches) for a descriptor key. BIP 388 forbids two keys for which this is equal."""
    members = key.participants or (key.key,)
    return frozenset(member.public_key for member in members), key.branches
