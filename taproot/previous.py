"""The transactions that made the coins of a PSBT: what they say of the coins is kept, and they are left out.

A Taproot signer commits to the amount and the script of every coin (BIP 341), so a previous transaction proves
nothing more. Coins that came in large payments carry some 60 kB each.
"""

from __future__ import annotations

from typing import Any

import wallycore

from taproot.framing import MAX_PSBT_BYTES, Map, read_frame, sized, write_frame

MAX_WITH_PREVIOUS_BYTES = 64 * MAX_PSBT_BYTES
"""What a PSBT may have before they are left out: 250 coins with 130 kB each."""

_NON_WITNESS_UTXO = b"\x00"
_WITNESS_UTXO = b"\x01"


def without_previous(psbt: bytes) -> bytes:
    """The same PSBT (version 0 or 2) with the witness UTXO of each coin, and without the transaction that made it.

    A transaction that did not make the coin, or that contradicts the witness UTXO beside it, stays: the reader of the
    PSBT refuses it.

    Raises:
        PsbtRefused: as `read_frame`.
    """
    frame = read_frame(psbt, most=MAX_WITH_PREVIOUS_BYTES)
    inputs = [_lean(fields, outpoint) for fields, outpoint in zip(frame.inputs, frame.outpoints, strict=True)]
    return write_frame((frame.global_map, *inputs, *frame.outputs))


def _lean(fields: Map, outpoint: bytes) -> Map:
    """An input's map, with its witness UTXO in place of the previous transaction that proves it."""
    made = _output(fields[_NON_WITNESS_UTXO], outpoint) if _NON_WITNESS_UTXO in fields else None
    if made is None or fields.get(_WITNESS_UTXO, made) != made:
        return fields
    return {_WITNESS_UTXO: made, **{key: value for key, value in fields.items() if key != _NON_WITNESS_UTXO}}


def _output(transaction: bytes, outpoint: bytes) -> bytes | None:
    """The output that an outpoint (36 bytes) names, as its transaction has it; None if that is none, or another."""
    try:
        read: Any = wallycore.tx_from_bytes(transaction, wallycore.WALLY_TX_FLAG_USE_WITNESS)
    except ValueError:
        return None
    index = int.from_bytes(outpoint[32:], "little")
    if bytes(wallycore.tx_get_txid(read)) != outpoint[:32] or index >= wallycore.tx_get_num_outputs(read):
        return None
    amount_sats: int = wallycore.tx_get_output_satoshi(read, index)
    return amount_sats.to_bytes(8, "little") + sized(bytes(wallycore.tx_get_output_script(read, index)))
