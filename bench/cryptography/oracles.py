"""The size of the proof of a full mainnet block, and the CPU time in which a node checks it for 100 coins.

Block 866,342 has 1,581,623 bytes, and spends none of the coins. With two oracles, the node sends 2,713 bytes,
receives 22,957 and uses 6.1 ms of CPU. That leaves out sockets, deriving addresses and writing the file of coins, and
the earlier headers are made up.
"""

from __future__ import annotations

import lzma
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

from worlds.mainnet_proof import BLOCK_FILE, COINS, MainnetProof
from worlds.outside import CHAIN_DATA

from bench.measure import interleaved
from bench.table import Table
from chain.blocks import transactions

MAX_BYTES, MAX_MS = 25_000, 20.0


def tables() -> Iterator[Table]:
    """Yield the table, which fails if a bar is missed. It has no figures if the block is missing."""
    title = f"The proof of a full mainnet block for {COINS} coins and 2 oracles (CPU medians)"
    if not (CHAIN_DATA / BLOCK_FILE).is_file():
        yield Table("oracles", title, ("what",), ((f"skipped: needs {BLOCK_FILE} (tests/INPUTS.md)",),))
        return
    block = lzma.decompress((CHAIN_DATA / BLOCK_FILE).read_bytes())
    with tempfile.TemporaryDirectory() as folder, closing(MainnetProof(block, Path(folder))) as proof:

        def read_whole() -> Callable[[], object]:
            return lambda: [
                tx
                for tx in transactions(block, proof.tip.hash)
                if not proof.coins.keys().isdisjoint(tx.spends)
            ]

        took_us = interleaved({"proof": proof.new_node, "whole": read_whole}, turns=61)
    size, query_bytes = proof.sizes()
    proof_ms, whole_ms = took_us["proof"] / 1000, took_us["whole"] / 1000
    yield Table(
        name="oracles",
        title=title,
        columns=("what", "by proof", "by the whole block", "ratio", "bar"),
        rows=(
            ("bytes received", size, len(block), f"{size / len(block):.3f}", MAX_BYTES),
            ("bytes of the node's queries", query_bytes, None, None, None),
            ("milliseconds", proof_ms, whole_ms, f"{proof_ms / whole_ms:.3f}", MAX_MS),
        ),
        has_failed=size >= MAX_BYTES or proof_ms >= MAX_MS,
    )
