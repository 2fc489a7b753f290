"""What all parts of the host share: the current turn, and what the coordinator and its process provide."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from cluster.features.channels.host.desk import Desk
from cluster.features.channels.host.held_metadata import HeldMetadata
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.ports import Books
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.past import RecordLog
from cluster.protocol.roster.roster import Roster
from lightning.gossip.graph import Graph
from lightning.node_key import NodeKey

SETTLE_MS = 15_000
"""How long after its start the host expects that members have yet to report."""


class Greetings(Protocol):
    """Which machines have greeted the coordinator."""

    def has_greeted(self, who: bytes) -> bool:
        """Return True if the machine has greeted, and runs this release."""


@dataclass(slots=True)
class Context:
    """`can_reach` says whether a node is online and reads messages about channels. `books` is None until attached."""

    roster: Roster
    identity: bytes
    can_reach: Callable[[bytes, int], bool]
    desk: Desk
    greetings: Greetings
    past: RecordLog
    node_id: bytes = bytes(33)
    listens: str = ""
    listen_failure: str = ""
    fixed_listen: str = ""
    """The address in config.yaml at which to listen, or ""."""
    books: Books | None = None
    key: NodeKey | None = None
    own_key: NodeKey | None = None
    """The node key that derives from this coordinator's seed. `key` may be an earlier host's."""
    graph: Graph = field(default_factory=Graph)
    held_metadata: HeldMetadata = field(default_factory=HeldMetadata)
    now_ms: int = 0
    """The time of the current turn on the monotonic clock."""
    _turn: Turn | None = None
    _started_ms: int = 0
    _alarms: set[int] = field(default_factory=set)

    def enter(self, turn: Turn) -> None:
        """Make `turn` the one to which records and messages go."""
        if self._turn is None:
            self._started_ms = turn.now.monotonic_ms
        self._turn, self.now_ms = turn, turn.now.monotonic_ms

    @property
    def turn(self) -> Turn:
        """The current turn. A job must not keep it across a `yield`."""
        assert self._turn is not None
        return self._turn

    @property
    def is_settled(self) -> bool:
        """True once members that are up have had the time to report."""
        return self.now_ms - self._started_ms >= SETTLE_MS

    def wake_by(self, at_ms: int) -> None:
        """Ask for a turn at this time, for a timer that is shorter than the host's polling. Ask again in each turn."""
        self._alarms.add(at_ms)

    def take_alarms(self) -> set[int]:
        """Return the times that this turn has asked for."""
        alarms, self._alarms = self._alarms, set()
        return alarms

    def wait(self, is_done: Callable[[], object], most_ms: int) -> Job[bool]:
        """Wait until `is_done()`, and return False if that takes longer than `most_ms`."""
        end_ms = self.now_ms + most_ms
        while not is_done():
            if self.now_ms >= end_ms:
                return False
            yield
        return True
