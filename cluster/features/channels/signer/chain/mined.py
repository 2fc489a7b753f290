"""Applies the transactions of a block to the traces of channels."""

from __future__ import annotations

from collections.abc import Iterable

from chain.blocks import without_witness
from chain.source import ChainTx
from lightning.bolt3.tx import Output, Tx
from lightning.sightings import Mined, Trace, advance, watched_txids


def take_block(traces: list[Trace], height: int, transactions: Iterable[ChainTx]) -> None:
    """Advance `traces` in place by the transactions of the block at `height`, which are in block order."""
    wanted = {txid for trace in traces for txid in watched_txids(trace)}
    for tx in transactions:
        if tx.txid in wanted or any(spend.txid in wanted for spend in tx.spends):
            spends = [(spend.txid, spend.vout) for spend in tx.spends]
            outputs = [Output(sats, script) for script, sats in tx.pays]
            mined = Mined(tx.txid, spends, outputs, tx.minted, tx.raw and without_witness(tx), _witnesses(tx))
            traces[:] = [advance(trace, height, mined) for trace in traces]
            wanted = {txid for trace in traces for txid in watched_txids(trace)}


def _witnesses(tx: ChainTx) -> list[tuple[bytes, ...]]:
    try:
        return [spend.witness for spend in Tx.parse(tx.raw, most=len(tx.raw)).inputs]
    except ValueError:  # the block is pruned
        return []
