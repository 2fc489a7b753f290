"""A world in which the wall clocks of some nodes are wrong, by as much as a test says at the moment."""

from __future__ import annotations

from worlds.policed import PolicedWorld

from cluster.machine.step import Now


class WrongClocks(PolicedWorld):
    """`wrong_ms` is how far each node's wall clock is ahead; those that are not named are right."""

    def __init__(self, policy: str, t: int = 2, n: int = 3, **wrong_ms: int) -> None:
        self.wrong_ms = wrong_ms
        super().__init__(policy, t, n)

    def clock(self, name: str) -> Now:
        """What a machine's clocks show."""
        return Now(self.now.wall_ms + self.wrong_ms.get(name, 0), self.now.monotonic_ms)
