"""A cluster of real processes that write transcripts, for testing `assent audit`."""

from __future__ import annotations

import json
from pathlib import Path

from e2e.warm import WarmCluster, run

from assent.demo.local_cluster import CLIENT, COORDINATOR


class Overheard(WarmCluster):
    """A cluster whose processes write transcripts."""

    def words(self, name: str, *words: str, passphrase: bool = False) -> list[str]:
        """Return a party's command line, with the option that writes a transcript."""
        typed = super().words(name, *words, passphrase=passphrase)
        return [*typed, "--transcript", str(self.transcript(name))] if words[-1] == "run" else typed

    def transcript(self, name: str) -> Path:
        """Return the path of a party's transcript."""
        return self.root / f"{name}.transcript"

    def judged(self, *without: str) -> tuple[int, dict[str, object]]:
        """Run `assent audit` on all files except the excluded ones, and return its exit code and result."""
        parties = [name for name in (*self.nodes, COORDINATOR, *self.spares) if name not in without]
        files = [str(self.datadir(name) / "regtest") for name in parties]
        files += [str(self.transcript(name)) for name in parties if self.transcript(name).exists()]
        typed = [*self.program(CLIENT), "audit", "--json", *files]
        done = run(typed)
        return done.returncode, json.loads(done.stdout)
