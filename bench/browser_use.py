"""The CPU time and memory of Chromium's processes, from Linux's /proc."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path


def below(pid: int) -> Iterator[int]:
    """Yield the ids of all descendants of process `pid`."""
    for task in Path(f"/proc/{pid}/task").glob("*"):
        with suppress(OSError):
            for child in map(int, (task / "children").read_text().split()):
                yield child
                yield from below(child)


def memory_mib(pid: int) -> float:
    """Return a process's resident or swapped memory that no file backs, in MiB.

    Unlike the proportional set size (PSS), it does not fall while another Chromium maps the same program.
    """
    fields = Path(f"/proc/{pid}/status").read_text().split()
    return sum(int(fields[fields.index(name) + 1]) for name in ("RssAnon:", "RssShmem:", "VmSwap:")) / 1024


def cpu_s(pid: int) -> float:
    """Return a process's user and system CPU seconds, including threads that have exited."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def cpu_below(browser: int, kind: bytes = b"") -> dict[int, float]:
    """Return the CPU seconds of each descendant of process `browser` whose command line contains `kind`."""
    used = {}
    for pid in below(browser):
        with suppress(OSError):
            if kind in Path(f"/proc/{pid}/cmdline").read_bytes():
                used[pid] = cpu_s(pid)
    return used


def page_process(browser: int) -> int:
    """Return the pid of the renderer that runs the page: the busiest one, since Chromium also keeps idle ones."""
    used = cpu_below(browser, b"--type=renderer")
    return max(used, key=used.__getitem__)


@contextmanager
def sampled(browser: int) -> Iterator[list[float]]:
    """Sample the page's memory (MiB) ten times a second during the `with` block."""
    seen: list[float] = []
    ended = threading.Event()

    def sample() -> None:
        while not ended.wait(0.1):
            with suppress(OSError, ValueError):  # no page yet
                seen.append(memory_mib(page_process(browser)))

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield seen
    finally:
        ended.set()
        thread.join()
