"""Bitcoin Core's default limits on connected unconfirmed transactions, for the simulated backends.

Each function takes a mempool that already has the new transaction, and returns Core's reason to reject it, or "".
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection

from chain.source import ChainTx

MAX_VSIZE = 101_000


def cluster_limits(mempool: Collection[ChainTx], new: ChainTx) -> str:
    """From version 31: a cluster has at most 64 transactions and 101,000 vB."""
    parents, children = _links(mempool)
    cluster = _reached(new, parents, children)
    return "too-large-cluster" if _exceeds(cluster, 64) else ""


def chain_limits(mempool: Collection[ChainTx], new: ChainTx) -> str:
    """Before version 31: a transaction with its ancestors, or with its descendants, has at most 25 and 101,000 vB."""
    parents, children = _links(mempool)
    ancestors = _reached(new, parents)
    families = [ancestors, *(_reached(ancestor, children) for ancestor in ancestors)]
    return "too-long-mempool-chain" if any(_exceeds(family, 25) for family in families) else ""


def _links(mempool):
    by_txid = {tx.txid: tx for tx in mempool}
    parents, children = defaultdict(list), defaultdict(list)
    for tx in mempool:
        for txid in {point.txid for point in tx.spends} & by_txid.keys():
            parents[tx.txid].append(by_txid[txid])
            children[txid].append(tx)
    return parents, children


def _reached(start, *directions):
    reached, queue = {}, [start]
    while queue:
        tx = queue.pop()
        if tx.txid not in reached:
            reached[tx.txid] = tx
            queue += (other for links in directions for other in links[tx.txid])
    return list(reached.values())


def _exceeds(family, most):
    return len(family) > most or sum(tx.vsize for tx in family) > MAX_VSIZE
