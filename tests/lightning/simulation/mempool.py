"""A mempool with Bitcoin Core's rules on fees. Rates are in sat per 1,000 weight."""

from collections import Counter

from chain.source import NotTaken

RELAY_FEERATE = 250
MAX_FEERATE = 2_500_000
"""10,000 sat/vB, above which `sendrawtransaction` and `submitpackage` refuse by default."""


def _spends(*txs):
    return {spend.outpoint for tx in txs for spend in tx.inputs}


class Mempool(dict):
    """The unconfirmed transactions of `chain` by txid, parents first. `counts` says what its rules have done.

    `pinned` has the txids that count as if they had descendants too large to replace.
    """

    def __init__(self, chain):
        super().__init__()
        self._chain, self.min_feerate, self.counts = chain, RELAY_FEERATE, Counter()
        self.pinned = set()

    def accept(self, tx):
        """Take one transaction, or raise NotTaken."""
        if tx.txid() not in self:
            self._accept((tx,))

    def accept_package(self, parent, child):
        """Take a parent by itself if it pays enough, and else together with its child. Raise NotTaken for either."""
        try:
            self.accept(parent)
        except NotTaken:
            self._accept((parent, child))
            self.counts["mempool: packages"] += 1
        else:
            self.accept(child)

    def restore(self, txs):
        """Hold those of these transactions that can still confirm, and no others, whatever they pay."""
        txs = list(txs)
        self.clear()
        for tx in txs:
            if self._has_inputs(tx) and _spends(tx).isdisjoint(_spends(*self.values())):
                self[tx.txid()] = tx

    def set_minimum(self, feerate):
        """Evict what pays less, alone and with its descendants. Return True if anything was evicted."""
        self.min_feerate, before = max(RELAY_FEERATE, feerate), len(self)
        for tx in reversed(list(self.values())):
            family = self._with_descendants([tx])
            if max(self._feerate([tx]), self._feerate(family)) < self.min_feerate:
                self._remove(family, "evictions")
        return len(self) < before

    def _accept(self, txs):
        chain = self._chain
        for index, tx in enumerate(txs):
            self._demand(self._has_inputs(tx, txs[:index]), "missing inputs")
            chain.note_offer(tx)
            assert chain.is_valid(tx), f"the invalid transaction {tx.to_bytes().hex()} was broadcast"
            self._demand(self._feerate([tx]) <= MAX_FEERATE, "above the maximum rate")
            self._demand(self._feerate([tx]) >= RELAY_FEERATE, "below the relay fee")
        self._demand(self._feerate(txs) >= self.min_feerate, "below the minimum fee")
        if rivals := [old for old in self.values() if _spends(old) & _spends(*txs)]:
            replaced = self._with_descendants(rivals)
            self._demand(self.pinned.isdisjoint(old.txid() for old in rivals), "pinned rivals")
            extra_sats = self._fee_sats(txs) - self._fee_sats(replaced)
            is_better = all(self._feerate(txs) > self._feerate([old]) for old in rivals)
            self._demand(is_better and extra_sats >= _vsize(txs), "too little for a replacement")
            self._remove(replaced, "replacements")
        self.update((tx.txid(), tx) for tx in txs)

    def _demand(self, holds, reason):
        if not holds:
            self.counts[f"mempool: {reason}"] += 1
            raise NotTaken(reason)

    def _has_inputs(self, tx, parents=()):
        unconfirmed = {*self, *(parent.txid() for parent in parents)}
        return all(outpoint in self._chain.unspent or outpoint[0] in unconfirmed for outpoint in _spends(tx))

    def _with_descendants(self, txs):
        family = {tx.txid(): tx for tx in txs}
        for txid, tx in self.items():
            if any(spend.txid in family for spend in tx.inputs):
                family[txid] = tx
        return list(family.values())

    def _remove(self, txs, why):
        self.counts[f"mempool: {why}"] += len(txs)
        for tx in txs:
            del self[tx.txid()]

    def _fee_sats(self, txs):
        return sum(map(self._chain.fee_sats, txs))

    def _feerate(self, txs):
        return 250 * self._fee_sats(txs) / _vsize(txs)


def _vsize(txs):
    return sum(-(-tx.weight() // 4) for tx in txs)
