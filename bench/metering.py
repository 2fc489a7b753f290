"""Measures and profiles running processes, on Linux."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

Pids = Mapping[str, Sequence[int]]
"""Process ids by role."""


@dataclass(frozen=True)
class Cost:
    """The seconds that some work took, and each role's CPU milliseconds and wake-ups."""

    seconds: float
    cpu_ms: dict[str, float]
    wakeups: dict[str, float]


def cost_of(pids: Pids, work: Callable[[], object]) -> Cost:
    """Do the work, and return what all threads of the processes used meanwhile."""

    def read() -> list[dict[str, float]]:
        return [{role: sum(map(meter, pids[role])) for role in pids} for meter in (_cpu_ms, _wakeups)]

    before, began_s = read(), time.monotonic()
    work()
    seconds, pairs = time.monotonic() - began_s, zip(before, read(), strict=True)
    return Cost(seconds, *({role: new[role] - old[role] for role in pids} for old, new in pairs))


def _cpu_ms(pid: int) -> float:
    # This is the id that clock_getcpuclockid(3) returns. /proc counts in steps of 10 ms.
    return 1000 * time.clock_gettime(~pid << 3 | 2)


def _wakeups(pid: int) -> int:
    total = 0
    for status in Path(f"/proc/{pid}/task").glob("*/status"):
        with suppress(OSError):  # the thread has ended
            total += int(re.findall(r"\nvoluntary_ctxt_switches:\s+(\d+)", status.read_text())[0])
    return total


@contextmanager
def profiled(pids: Pids, name: str) -> Iterator[None]:
    """With `ASSENT_BENCH_PROFILE=DIR`, write the folded stacks of each role's first process to DIR/NAME-ROLE.txt."""
    with ExitStack() as stack:
        if folder := os.environ.get("ASSENT_BENCH_PROFILE"):
            if shutil.which("py-spy") is None or os.geteuid() != 0:
                raise SystemExit("ASSENT_BENCH_PROFILE needs root, and py-spy on the PATH")
            Path(folder).mkdir(parents=True, exist_ok=True)
            for role, (pid, *_) in pids.items():
                options = [
                    "--nonblocking",
                    "--format=raw",
                    f"--pid={pid}",
                    f"--output={folder}/{name}-{role}.txt",
                ]
                spy = stack.enter_context(
                    subprocess.Popen(["py-spy", "record", *options], stdout=subprocess.DEVNULL)
                )
                stack.callback(spy.send_signal, signal.SIGINT)
        yield
