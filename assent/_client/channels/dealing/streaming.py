"""Deals a book into a file, with one process for each core. Only those hold secrets, which they get by a pipe."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import IO

from assent._client.channels.dealing import worker
from cluster.errors import StateError
from cluster.protocol.messages.codec import Identity
from lightning.dealing import BLOCK_BYTES, BLOCK_LOCKS, Dealing, deal, head_size, merkle_root

__all__ = ["cores", "deal_into"]

PARALLEL_BITS = 11
"""A smaller book takes less time than starting the processes."""

Report = Callable[[int, int], object]


def cores() -> int:
    """Return the number of cores that this process may use."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def deal_into(file: IO[bytes], network: str, key: bytes, bits: int, dealer: Identity, report: Report) -> None:
    """Write a new book. `report` gets the number of locks made, and their total. Raise StateError if a worker fails."""
    if bits < PARALLEL_BITS:
        file.write(deal(network, key, bits, dealer.public, dealer.sign, _entropy(), report))
        return
    count = min(cores(), 2 ** (bits + 1) // BLOCK_LOCKS)
    with ExitStack() as stack:
        pipes = [
            stack.enter_context(_started(network, key.hex(), bits, first, count)) for first in range(count)
        ]
        for _, output in pipes:  # no worker gets a secret while it could still be traced, or dump its memory
            _read(output, len(worker.READY))
        dealing = _share_entropy([pipe for pipe, _ in pipes], network, key, bits)
        file.seek(head_size(network, key, bits))
        root = merkle_root(_copy_blocks([pipe for _, pipe in pipes], dealing.blocks, file, report))
    file.seek(0)
    file.write(dealing.head(root, dealer.public, dealer.sign))


def _entropy() -> bytearray:
    """Return random bytes of which no copy exists that could not be wiped."""
    os.urandom(1)  # unlike the device, this waits until the kernel has enough entropy
    entropy = bytearray(worker.ENTROPY_BYTES)
    with open("/dev/urandom", "rb", buffering=0) as device:
        if device.readinto(entropy) != len(entropy):
            raise StateError(
                "the system gave too few random bytes; check /dev/urandom", code="dealing-failed"
            )
    return entropy


def _share_entropy(pipes: Sequence[IO[bytes]], network: str, key: bytes, bits: int) -> Dealing:
    """Give all workers the same new entropy, and return its dealing with the secrets wiped."""
    entropy = _entropy()
    try:
        for pipe in pipes:
            with suppress(BrokenPipeError):  # its first block will be missing
                os.write(pipe.fileno(), entropy)
        with closing(Dealing(network, key, bits, entropy)) as dealing:
            return dealing
    finally:
        entropy[:] = bytes(len(entropy))


def _copy_blocks(pipes: Sequence[IO[bytes]], blocks: int, file: IO[bytes], report: Report) -> Iterator[bytes]:
    """Write the blocks in order, and yield their roots. A worker that is ahead waits, because its pipe is full."""
    for number in range(blocks):
        data = _read(pipes[number % len(pipes)], BLOCK_BYTES + 32)
        file.write(data[:BLOCK_BYTES])
        report((number + 1) * BLOCK_LOCKS, blocks * BLOCK_LOCKS)
        yield data[BLOCK_BYTES:]


def _read(pipe: IO[bytes], size: int) -> bytes:
    if len(data := pipe.read(size)) != size:
        raise StateError(
            "no book was made: a dealing process was stopped, or a lock failed its own check; run this command "
            "again, and if that repeats, deal on other hardware",
            code="dealing-failed",
        )
    return data


@contextmanager
def _started(*arguments: str | int) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
    """Yield a worker's input and output. Then close both, and wait until it has wiped its secrets and ended."""
    command, pipe = [sys.executable, "-P", "-m", worker.__name__, *map(str, arguments)], subprocess.PIPE
    with subprocess.Popen(
        command, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, process_group=0
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            yield process.stdin, process.stdout
        finally:
            process.stdin.close()
            process.stdout.close()
            process.wait()
