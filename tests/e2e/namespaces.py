"""Network namespaces that give each party its own network stack, with links that tests can cut.

    10.213.0.1 -- bridge -- one veth pair for each party, with the far end in the party's namespace

The bridge has a namespace too, because Chromium aborts other tests' requests when the host's addresses change.
Creating namespaces needs root; check `can_make` first. No traffic leaves the host.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache

BRIDGE_ADDRESS = "10.213.0.1"


def ip(*words: str, check: bool = True) -> bool:
    """Run `ip` and return True if it succeeds."""
    done = subprocess.run(["ip", *words], capture_output=True, check=False)
    if check and done.returncode:
        raise OSError(done.stderr.decode().strip())
    return done.returncode == 0


@cache
def can_make() -> bool:
    """Return True if this process can create namespaces and bridges."""
    if os.geteuid() != 0 or shutil.which("ip") is None:
        return False
    try:
        with cables(("probe",)):
            return True
    except OSError:
        return False


@dataclass
class Cables:
    """The parties' links to the bridge."""

    hub: str
    names: dict[str, str]

    def inside(self, party: str = "") -> list[str]:
        """Return the command prefix that runs a program in a party's namespace, or by default in the bridge's."""
        return ["ip", "netns", "exec", self.names[party] if party else self.hub]

    def cut(self, *parties: str) -> None:
        """Take these parties' links down."""
        for party in parties:
            ip("-n", self.hub, "link", "set", f"v{self.names[party]}", "down")

    def heal(self, *parties: str) -> None:
        """Bring the links up again."""
        for party in parties:
            ip("-n", self.hub, "link", "set", f"v{self.names[party]}", "up")


@contextmanager
def cables(parties: Sequence[str]) -> Iterator[Cables]:
    """Create a bridge with an address, and a link to each party."""
    mark = f"{os.getpid() % 100_000}"
    hub = f"as{mark}hub"
    made = Cables(hub, {party: f"as{mark}x{place}" for place, party in enumerate(parties)})
    try:
        ip("netns", "add", hub)
        ip("-n", hub, "link", "set", "lo", "up")
        ip("-n", hub, "link", "add", "br0", "type", "bridge")
        ip("-n", hub, "addr", "add", f"{BRIDGE_ADDRESS}/24", "dev", "br0")
        ip("-n", hub, "link", "set", "br0", "up")
        for place, name in enumerate(made.names.values()):
            ip("netns", "add", name)
            ip("-n", hub, "link", "add", f"v{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
            ip("-n", hub, "link", "set", f"v{name}", "master", "br0", "up")
            ip("-n", name, "addr", "add", f"10.213.0.{place + 10}/24", "dev", "eth0")
            ip("-n", name, "link", "set", "eth0", "up")
            ip("-n", name, "link", "set", "lo", "up")
        yield made
    finally:
        for name in (*made.names.values(), hub):
            ip("netns", "del", name, check=False)
