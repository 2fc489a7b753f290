"""Computes the txid of a signed transaction, without building its inputs and outputs in Python."""

from __future__ import annotations

import wallycore

__all__ = ["txid_of"]


def txid_of(raw: bytes) -> bytes:
    """Return the txid in internal byte order. Raise ValueError if the transaction is malformed."""
    return bytes(wallycore.tx_get_txid(wallycore.tx_from_bytes(raw, wallycore.WALLY_TX_FLAG_USE_WITNESS)))
