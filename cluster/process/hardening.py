"""Hardens the process so that secrets cannot leak from memory: no core dumps, tracing or swap. Also limits
memory.

Each measure depends on the operating system. An unavailable measure causes only a warning, so a node still runs
on a laptop that does not allow memory locking.
"""

from __future__ import annotations

import ctypes
import os
import resource
from contextlib import suppress
from pathlib import Path

__all__ = ["MEMORY_BYTES", "bound_memory", "conceal_process", "lock_memory", "raise_descriptors"]

MEMORY_BYTES = 2 * 1024**3
"""The address space limit of a running node or coordinator, applied after the passphrase is checked."""

WANTED_DESCRIPTORS = 8_192
"""The limit on open file descriptors to request, if the hard limit allows it."""

_PR_SET_DUMPABLE = 4
_MCL_CURRENT, _MCL_FUTURE, _MCL_ONFAULT = 1, 2, 4
_CAP_IPC_LOCK = 14
_M_TRIM_THRESHOLD = -1
_M_MMAP_THRESHOLD = -3
_LARGE_BLOCK_BYTES = 128 * 1024
_SPARE_HEAP_BYTES = 2 * 1024**2


def conceal_process() -> None:
    """Disable core dumps, and tracing by other processes of this user. Call this before any secret is read.

    RLIMIT_CORE is not enough, because a piped core pattern (systemd-coredump) ignores it. A non-dumpable
    process never dumps core, and only root can trace it.
    """
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    prctl = getattr(_libc(), "prctl", None)  # Linux only
    if prctl is not None:
        prctl(_PR_SET_DUMPABLE, 0, 0, 0, 0)


def lock_memory(most_bytes: int) -> str:
    """Keep all memory of this process out of swap. Return "" on success, or the reason for failure.

    If the system allows locking less than `most_bytes`, nothing is locked, since a later allocation would fail.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    if not _may_lock(hard, most_bytes):
        return (
            f"the memory lock limit is {hard // 1024} KiB, but {most_bytes // 1024} KiB are needed; "
            "raise LimitMEMLOCK (ulimit -l), or use only encrypted swap"
        )
    if soft != hard:
        resource.setrlimit(resource.RLIMIT_MEMLOCK, (hard, hard))
    mlockall = getattr(_libc(), "mlockall", None)
    # With ONFAULT, untouched pages (a thread's stack, a mapped file) use no memory.
    if mlockall is None or mlockall(_MCL_CURRENT | _MCL_FUTURE | _MCL_ONFAULT) != 0:
        reason = os.strerror(ctypes.get_errno()).lower() if mlockall is not None else "not supported"
        return f"the system refused to lock memory ({reason}); use only encrypted swap"
    return ""


def bound_memory(most_bytes: int) -> str:
    """Limit the address space, so that a flood of messages kills this process rather than the whole machine.

    Also make the allocator return large blocks to the system. Return "" on success, or the reason for failure.
    """
    _unmap_large_blocks_when_freed()
    _, hard = resource.getrlimit(resource.RLIMIT_AS)
    bound = most_bytes if hard == resource.RLIM_INFINITY else min(most_bytes, hard)
    try:
        resource.setrlimit(resource.RLIMIT_AS, (bound, hard))
    except (ValueError, OSError):  # macOS refuses a limit below what is mapped, which is hundreds of GiB
        return f"the system refused to limit the address space to {bound // 1024**2} MiB"
    return ""


def raise_descriptors() -> None:
    """Raise the limit on open descriptors, so that unauthenticated connections cannot crowd out real peers."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = WANTED_DESCRIPTORS if hard == resource.RLIM_INFINITY else min(WANTED_DESCRIPTORS, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with suppress(ValueError, OSError):  # macOS has a cap that the hard limit does not show
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def _unmap_large_blocks_when_freed() -> None:
    """Fix glibc's thresholds, so that the memory of a backlog of large messages is returned once it is read.

    By default, glibc puts large blocks on the heap after it has freed the first. One small block above them then
    keeps them all resident. `malloc_trim` is no cure, because it cannot release locked pages inside the heap.
    """
    mallopt = getattr(_libc(), "mallopt", None)  # macOS lacks it
    if mallopt is not None:
        mallopt(_M_MMAP_THRESHOLD, _LARGE_BLOCK_BYTES)
        mallopt(_M_TRIM_THRESHOLD, _SPARE_HEAP_BYTES)  # or the heap would shrink and grow for every request


def _may_lock(hard: int, most_bytes: int) -> bool:
    return hard == resource.RLIM_INFINITY or hard >= most_bytes or _has_capability(_CAP_IPC_LOCK)


def _has_capability(number: int) -> bool:
    try:
        status = Path("/proc/self/status").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return False
    effective = next((line.split()[1] for line in status.splitlines() if line.startswith("CapEff:")), "0")
    return bool(int(effective, 16) >> number & 1)


def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)
