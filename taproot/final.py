"""Assembles signatures into a transaction, and verifies the result instead of trusting the finaliser.

The transaction is parsed back from its bytes and compared with the requested spend. Each signature is verified
(BIP 340) against the key in the script that it spends.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import wallycore

from curve import schnorr_verify
from taproot.framing import Cursor, compact_size, sized
from taproot.reading import double_sha256
from taproot.refusals import PsbtRefused, faults_refused
from taproot.spend import SIGHASH_DEFAULT, FinalTransaction, SigningTask, Spend

if TYPE_CHECKING:
    from btclib_wallet.psbt import Psbt

_WITH_WITNESSES = b"\x00\x01"
"""Marker and flag (BIP 144)."""

Signatures = Sequence[Sequence[bytes]]
"""The signatures (64 bytes) of each input: one for the key path, or one per leaf key, empty if it does not sign."""


def finish(
    psbt: bytes, spend: Spend, tasks: tuple[SigningTask, ...], signatures: Signatures
) -> FinalTransaction:
    """Add `signatures` to an already parsed PSBT, and return the verified transaction and the finalised PSBT.

    `spend` and `tasks` must be the results of `read_spend` and `signing_tasks` for exactly this `psbt`.

    Raises:
        PsbtRefused: "wrong-signature" or "wrong-final".
        ValueError: `signatures` does not have one entry per input.
    """
    from btclib_wallet.psbt import Psbt

    witnesses = _witnesses(spend, tasks, signatures)
    with faults_refused("wrong-final", "psbt", "the PSBT cannot be finalised"):
        # `read_spend` has validated these exact bytes, and the result is verified below.
        final_psbt, tx = _finalise_and_extract(Psbt.parse(psbt, check_validity=False), witnesses)
        _verify(tx, spend, tasks)
    return FinalTransaction(tx=tx, txid=spend.txid, psbt=final_psbt)


def finish_transaction(spend: Spend, tasks: tuple[SigningTask, ...], signatures: Signatures) -> bytes:
    """Return the verified signed transaction, without the cost of building a finalised PSBT.

    Raises:
        PsbtRefused: "wrong-signature" or "wrong-final".
        ValueError: `signatures` does not have one entry per input.
    """
    witnesses = _witnesses(spend, tasks, signatures)
    with faults_refused("wrong-final", "transaction", "the transaction cannot be finalised"):
        witness_data = b"".join(
            compact_size(len(witness)) + b"".join(map(sized, witness)) for witness in witnesses
        )
        version, rest, lock_time = spend.unsigned_tx[:4], spend.unsigned_tx[4:-4], spend.unsigned_tx[-4:]
        tx = version + _WITH_WITNESSES + rest + witness_data + lock_time
        _verify(tx, spend, tasks)
    return tx


def verified_witness(
    task: SigningTask, script_pubkey: bytes, signatures: Sequence[bytes]
) -> tuple[bytes, ...]:
    """Return the witness of one input that spends `script_pubkey`. Raise PsbtRefused unless it is valid."""
    witness = _witness(task, signatures)
    _verify_input(witness, script_pubkey, task)
    return witness


def _witnesses(
    spend: Spend, tasks: tuple[SigningTask, ...], signatures: Signatures
) -> tuple[tuple[bytes, ...], ...]:
    if not len(signatures) == len(tasks) == len(spend.inputs):
        raise ValueError(f"{len(spend.inputs)} signatures are needed, not {len(signatures)}")
    return tuple(
        _witness(task, input_signatures) for task, input_signatures in zip(tasks, signatures, strict=True)
    )


def _witness(task: SigningTask, signatures: Sequence[bytes]) -> tuple[bytes, ...]:
    """Return one input's witness: its signatures, then for a leaf the script and control block (BIP 341)."""
    keys, needed = (1, 1) if task.leaf is None else (len(task.leaf.keys), task.leaf.needed)
    if len(signatures) != keys or sum(1 for one in signatures if one) != needed:
        text = f"the input needs {needed} signatures, with one entry for each of its {keys} keys"
        raise PsbtRefused("wrong-final", f"input {task.index}", text)
    items = tuple(_witness_item(task.sighash_type, signature) for signature in signatures)
    if task.leaf is None:
        return items
    # The last item is on top of the stack, where the first key of the script looks for its signature.
    return (*reversed(items), task.leaf.script, task.leaf.control_block)


def _witness_item(sighash_type: int, signature: bytes) -> bytes:
    """Return a signature as a witness item. The sighash byte is omitted for SIGHASH_DEFAULT and empty signatures."""
    return (
        signature if sighash_type == SIGHASH_DEFAULT or not signature else signature + bytes([sighash_type])
    )


