"""Finds a lockup's outputs and their spends through the client's own chain backend."""

from __future__ import annotations

from assent._client.channels.loop_out.rules import DEPTH, Locked
from chain.source import ChainFault, Source, Tip
from cluster.protocol.records.client.loop_outs import LoopOffer
from lightning.bolt3.tx import Outpoint
from taproot.lightning.reverse_swaps import reverse_lockup

__all__ = ["LockupWatch"]


class LockupWatch:
    """Keeps what it has scanned in memory. A restart or a reorg scans again from the offer's block."""

    def __init__(self, offer: LoopOffer) -> None:
        self._offer, self.lockup = offer, reverse_lockup(offer.terms, offer.payment_hash)
        self._outputs: dict[Outpoint, Locked] = {}
        self._height, self._mark = 0, ("", b"")

    def outputs(self, source: Source, tip: Tip) -> list[Locked]:
        """Return the confirmed outputs, the best to claim first. Raise ChainFault if the backend fails."""
        mark, script = (source.scanner, source.hash_at(tip.height)), self.lockup.script
        is_same_chain = self._mark == (source.scanner, source.hash_at(self._height))
        outputs = dict(self._outputs) if is_same_chain else {}
        # The last blocks are read again, because an Electrum server may list a transaction late.
        first = max(source.first, (self._height if is_same_chain else self._offer.height) - DEPTH)
        for height, transactions in source.blocks([script], first, tip.height) if first <= tip.height else ():
            for tx in transactions:
                for coin in outputs.keys() & {(point.txid, point.vout) for point in tx.spends}:
                    outputs[coin] = outputs[coin]._replace(spender=tx, spent_height=height)
                for vout, (paid, sats) in enumerate(tx.pays):
                    if paid == script:
                        outputs.setdefault((tx.txid, vout), Locked((tx.txid, vout), sats, tx, height))
        if source.block_at(tip.height) != tip.hash:
            raise ChainFault("the chain was reorganised during the scan")
        self._outputs, self._height, self._mark = outputs, tip.height, mark
        return sorted(outputs.values(), key=self._rank)

    def _rank(self, locked: Locked) -> tuple[int, bool, bool, int]:
        return (
            -min(locked.sats, self._offer.lockup_sats),
            bool(locked.spender),
            locked.tx.minted,
            locked.height,
        )
