"""Computes each input's BIP 341 sighash with two libraries, which must agree.

btclib hashes the `Spend` that policy evaluated, and wally parses and hashes the PSBT's bytes. A bug in either
parser or hasher therefore causes a refusal, not a signature over something else.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import wallycore

from curve import Point, Tweak, TweakContext
from taproot.leaves import LEAF_VERSION, Leaf, leaf_hash
from taproot.lightning.swaps import lockup_of
from taproot.refusals import PsbtRefused, faults_refused
from taproot.spend import SigningTask, Spend, SpendInput, TapLeaf, WalletPath
from taproot.tree import root_of
from taproot.wallet import PublicWallet, output_script, tap_tweak

_LEAF_EXTENSION = b"\x00" + b"\xff" * 4
"""BIP 342: key version 0, and no OP_CODESEPARATOR."""


def signing_tasks(
    psbt: bytes, spend: Spend, wallet: PublicWallet, leaf: Leaf | None = None
) -> tuple[SigningTask, ...]:
    """Return, for each input in order, the sighash to sign and the tweaks that derive its signing key.

    Args:
        psbt: the bytes that `spend` was parsed from.
        leaf: the registered leaf to spend by, or None for the key path.

    Raises:
        PsbtRefused: "sighash-disagreement", "sighash-failed" or "output-key".
    """
    leaves = [_leaf_of(index, coin, wallet, leaf) for index, coin in enumerate(spend.inputs)]
    sighashes = agreed_sighashes(psbt, spend, leaves)
    return tuple(
        _task(index, coin, sighash, wallet, leaf, tap_leaf)
        for index, (coin, sighash, tap_leaf) in enumerate(zip(spend.inputs, sighashes, leaves, strict=True))
    )


def _path_of(index: int, coin: SpendInput) -> WalletPath:
    if coin.path is None:
        raise PsbtRefused("foreign-input", f"input {index}", "this wallet does not derive the input's script")
    return coin.path


def _leaf_of(index: int, coin: SpendInput, wallet: PublicWallet, leaf: Leaf | None) -> TapLeaf | None:
    """Return the script leaf that an input is spent through, or None. Raise PsbtRefused if the coin lacks that leaf."""
    if coin.refund is not None:
        tap_leaf = lockup_of(coin.refund, wallet).refund
    elif leaf is not None:
        tap_leaf = wallet.leaf_at(_path_of(index, coin), leaf)
    else:
        return None
    control = tap_leaf.control_block
    root = root_of(leaf_hash(tap_leaf.script), control[33:])
    output = TweakContext.start(Point.from_xonly(control[1:33])).apply(
        tap_tweak(Point.from_xonly(control[1:33]), root)
    )
    parity = 0 if output.Q.has_even_y() else 1
    if output_script(output.xonly()) != coin.script_pubkey or control[0] != LEAF_VERSION | parity:
        raise PsbtRefused("output-key", f"input {index}", "the control block leads to another output key")
    return tap_leaf


def _task(
    index: int,
    coin: SpendInput,
    sighash: bytes,
    wallet: PublicWallet,
    leaf: Leaf | None,
    tap_leaf: TapLeaf | None,
) -> SigningTask:
    path = _path_of(index, coin)
    if coin.refund is not None:
        return SigningTask(
            index, sighash, coin.sighash_type, lockup_of(coin.refund, wallet).tweaks, path, tap_leaf
        )
    if leaf is None or tap_leaf is None:
        if output_script(wallet.tweaked(path).xonly()) != coin.script_pubkey:
            raise PsbtRefused("output-key", f"input {index}", "the tweaks lead to another output key")
        return SigningTask(index, sighash, coin.sighash_type, wallet.tweaks(path), path)
    tweaks: tuple[Tweak, ...] = ()
    if not leaf.is_multi:
        tweaks = leaf.keys[0].child(path)[1]
        if TweakContext.start(leaf.keys[0].key.point).apply_all(tweaks).xonly() != tap_leaf.keys[0]:
            raise PsbtRefused("output-key", f"input {index}", "the tweaks do not lead to the leaf's key")
    return SigningTask(index, sighash, coin.sighash_type, tweaks, path, tap_leaf)


def agreed_sighashes(
    psbt: bytes, spend: Spend, leaves: Sequence[TapLeaf | None] | None = None
) -> tuple[bytes, ...]:
    """Return each input's sighash (32 bytes), computed by both btclib and wally.

    Args:
        leaves: the leaf that each input is spent by, or None for the key path (the default).

    Raises:
        PsbtRefused: the libraries disagree, or one of them fails.
    """
    input_leaves = leaves or [None] * len(spend.inputs)
    with faults_refused("sighash-failed", "psbt", "btclib cannot compute the sighashes"):
        first = btclib_sighashes(
            spend.unsigned_tx,
            [(coin.amount_sats, coin.script_pubkey) for coin in spend.inputs],
            {index: coin.sighash_type for index, coin in enumerate(spend.inputs)},
            {index: leaf.hash for index, leaf in enumerate(input_leaves) if leaf is not None},
        )
    with faults_refused("sighash-failed", "psbt", "wally cannot compute the sighashes"):
        scripts = {index: leaf.script for index, leaf in enumerate(input_leaves) if leaf is not None}
        second = wally_sighashes(psbt, range(len(spend.inputs)), scripts)
    for index, (by_btclib, by_wally) in enumerate(zip(first, second, strict=True)):
        if by_btclib != by_wally or len(by_btclib) != 32:
            raise PsbtRefused(
                "sighash-disagreement", f"input {index}", "btclib and wally compute different sighashes"
            )
    return first


def btclib_sighashes(
    unsigned_tx: bytes,
    prevouts: Sequence[tuple[int, bytes]],
    sighash_types: Mapping[int, int],
    leaf_hashes: Mapping[int, bytes] | None = None,
) -> tuple[bytes, ...]:
    """Return the BIP 341 sighashes (32 bytes) of the selected inputs, computed by btclib.

    Args:
        prevouts: the amount and script of every spent output.
        sighash_types: the sighash type by index of each input to hash. Results are in the same order.
        leaf_hashes: the leaf hash (BIP 342) by index of each input spent by a script path.
    """
    from btclib.script import sig_hash
    from btclib.script.sig_hash import PrecomputedTxData
    from btclib.tx import Tx, TxOut

    # `read_spend` has already validated the transaction and the spent outputs.
    tx = Tx.parse(unsigned_tx, check_validity=False)
    spent = [TxOut(amount_sats, script, check_validity=False) for amount_sats, script in prevouts]
    # Hashed once for all inputs: the library's per-input helper would do it again for each, which is quadratic.
    precomputed = PrecomputedTxData(tx, spent)
    by_leaf = leaf_hashes or {}
    return tuple(
        bytes(
            sig_hash.taproot(
                tx,
                index,
                spent,
                sighash_type,
                int(index in by_leaf),
                b"",
                by_leaf[index] + _LEAF_EXTENSION if index in by_leaf else b"",
                precomputed,
            )
        )
        for index, sighash_type in sighash_types.items()
    )


def wally_sighashes(
    psbt: bytes, indices: Sequence[int], scripts: Mapping[int, bytes] | None = None
) -> tuple[bytes, ...]:
    """Return the BIP 341 sighashes (32 bytes) of the inputs at `indices`, parsed and computed by wally alone.

    Args:
        scripts: the tapscript by index of each input spent by a script path.
    """
    by_leaf = scripts or {}
    # wally ignores trailing bytes, but `read_frame` has already rejected them.
    parsed: Any = wallycore.psbt_from_bytes(psbt, wallycore.WALLY_PSBT_PARSE_FLAG_STRICT)
    wallycore.psbt_signing_cache_enable(parsed, 0)
    tx: Any = wallycore.psbt_extract(parsed, wallycore.WALLY_PSBT_EXTRACT_NON_FINAL)
    if not by_leaf:
        return tuple(
            bytes(wallycore.psbt_get_input_signature_hash(parsed, index, tx, None, 0)) for index in indices
        )
    coins = [
        wallycore.psbt_get_input_best_utxo(parsed, i) for i in range(wallycore.psbt_get_num_inputs(parsed))
    ]
    spent = wallycore.map_from_dict({i: wallycore.tx_output_get_script(coin) for i, coin in enumerate(coins)})
    values = [wallycore.tx_output_get_satoshi(coin) for coin in coins]
    return tuple(
        bytes(
            wallycore.tx_get_btc_taproot_signature_hash(
                tx,
                index,
                spent,
                values,
                by_leaf.get(index),
                0,
                wallycore.WALLY_NO_CODESEPARATOR,
                None,
                wallycore.psbt_get_input_sighash(parsed, index),
                0,
            )
        )
        for index in indices
    )