def _finalise_and_extract(psbt: Psbt, witnesses: tuple[tuple[bytes, ...], ...]) -> tuple[bytes, bytes]:
    """Return the finalised PSBT and the extracted transaction (BIP 174 Finalizer and Extractor)."""
    from btclib.script import Witness
    from btclib_wallet.psbt import extract_tx

    for psbt_in, witness in zip(psbt.inputs, witnesses, strict=True):
        psbt_in.final_script_witness = Witness(list(witness))
        # A Finalizer keeps only the UTXO, the final witness and unknown fields.
        psbt_in.taproot_hd_key_paths = {}
        psbt_in.taproot_internal_key = b""
        psbt_in.hd_key_paths = {}
        psbt_in.sig_hash_type = None
        psbt_in.taproot_leaf_scripts, psbt_in.taproot_merkle_root, psbt_in.taproot_script_spend_signatures = (
            {},
            b"",
            {},
        )
        psbt_in.musig2_participant_pub_keys, psbt_in.musig2_pub_nonces, psbt_in.musig2_partial_sigs = (
            {},
            {},
            {},
        )
    if psbt.tx_modifiable is not None:
        psbt.tx_modifiable = 0
    # Skip btclib's script and fee checks: `_verify` checks the signatures, and policy has checked the fee.
    tx = extract_tx(psbt, check_validity=False, verify_scripts=False, max_fee_rate=None)
    return bytes(psbt.serialize()), bytes(tx.serialize(include_witness=True, check_validity=False))


def _verify(tx: bytes, spend: Spend, tasks: tuple[SigningTask, ...]) -> None:
    """Raise PsbtRefused unless the signed transaction `tx` is the validated `spend` with valid signatures.

    `tx` is parsed twice, by our code and by libwally, so that one parser's bug cannot hide a difference.
    """
    stripped, stacks = _split_witnesses(tx, spend)
    second = wallycore.tx_from_bytes(tx, wallycore.WALLY_TX_FLAG_USE_WITNESS)
    same = stripped == spend.unsigned_tx and double_sha256(stripped) == spend.txid
    if not same or bytes(wallycore.tx_get_txid(second)) != spend.txid:
        raise PsbtRefused(
            "wrong-final", "transaction", "the final transaction is not the one that was signed"
        )
    vsize = (3 * len(stripped) + len(tx) + 3) // 4  # BIP 141
    same = bytes(wallycore.tx_to_bytes(second, wallycore.WALLY_TX_FLAG_USE_WITNESS)) == tx
    if not same or not spend.signed_vsize <= vsize <= spend.most_vsize:
        raise PsbtRefused(
            "wrong-final",
            "transaction",
            "the final transaction changes when parsed and serialised again, or has an unexpected size",
        )
    for stack, coin, task in zip(stacks, spend.inputs, tasks, strict=True):
        _verify_input(stack, coin.script_pubkey, task)


def _split_witnesses(tx: bytes, spend: Spend) -> tuple[bytes, list[tuple[bytes, ...]]]:
    """Split `tx` into its non-witness bytes and witness stacks (BIP 144). Raise ValueError if its layout is wrong."""
    cursor = Cursor(tx, "transaction")
    try:
        version, marker, rest = cursor.take(4), cursor.take(2), cursor.take(len(spend.unsigned_tx) - 8)
        stacks = [tuple(cursor.sized() for _ in range(cursor.compact_size())) for _ in spend.inputs]
    except PsbtRefused as refused:
        raise ValueError(str(refused)) from None
    if marker != _WITH_WITNESSES or cursor.left != 4:
        raise ValueError("the final transaction's layout differs from the transaction that was signed")
    return version + rest + cursor.take(4), stacks


def _verify_input(stack: tuple[bytes, ...], script_pubkey: bytes, task: SigningTask) -> None:
    where = f"input {task.index}"
    keys: tuple[bytes, ...] = (script_pubkey[2:],)
    items = stack
    if task.leaf is not None:
        if stack[-2:] != (task.leaf.script, task.leaf.control_block):
            raise PsbtRefused(
                "wrong-final", where, "the witness does not end with the leaf script and control block"
            )
        keys, items = task.leaf.keys, tuple(reversed(stack[:-2]))
    if len(items) != len(keys):
        raise PsbtRefused("wrong-final", where, "the witness does not have one item for each key")
    signed = 0
    for key, item in zip(keys, items, strict=True):
        if item == b"" and task.leaf is not None:
            continue
        if item != _witness_item(task.sighash_type, item[:64]):
            raise PsbtRefused("wrong-final", where, "a witness item is not a valid signature encoding")
        if not schnorr_verify(key, task.sighash, item[:64]):
            raise PsbtRefused("wrong-signature", where, "the input's signature does not verify")
        signed += 1
    if signed != (1 if task.leaf is None else task.leaf.needed):
        raise PsbtRefused("wrong-final", where, "the witness has the wrong number of signatures")
