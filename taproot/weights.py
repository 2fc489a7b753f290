"""Predicts the size of a transaction before it is signed, using the fixed size of Schnorr signatures."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from taproot.leaves import Leaf
from taproot.lightning.swaps import lockup_of
from taproot.spend import SIGHASH_DEFAULT, SpendInput, TapLeaf, WalletPath
from taproot.wallet import PublicWallet

_ANY = WalletPath(0, 0)
"""An arbitrary path: a leaf has the same size at every address."""

_BARE_INPUT = 41
"""The bytes of an input without its witness: outpoint, empty script, sequence."""


def signed_vsizes(
    unsigned_tx: bytes, inputs: Sequence[SpendInput], wallet: PublicWallet, leaf: Leaf | None
) -> tuple[int, int]:
    """Return the minimum and maximum vsize (BIP 141) that the transaction can have once it is signed.

    They differ only for an ordinary spend from a t-of-n MuSig2 wallet, whose witness depends on who signs.
    """
    types = [coin.sighash_type for coin in inputs]
    if refunds := [lockup_of(coin.refund, wallet).refund for coin in inputs if coin.refund is not None]:
        size = _vsize(
            unsigned_tx,
            (sum(leaf_witnesses(refund, [kind])) for refund, kind in zip(refunds, types, strict=True)),
        )
        return size, size
    if leaf is not None:
        size = _vsize(unsigned_tx, leaf_witnesses(wallet.leaf_at(_ANY, leaf), types))
        return size, size
    return _vsize(unsigned_tx, key_witnesses(types)), _vsize(unsigned_tx, most_witnesses(wallet, types))


def most_input_weight(wallet: PublicWallet) -> int:
    """Return the maximum weight units (BIP 141) that one input adds to a transaction."""
    return 4 * _BARE_INPUT + sum(most_witnesses(wallet, [SIGHASH_DEFAULT]))


def most_witnesses(wallet: PublicWallet, sighash_types: Sequence[int]) -> Iterable[int]:
    """Return the largest witness size in bytes that each input can have, unless it is spent by a recovery leaf."""
    if not wallet.quorum_leaves:
        return key_witnesses(sighash_types)
    leaves = [wallet.leaf_at(_ANY, leaf) for leaf in wallet.quorum_leaves]
    costliest = max(leaves, key=lambda leaf: len(leaf.script) + len(leaf.control_block))
    return leaf_witnesses(costliest, sighash_types)


def least_vsize(unsigned_tx: bytes, count: int) -> int:
    """Return the vsize of a transaction with `count` inputs, all signed by the key path."""
    return _vsize(unsigned_tx, key_witnesses([SIGHASH_DEFAULT] * count))


def _vsize(unsigned_tx: bytes, witnesses: Iterable[int]) -> int:
    return (4 * len(unsigned_tx) + 2 + sum(witnesses) + 3) // 4  # two bytes for marker and flag


def key_witnesses(sighash_types: Iterable[int]) -> Iterable[int]:
    """Return each input's key-path witness size in bytes: item count, length and signature."""
    return (2 + 64 + (kind != SIGHASH_DEFAULT) for kind in sighash_types)


def leaf_witnesses(leaf: TapLeaf, sighash_types: Iterable[int]) -> Iterable[int]:
    """Return each input's witness size in bytes for `leaf`: signatures, empty items, script and control block."""
    proof = 1 + (len(leaf.keys) - leaf.needed) + _sized(leaf.script) + _sized(leaf.control_block)
    return (proof + leaf.needed * (1 + 64 + (kind != SIGHASH_DEFAULT)) for kind in sighash_types)


def _sized(data: bytes) -> int:
    return len(data) + (1 if len(data) < 0xFD else 3)
