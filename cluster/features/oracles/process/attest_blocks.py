"""Brings an oracle's database to the best chain of its backend, by computing the spend filter of each block."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from chain.blocks import merkle_levels
from chain.source import ChainFault, ChainTx, Source, Tip
from chain.spend_filters import spend_filter
from cluster.errors import ConfigError
from cluster.features.oracles.process.attest_store import AttestStore
from cluster.protocol.oracles.attestations import Attestation, hash256

_BLOCKS_AT_ONCE = 8
"""The number of blocks in one commit, and between two chances to stop."""

_BACK_BLOCKS = 6
"""How much shorter a fork with more work may plausibly be, as for a node's own backend."""

_PREVIOUS_HASH, _MERKLE_ROOT = slice(4, 36), slice(36, 68)

_LATER = "name an unpruned backend, or set a later first block (docs/guides/run-a-node.md)"


def choose_first(
    store: AttestStore, source: Source, fixed: int | None, since_s: int | None, now_s: int
) -> int:
    """Return the height of the oracle's first block.

    That is `fixed` if the owner has set it. Otherwise it is the stored one, or an earlier one if that is needed to
    cover the time `since_s` and the backend still has it. A new oracle covers at least `now_s`.
    """
    if fixed is not None:
        if fixed < source.first:
            raise ConfigError(
                f"the first block is {fixed}, but block headers begin at {source.first}; set that or a later one",
                code="oracle-first-block",
            )
        return fixed
    stored = store.heights()
    if stored and since_s is None:
        return stored.start
    needed = max(source.height_at(now_s if since_s is None else since_s), source.stored_from)
    return min(needed, stored.start) if stored else needed


def shared_height(store: AttestStore, source: Source, tip: Tip, file: Path) -> int:
    """Return the height of the newest stored block that is in the backend's chain, or -1 if there is none.

    Raise ChainFault if the backend's chain ends before the stored one, since its tip cannot be the network's.
    """
    stored = store.heights()
    shared = next(
        (
            height
            for height in reversed(range(stored.start, min(stored.stop, tip.height + 1)))
            if (block := store.block(height)) and block.block_hash == source.block_at(height)[::-1]
        ),
        -1,
    )
    if stored and tip.height < stored[-1] - (0 if shared == tip.height else _BACK_BLOCKS):
        raise ChainFault(
            f"{source.where} went back from block {stored[-1]} to {tip.height}; wait until it has caught up, "
            f"or if the chain is a new one, delete {file}"
        )
    return shared


def add_blocks(store: AttestStore, source: Source, heights: range) -> Iterator[int]:
    """Store the blocks at `heights`, which follow the stored ones. Yield the height reached after each commit."""
    previous = store.block(heights.start - 1)
    for at in range(0, len(heights), _BLOCKS_AT_ONCE):
        batch = heights[at : at + _BLOCKS_AT_ONCE]
        headers = {height: source.header_at(height) for height in batch}
        filter_hashes, blocks = _filter_hashes(store, source, headers), []
        for height, header in headers.items():
            if previous is not None and header[_PREVIOUS_HASH] != previous.block_hash:
                raise _changed(source, height)
            previous_header = bytes(32) if previous is None else previous.filter_header
            previous = Attestation(hash256(header), height, filter_hashes[height], previous_header, 0)
            blocks.append(previous)
        store.append(blocks)
        yield batch[-1]


def _filter_hashes(store: AttestStore, source: Source, headers: dict[int, bytes]) -> dict[int, bytes]:
    stored = {height: store.filter_hash(hash256(header)) for height, header in headers.items()}
    known = {height: filter_hash for height, filter_hash in stored.items() if filter_hash is not None}
    if not (missing := stored.keys() - known.keys()):
        return known
    blocks = source.whole_blocks(min(missing), max(missing))
    if blocks is None:
        raise ChainFault(f"{source.where} does not serve block {min(missing)} (is it pruned?); {_LATER}")
    return {height: _filter_hash(source, height, headers[height], txs) for height, txs in blocks} | known


def _filter_hash(source: Source, height: int, header: bytes, transactions: Sequence[ChainTx]) -> bytes:
    # Other threads and processes share the file of headers, so a reorg may have replaced the block at this height.
    if merkle_levels([tx.txid for tx in transactions])[-1][0] != header[_MERKLE_ROOT]:
        raise _changed(source, height)
    return hash256(spend_filter(hash256(header), (point for tx in transactions for point in tx.spends)))


def _changed(source: Source, height: int) -> ChainFault:
    return ChainFault(f"{source.where}: block {height} was replaced while it was read")
