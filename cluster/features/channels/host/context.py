"""What all parts of the host share: the current turn, and what the coordinator and its process provide."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from cluster.features.channels.host.held_metadata import HeldMetadata
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.ports import Books
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.past import RecordLog
from cluster.protocol.roster.roster import Roster
from lightning.gossip.graph import Graph
from lightning.node_key import NodeKey

if TYPE_CHECKING:
    from cluster.protocol.machine.step import Now
    from cluster.protocol.messages.codec import Message
    from cluster.protocol.messages.types import SignedMessage
    from cluster.protocol.wallets.wallet import Wallet

SETTLE_MS = 15_000
"""How long after its start the host expects that members have yet to report."""


# What the host needs from its coordinator for payments: their records, and the jobs of those that wait for people.


class PaymentRecords(Protocol):
    """The stored payloads about payments, by wallet and request id."""

    def store(
        self, turn: Turn, wallet_id: bytes, ids: Sequence[bytes], payload: bytes, has_ended: bool
    ) -> None:
        """Store a payload about these payments. One that ends them replaces all before."""

    def open(self, wallet_id: bytes) -> Iterable[bytes]:
        """Return the payloads of all payments that have not ended, each payment's oldest first."""

    def ending(self, wallet_id: bytes, request_id: bytes) -> bytes | None:
        """Return the payload that ended a payment, however long ago, or None."""


class Desk(Protocol):
    """The coordinator, as the payer sees it."""

    @property
    def records(self) -> PaymentRecords:
        """The records of payments."""

    def wallet(self, wallet_id: bytes) -> Wallet:
        """Return one of the host's wallets."""

    def is_withdrawn(self, request: Message) -> bool:
        """Return True if the client has closed its request."""

    def freeze_heard_ms(self, node: bytes, wallet_id: bytes) -> int | None:
        """Return the monotonic time of a node's latest heartbeat if that calls a wallet frozen, or else None."""

    def open_job(self, request: Message, turn: Turn) -> bool:
        """Show a request to the members' owners and approvers. Return False if its client is over its quota."""

    def closing_code(self, request_id: bytes) -> str | None:
        """Return the code with which a job has ended, "" while it is open, and None if there is no job."""

    def refusals(self, request_id: bytes) -> Mapping[bytes, Sequence[str]]:
        """Return the codes of each node that refuses a job."""

    def approvals(
        self, request_id: bytes, least: int, without: Container[bytes], now: Now
    ) -> tuple[SignedMessage, ...]:
        """Return the approvals of `least` or more nodes that meet each other's conditions, or ()."""

    def stop_mark(self) -> int:
        """Return a value for `awaits_stops` that stands for the stops which are waiting now."""

    def awaits_stops(self, members: Iterable[bytes], least: int, mark: int, now: Now) -> bool:
        """Return True while `least` members are online, but fewer have confirmed the stops before `mark`."""

    def is_sending(self, request_id: bytes) -> bool:
        """Return True if a payment has an open job that `mark_sending` was called for."""

    def mark_sending(self, request_id: bytes, turn: Turn) -> None:
        """Store that a payment is approved, so that its job, if it has one, no longer asks anybody or expires."""

    def close_job(self, request_id: bytes, is_paid: bool, turn: Turn) -> None:
        """End the job of a payment that has ended, if it has an open one."""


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
