"""Real connections with a busy reader or a slow link.

A proxy on loopback delays the bytes and limits them to 50 kB/s, without losing packets. In one run on a very busy
machine, connecting and greeting took 2.1, 4.8 and 10.1 s with round trips of 0.4, 0.9 and 2 s. With the last, a
message of 1 MB took 21.1 s.
"""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from worlds.ports import free_port
from worlds.slow_link import SlowLink

from bench.table import Table

PATIENCE_S = 35
BUSY_S = 5
BUSY_READERS = ("node", "coordinator") * 4

SLOW_LINKS = (
    ("connect and greet, round trip 0.4 s", 0.4, 0),
    ("connect and greet, round trip 0.9 s", 0.9, 0),
    ("connect and greet, round trip 2 s", 2.0, 0),
    ("a message of 100 kB", 0.0, 100_000),
    ("a message of 480 kB", 0.0, 480_000),
    ("a message of 1 MB, round trip 2 s", 2.0, 1_000_000),
)


class End:
    """A process of `bench/signers/link_end.py`."""

    def __init__(self, stack: ExitStack, role: str, port: int) -> None:
        command = [sys.executable, "-m", "bench.signers.link_end", role, f"tcp://127.0.0.1:{port}"]
        self.process = stack.enter_context(
            subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        )
        if not self.process.stdout.readline():
            raise RuntimeError(f"the {role} did not start")

    def do(self, line: str) -> int:
        """Return the answer to a line, or 0 if the process has ended."""
        with suppress(BrokenPipeError):
            self.process.stdin.write(f"{line}\n".encode())
        return int(self.process.stdout.readline() or 0)

    def finish(self) -> int:
        """Let the process end, and return its exit status."""
        self.process.stdin.close()
        return self.process.wait()


def delivers(sender: End, reader: End, size: int = 200) -> bool:
    return bool(sender.do(f"send 1 {size} {PATIENCE_S}") and reader.do(f"receive 1 {PATIENCE_S}"))


def aborts(role: str) -> bool:
    """Return True if a reader aborts that is busy while 100 messages wait and their sender ends."""
    port = free_port()
    with ExitStack() as stack:
        coordinator, node = (End(stack, name, port) for name in ("coordinator", "node"))
        reader, sender = (node, coordinator) if role == "node" else (coordinator, node)
        if not delivers(node, coordinator) or sender.do(f"send 100 200 {PATIENCE_S}") < 100:
            raise RuntimeError("the messages could not be sent")
        sender.finish()
        time.sleep(BUSY_S)
        reader.do("receive 100 1")
        return reader.finish() == -signal.SIGABRT


def seconds(round_trip_s: float, size: int) -> float | None:
    """Return the time for a message of this size, or for connecting if it is 0. Return None if that failed."""
    port = free_port()
    with ExitStack() as stack:
        link = stack.enter_context(SlowLink(port, round_trip_s, 50_000))
        coordinator, node = End(stack, "coordinator", port), End(stack, "node", link.port)
        began_s = time.monotonic()
        is_done = delivers(node, coordinator)
        if is_done and size:
            began_s = time.monotonic()
            is_done = delivers(coordinator, node, size)
        return time.monotonic() - began_s if is_done else None


def busy_readers(pool: ThreadPoolExecutor) -> Table:
    aborted = sum(pool.map(aborts, BUSY_READERS))
    return Table(
        "links_busy",
        f"100 messages wait, their sender ends, and the reader is busy for {BUSY_S} s",
        ("runs", "aborted"),
        ((len(BUSY_READERS), aborted),),
        has_failed=aborted > 0,
    )


def slow_links(pool: ThreadPoolExecutor) -> Table:
    runs = {name: pool.submit(seconds, *link) for name, *link in SLOW_LINKS}
    rows = [(name, run.result()) for name, run in runs.items()]
    return Table(
        "links_slow",
        "A link of 50 kB/s",
        ("step", "seconds"),
        tuple(rows),
        (f"A dash means that nothing arrived within {PATIENCE_S} s.",),
        has_failed=any(taken_s is None for _, taken_s in rows),
    )


def tables() -> Iterator[Table]:
    with ThreadPoolExecutor(4) as pool:  # the runs mostly wait
        yield busy_readers(pool)
        yield slow_links(pool)
