"""Shrinks a PSBT by replacing full previous transactions with witness UTXOs.

A Taproot signature commits to the amount and script of every input (BIP 341), so a previous transaction proves
nothing more. For a coin received in a large batch payment it takes about 60 kB.

A node therefore cannot detect a wrong amount, but the resulting signature is useless.
"""

from __future__ import annotations

from typing import Any

import wallycore

from taproot.framing import MAX_PSBT_BYTES, Map, read_frame, sized, write_frame

MAX_WITH_PREVIOUS_BYTES = 64 * MAX_PSBT_BYTES
"""The maximum PSBT size before previous transactions are removed: 250 inputs of 130 kB each."""

_NON_WITNESS_UTXO = b"\x00"
_WITNESS_UTXO = b"\x01"


def without_previous(psbt: bytes) -> bytes:
    """Return the PSBT (version 0 or 2) with each previous transaction replaced by its witness UTXO.

    A previous transaction that does not match its outpoint or witness UTXO is kept, so that `read_spend`
    refuses the PSBT.

    Raises:
        PsbtRefused: `read_frame` refuses the PSBT.
    """
    frame = read_frame(psbt, most=MAX_WITH_PREVIOUS_BYTES)
    inputs = [
        _strip_previous(fields, outpoint)
        for fields, outpoint in zip(frame.inputs, frame.outpoints, strict=True)
    ]
    return write_frame((frame.global_map, *inputs, *frame.outputs))


def _strip_previous(fields: Map, outpoint: bytes) -> Map:
    """Replace a PSBT input's full previous transaction by the output it spends. Keep it if the fields disagree."""
    utxo = _output(fields[_NON_WITNESS_UTXO], outpoint) if _NON_WITNESS_UTXO in fields else None
    if utxo is None or fields.get(_WITNESS_UTXO, utxo) != utxo:
        return fields
    return {_WITNESS_UTXO: utxo, **{key: value for key, value in fields.items() if key != _NON_WITNESS_UTXO}}


def _output(transaction: bytes, outpoint: bytes) -> bytes | None:
    """Return the serialised output at `outpoint` (36 bytes), or None if `transaction` is invalid or lacks it."""
    try:
        parsed: Any = wallycore.tx_from_bytes(transaction, wallycore.WALLY_TX_FLAG_USE_WITNESS)
    except ValueError:
        return None
    index = int.from_bytes(outpoint[32:], "little")
    if bytes(wallycore.tx_get_txid(parsed)) != outpoint[:32] or index >= wallycore.tx_get_num_outputs(parsed):
        return None
    amount_sats: int = wallycore.tx_get_output_satoshi(parsed, index)
    return amount_sats.to_bytes(8, "little") + sized(bytes(wallycore.tx_get_output_script(parsed, index)))
