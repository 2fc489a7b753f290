"""Makes and checks the proof of what one block does to a wallet. Hashes are in internal byte order.

A proof has a Merkle branch for each of the wallet's transactions, and no coin may match the attested filter unless
one of them spends it. No filter shows a deposit that is left out, so the balance is a lower bound.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from chain.blocks import without_witness
from chain.branches import branches, proven_transaction
from chain.source import ChainTx
from chain.spend_filters import matching
from cluster.protocol.messages.blocks import BlockProof, ProvenTx
from cluster.protocol.oracles.attestations import hash256
from taproot import OutPoint

_MERKLE_ROOT = slice(36, 68)


@dataclass(frozen=True, slots=True)
class AttestedBlock:
    """A block's hash, and the hash of its filter that enough oracles attest."""

    block_hash: bytes
    filter_hash: bytes


def check_proof(
    proof: BlockProof, block: AttestedBlock, coins: Collection[OutPoint], scripts: Container[bytes]
) -> list[ChainTx] | None:
    """Return the proof's transactions, or None if the whole block is needed to explain a match of its filter.

    The block spends none of `coins`, and none of these transactions' outputs to `scripts`, unless one of these
    transactions does.

    Raises:
        ValueError: The proof is malformed, or is not of this block.
    """
    if hash256(proof.header) != block.block_hash:
        raise ValueError("the proof is of another block")
    if hash256(proof.spend_filter) != block.filter_hash:
        raise ValueError("the filter is not the one that the oracles attest")
    if any(earlier.index >= later.index for earlier, later in pairwise(proof.transactions)):
        raise ValueError("the transactions are repeated or out of order")
    root = proof.header[_MERKLE_ROOT]
    proven = [proven_transaction(tx.raw, tx.index, tx.branch, root) for tx in proof.transactions]
    unspent = {*coins, *(point for tx in proven for point in paid_to(scripts, tx))}
    unspent.difference_update(point for tx in proven for point in tx.spends)
    return None if matching(block.block_hash, proof.spend_filter, unspent) else proven


def make_proof(
    header: bytes,
    spend_filter: bytes,
    transactions: Sequence[ChainTx],
    tags: set[bytes],
    scripts: Container[bytes],
) -> BlockProof | None:
    """Return a block's proof for a wallet, or None if one of its transactions cannot be proven by a branch.

    `tags` has the `coin_tag` of each of the wallet's coins, and gains those of its new coins.
    """
    indexes = []
    for index, tx in enumerate(transactions):
        new_coins = list(paid_to(scripts, tx))
        if new_coins or not tags.isdisjoint(map(coin_tag, tx.spends)):
            indexes.append(index)
            tags.update(map(coin_tag, new_coins))
    paths = branches([tx.txid for tx in transactions], indexes) if indexes else []
    included = tuple(
        ProvenTx(without_witness(transactions[index]), index, branch)
        for index, branch in zip(indexes, paths, strict=True)
    )
    try:
        for item in included:
            proven_transaction(item.raw, item.index, item.branch, header[_MERKLE_ROOT])
    except ValueError:
        return None
    return BlockProof(header, spend_filter, included)


def paid_to(scripts: Container[bytes], tx: ChainTx) -> Iterable[OutPoint]:
    """Return the outpoints of a transaction's outputs to any of `scripts`."""
    return (OutPoint(tx.txid, vout) for vout, (script, _) in enumerate(tx.pays) if script in scripts)


def coin_tag(point: OutPoint) -> bytes:
    """Return the 8 bytes by which a query names a coin. A collision only adds a transaction to a proof."""
    return point.txid[:6] + (point.vout & 0xFFFF).to_bytes(2, "little")
