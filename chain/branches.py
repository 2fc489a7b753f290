"""Merkle branches, which prove that a transaction is in a block. All hashes are in internal byte order."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256

from chain.blocks import merkle_levels, stripped_transaction
from chain.source import ChainTx

MAX_BRANCH_HASHES = 15
"""A block has at most 16,666 transactions, since each takes 60 of its million bytes or more."""


def branches(txids: Sequence[bytes], indexes: Iterable[int]) -> list[tuple[bytes, ...]]:
    """Return the branch, from the leaf upwards, of the transaction at each of `indexes` in the block of `txids`."""
    levels, found = merkle_levels(txids)[:-1], []
    for index in indexes:
        if not 0 <= index < len(txids):
            raise ValueError(f"a block of {len(txids)} transactions has none at index {index}")
        # The last node of a level of odd length is paired with itself.
        found.append(tuple(level[min(index >> up ^ 1, len(level) - 1)] for up, level in enumerate(levels)))
    return found


def proven_transaction(raw: bytes, index: int, branch: Sequence[bytes], merkle_root: bytes) -> ChainTx:
    """Parse `raw`, a transaction without witnesses, if `branch` proves it to be at `index` under `merkle_root`.

    A transaction of 64 bytes cannot be told from an inner node of the tree (CVE-2017-12842). Neither it nor anything
    below it can be proven by a branch; that takes the whole block.

    Raises:
        ValueError: The transaction is malformed or not proven.
    """
    if len(branch) > MAX_BRANCH_HASHES or any(len(sibling) != 32 for sibling in branch):
        raise ValueError(f"a merkle branch must have at most {MAX_BRANCH_HASHES} hashes of 32 bytes")
    if not 0 <= index < 1 << len(branch):
        raise ValueError(f"a merkle branch of {len(branch)} hashes has no index {index}")
    if len(raw) == 64:
        raise ValueError("a merkle branch cannot prove a transaction of 64 bytes")
    tx = stripped_transaction(raw)
    if tx.minted != (index == 0):
        raise ValueError("the coinbase, and no other transaction, must be at index 0")
    node = tx.txid
    for up, sibling in enumerate(branch):
        is_right = index >> up & 1
        if is_right and sibling == node:  # CVE-2012-2459
            raise ValueError(f"index {index} is beyond the last transaction of the block")
        pair = sibling + node if is_right else node + sibling
        if _is_transaction(pair):
            raise ValueError("the merkle branch leads through a transaction of 64 bytes")
        node = sha256(sha256(pair).digest()).digest()
    if node != merkle_root:
        raise ValueError("the merkle branch does not lead to the merkle root of the block")
    return tx


def _is_transaction(pair: bytes) -> bool:
    """Return True if two hashes also read as a transaction. By chance, fewer than one pair in 10^12 does."""
    try:
        stripped_transaction(pair)
    except ValueError:
        return False
    return True
