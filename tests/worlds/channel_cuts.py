"""A cluster whose host's messages to and from its Lightning peers can be read, and cut off."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from e2e import crash_launcher
from worlds.channel_cluster import AnchoredCluster

from assent.demo.local_cluster import COORDINATOR

LAUNCHER = Path(crash_launcher.__file__).with_name("channel_cut_launcher.py")


class CutCluster(AnchoredCluster):
    """A cluster whose host runs under `channel_cut_launcher.py`."""

    def program(self, name: str) -> list[str]:
        if name != COORDINATOR:
            return super().program(name)
        return [sys.executable, str(LAUNCHER), str(self.root / "cut.plan"), str(self.root / "cut.trace")]

    def count(self, what: str, kind: str = "") -> int:
        """Return how often the host has done `send` or `receive`, or had a `cut`, with such a message or any."""
        lines = (self.root / "cut.trace").read_text().splitlines(keepends=True)
        events = (json.loads(line) for line in lines if line.endswith("\n"))
        return sum(event["what"] == what and kind in ("", event["kind"]) for event in events)

    @contextmanager
    def cutting(self, what: str, kind: str, count: int = 1, *, lasting: bool = False) -> Iterator[None]:
        """Lose the connection with this message. If `lasting`, there is no other until the block ends."""
        plan = self.root / "cut.plan"
        how = "lasting" if lasting else "once"
        plan.with_suffix(".new").write_text(f"{time.monotonic_ns()} {what} {kind} {count} {how}")
        plan.with_suffix(".new").replace(plan)
        try:
            yield
        finally:
            plan.unlink(missing_ok=True)
