"""A process that deals every Nth block of a book: `python -m ...worker NETWORK KEY BITS FIRST N`.

It writes `READY`, reads the book's entropy, and writes each block followed by its Merkle root. It ends when nobody
reads that any more, so it cannot outlive its command.
"""

from __future__ import annotations

import os
import sys
from contextlib import closing, suppress

from cluster.process.hardening import conceal_process, lock_memory
from lightning.dealing import BLOCK_LOCKS, Dealing, lock_levels

READY = b"R"
ENTROPY_BYTES = 32

_MEMORY_BYTES = 256 * 1024**2


def _deal(network: str, key: bytes, bits: int, first: int, step: int) -> None:
    conceal_process()
    lock_memory(_MEMORY_BYTES)
    os.write(1, READY)
    entropy = bytearray(ENTROPY_BYTES)
    if os.readv(0, [entropy]) != ENTROPY_BYTES:
        return
    with closing(Dealing(network, key, bits, entropy)) as dealing, open(1, "wb", closefd=False) as pipe:
        for number in range(first, dealing.blocks, step):
            locks = dealing.block(number)
            pipe.write(locks + lock_levels(key, dealing.book_id, bits, number * BLOCK_LOCKS, locks)[-1])
            pipe.flush()


if __name__ == "__main__":
    with suppress(BrokenPipeError):
        _deal(sys.argv[1], bytes.fromhex(sys.argv[2]), *map(int, sys.argv[3:]))
