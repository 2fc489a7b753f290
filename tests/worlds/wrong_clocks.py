"""A world in which tests can offset the wall clock of each node."""

from __future__ import annotations

from worlds.policed import PolicedWorld

from cluster.protocol.machine.step import Now


class WrongClocks(PolicedWorld):
    """A world where `wrong_ms` maps a node's name to how far its wall clock is ahead (default 0)."""

    def __init__(self, policy: str, t: int = 2, n: int = 3, **wrong_ms: int) -> None:
        self.wrong_ms = wrong_ms
        super().__init__(policy, t, n)

    def clock(self, name: str) -> Now:
        return Now(self.now.wall_ms + self.wrong_ms.get(name, 0), self.now.monotonic_ms)
