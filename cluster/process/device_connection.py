"""A client's or approver's connections to the coordinators."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from types import TracebackType
from typing import TYPE_CHECKING, Protocol, Self

from cluster.devices.approver.approver_records import ApproverRecords
from cluster.devices.client import Client
from cluster.devices.client_wallets import ClientWallets
from cluster.devices.device import Enrolled
from cluster.devices.replaced import approved_before
from cluster.errors import AuthenticationError, PeerError, StateError
from cluster.io.presence import exists
from cluster.io.transport import NodeEndpoint, NodeLinks, Pollable
from cluster.io.transport.connector import LinkState
from cluster.io.transport.profile import DIAL_S
from cluster.process.device_snapshots import statements
from cluster.process.driver import LONGEST_POLL_MS, Driver, Machine, Memory, system_clock
from cluster.process.earlier_withdrawals import sign_earlier_withdrawals
from cluster.process.party import Party
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.machine.clock_skew import ClockSkew
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.members import Held
from cluster.protocol.records.board import STATEMENT
from cluster.protocol.records.log import Record
from cluster.protocol.roster.roster import CoordinatorEntry
from policy.profile.spend_words import Earlier
from taproot import Spend

if TYPE_CHECKING:
    from cluster.protocol.requests.service.phone_requests import PhoneRequest

if TYPE_CHECKING:
    from cluster.admin.signing.answered import Answered

__all__ = ["CONNECT_S", "ClientConnection", "CoordinatorLink", "PersonConnection", "check_member"]

CONNECT_S = DIAL_S
"""How long to try connecting before the coordinator counts as unreachable."""

_UPGRADED_S = 1.0
"""How long a wait gives coordinators of another release to greet again, as they do once they are upgraded."""

_RESTING_MS = 60_000

_PAUSE_S = 1.0
"""A wait of up to this length is a pause between two looks, which a slow link does not lengthen."""

LOCK_HOLD_S = 1.0
"""How long a client command holds the data directory's lock while it waits. Most signatures take less."""

LOCK_YIELD_S = 0.1
"""How long a command leaves the data directory's lock free for a waiting command, which retries twice in this time."""

OTHER_COORDINATOR_WAIT_S = 3.0
"""How long an approver waits to connect to each additional coordinator, which may have a request that the first hid."""


@dataclass(frozen=True, slots=True)
class CoordinatorLink:
    """A coordinator's name and endpoint, and the state of this device's connection to it."""

    name: str
    endpoint: str
    state: str


class Connecting(Machine, Protocol):
    """The interface that a client's or approver's state machine must offer to be connected to coordinators."""

    trouble: str
    members: MemberSync

    @property
    def coordinator(self) -> bytes:
        """The identity key of the current coordinator."""

    def postpone_failover(self, now: Now) -> None:
        """Start again to measure how long the current coordinator is silent."""

    def clocks_apart(self, now: Now) -> ClockSkew:
        """Return the measured difference between this device's clock and the clocks of its peers."""


def _unreachable(entries: Collection[CoordinatorEntry]) -> PeerError:
    """Return the error for no connection. It names every coordinator, since the first may be lost for good."""
    places = " and ".join(f"coordinator {entry.name} at {entry.endpoint}" for entry in entries)
    which = "it" if len(entries) == 1 else "one"
    return PeerError(
        f"{places} cannot be reached; is {which} running, and is the address right? "
        "If this device has missed a new coordinator, see `assent member connect --help`",
        code="coordinator-unreachable",
    )


def _is_dialling(endpoints: Collection[NodeEndpoint]) -> bool:
    """Return True if no connection is up, and one is in its first attempt."""
    is_up = any(endpoint.connected() for endpoint in endpoints)
    return not is_up and any(endpoint.is_dialling() for endpoint in endpoints)


class _Connection:
    """Runs a client's or approver's state machine with one connection to each coordinator."""

    def __init__(
        self,
        machine: Connecting,
        memory: Memory,
        keys: ConnectionKeys,
        entries: Sequence[CoordinatorEntry],
        socks: str,
    ) -> None:
        self._machine = machine
        self._entries = {entry.identity: entry for entry in entries}
        secret = keys.transport().secret
        self._endpoints = {
            entry.identity: NodeEndpoint(entry.endpoint, entry.transport, secret, socks=socks)
            for entry in entries
        }
        self._driver = Driver(machine, memory, NodeLinks(self._endpoints), on_turn=self._excuse_dialling)
        self._link_delay_s = 0.0
        """Half of the time spent waiting for a connection: about two round trips, which an answer of a node takes."""
        self.meanwhile: Callable[[], None] | None = None
        """Other work, which `wait` calls again and again without the data directory's lock."""
        self._meanwhile_s = 0.0

    @property
    def where(self) -> str:
        """The current coordinator's name and endpoint, for display."""
        entry = self._entries[self._machine.coordinator]
        return f"coordinator {entry.name} at {entry.endpoint}"

    @property
    def silence(self) -> str:
        """The error text for a request that got no reply. It blames this device's clock if that clock is wrong."""
        skew = self._machine.clocks_apart(now())
        return str(skew) if skew.own_ms else f"{self.where} did not answer {self._machine.trouble}".rstrip()

    def release_error(self, coordinator: bytes) -> PeerError:
        """Return the error for a coordinator that runs another release."""
        return PeerError(self._machine.members.gate.text(coordinator), code="coordinator-too-old")

    def coordinators(self) -> tuple[CoordinatorLink, ...]:
        """Return each coordinator in the roster with the state of its connection."""
        return tuple(
            CoordinatorLink(entry.name, entry.endpoint, self._endpoints[identity].state.value)
            for identity, entry in self._entries.items()
        )

    def may_answer(self, coordinator: bytes) -> bool:
        """Return True if the connection to a coordinator is up, or in its first attempt."""
        endpoint = self._endpoints.get(coordinator)
        return endpoint is not None and (endpoint.connected() or endpoint.is_dialling())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for endpoint in self._endpoints.values():
            endpoint.close()
        if error is None:  # release the lock, as the command may next wait a long time for a confirmation
            self._release_lock()

    def send(self, *steps: Step) -> None:
        """Store the records of the state machine's steps in one commit, then send their messages once connected."""
        self._driver.carry_out(steps)

    def poll(self) -> None:
        """Handle the messages that have arrived and resend what is due, without waiting. Then release the lock."""
        self._driver.run_once()
        self._release_lock()

    def pollables(self) -> list[Pollable]:
        """Return the sockets that become readable when `poll` has work."""
        return [socket for endpoint in self._endpoints.values() for socket in endpoint.pollables()]

    @property
    def due_at(self) -> float:
        """The monotonic time at which `poll` has work even if nothing arrives."""
        is_whole = all(endpoint.connected() for endpoint in self._endpoints.values())
        return time.monotonic() + self._driver.timeout_ms(_RESTING_MS if is_whole else LONGEST_POLL_MS) / 1000

    def wait(self, until: Callable[[], bool], timeout_s: float, *, any_release: bool = False) -> bool:
        """Run the event loop until `until()` is true or the timeout expires, and return `until()`.

        The timeout starts once a connection is up or all have failed, and is longer on a slow link. With
        `any_release`, a coordinator of another release will do, as for a freeze.

        Raises:
            PeerError: no coordinator is reachable, or all run another release.
            AuthenticationError: every coordinator rejects this device, or it has learned of its removal.
            KeyboardInterrupt: the process received SIGINT or SIGTERM.
        """
        called = self._clock_s()
        self._await_dialling(self._endpoints.values())
        if timeout_s > _PAUSE_S:
            timeout_s += self._link_delay_s
        started = self._clock_s()
        connected = False

        def enough() -> bool:
            nonlocal connected
            self._give_way()
            endpoints = self._endpoints.values()
            connected = connected or any(endpoint.connected() for endpoint in endpoints)
            if all(endpoint.state is LinkState.REFUSED for endpoint in endpoints):
                raise AuthenticationError(
                    f"{self.where} does not know this device; is it of another cluster, or was it removed?",
                    code="unknown-device",
                )
            waited_s = self._clock_s() - started
            if not connected and self._clock_s() - called > CONNECT_S:
                raise _unreachable(self._entries.values())
            is_in_vain = not any_release and waited_s > _UPGRADED_S and self.are_all_refused()
            if until():
                return True
            self._check_member()
            return waited_s > timeout_s or is_in_vain

        if self._driver.run(until=enough):
            raise KeyboardInterrupt
        if not connected:
            raise _unreachable(self._entries.values())
        if not any_release and self.are_all_refused() and not until():
            raise self.release_error(self._machine.coordinator)
        if self._clock_s() - called > LOCK_HOLD_S:
            self._release_lock()  # the command may prompt the user next
        return until()

    def _await_dialling(
        self, endpoints: Collection[NodeEndpoint], until: Callable[[], bool] = lambda: False
    ) -> None:
        """Run the event loop until a connection is up, the first attempt of each has failed, or `until()` is true."""
        if not _is_dialling(endpoints):
            return
        started = self._clock_s()

        def enough() -> bool:
            self._give_way()
            return until() or not _is_dialling(endpoints) or self._clock_s() - started > CONNECT_S

        if self._driver.run(until=enough):
            raise KeyboardInterrupt
        if any(endpoint.connected() for endpoint in endpoints):
            self._link_delay_s = max(self._link_delay_s, (self._clock_s() - started) / 2)

    def _give_way(self) -> None:
        self._release_lock(LOCK_HOLD_S if self.meanwhile is None else 0)
        if self.meanwhile is not None:
            started = time.monotonic()
            self.meanwhile()
            self._meanwhile_s += time.monotonic() - started

    def _clock_s(self) -> float:
        """Return a monotonic time that stops during `meanwhile`, when no answer can be received."""
        return time.monotonic() - self._meanwhile_s

    def _excuse_dialling(self) -> None:
        if len(self._endpoints) > 1 and _is_dialling(self._endpoints.values()):
            self._machine.postpone_failover(now())

    def are_all_refused(self) -> bool:
        """Return True if every coordinator runs another release."""
        return self._entries.keys() <= self._machine.members.gate.refused.keys()

    def _check_member(self) -> None:
        """Raise AuthenticationError if a link has removed this device. Only clients and viewers get that link."""

    def _release_lock(self, after_s: float = 0) -> None:
        """Let other commands use the data directory after `after_s` seconds. Only clients override this no-op."""


class _SharedLog:
    """A client's database of records, locked for about a second at a time so that commands can run concurrently."""

    def __init__(self, party: Party) -> None:
        self._party = party
        self._since = time.monotonic()
        self._aside_until = 0.0
        self._contention = party.datadir.contention_stamp()

    def append(self, records: Sequence[Record]) -> None:
        """Commit records, first taking the lock again if it was released.

        The lock is not kept for statements, which can arrive during any wait, also just before a prompt.
        """
        if self._party.left is not None and any(record.kind != STATEMENT for record in records):
            time.sleep(max(0.0, self._aside_until - time.monotonic()))
            self._party.enter()
            self._since = time.monotonic()
        self._party.append(records)

    def leave(self, after_s: float) -> None:
        """Unlock the data directory for other commands, if this command has had it for `after_s` seconds."""
        now_s = time.monotonic()
        if self._party.left is None and now_s - self._since >= after_s:
            self._party.leave()
            before, self._contention = self._contention, self._party.datadir.contention_stamp()
            self._aside_until = now_s + LOCK_YIELD_S if after_s and before != self._contention else 0.0


class ClientConnection(_Connection):
    """A client's state machine and its connections to the coordinators.

    Each signing request and each outcome is committed to disk before any further message is sent.
    """

    def __init__(
        self, party: Party, keys: ConnectionKeys, book: ClientWallets, coordinator: str = ""
    ) -> None:
        """Connect to all coordinators, preferring `coordinator`. Raise PeerError if that name is unknown.

        `book` contains the client's wallets, as loaded from its database.
        """
        was_locked = party.left is None
        entries = _coordinators(party, coordinator)
        self.client = Client(book=book, **_enrolled(party, keys, entries))
        self._name = party.config.name
        self._records = _SharedLog(party)
        super().__init__(self.client, self._records, keys, entries, party.config.socks)
        if steps := sign_earlier_withdrawals(party, self.client, now()):
            self.send(*steps)
        if not was_locked:  # reading the board took the lock, and the command may next prompt
            self._release_lock()

    def _check_member(self) -> None:
        _check_member(self.client.roster_store, self._name)

    def _release_lock(self, after_s: float = 0) -> None:
        self._records.leave(after_s)


Carry = Callable[[Party, ConnectionKeys], "frozenset[Held] | None"]
"""Exchanges changes of members with a coordinator outside the roster, and returns what that one holds."""


class PersonConnection(_Connection):
    """An approver's state machine and its connections. Each approval or rejection is stored before it is sent."""

    _away: frozenset[bytes] = frozenset()
    """The coordinators that a round has waited for in vain. Their connections go on dialling."""

    def __init__(
        self, party: Party, keys: ConnectionKeys, carry: Carry, gatherer: CoordinatorEntry | None = None
    ) -> None:
        """Start connecting to the coordinators. Raise StateError if a stored record is invalid.

        During an emergency sweep, `gatherer` is the sweep's temporary coordinator, and only it is contacted.
        """
        from cluster.devices.approver.person import Person
        from cluster.io.settings.files import profile_of_texts

        self._party, self.datadir, self._keys, self._carry = party, party.datadir, keys, carry
        carried = self._carried() if gatherer is None else None
        entries = _coordinators(party, "") if gatherer is None else [gatherer]
        try:
            self.person = Person(
                book=ApproverRecords.of(party.standing),
                read_texts=profile_of_texts,
                **_enrolled(party, keys, entries),
            )
        except ValueError as error:
            raise StateError(f"{party.datadir.database}: {error}", code="invalid-record") from None
        self.person.members.carried = carried
        self._answered: Answered | None = None
        super().__init__(self.person, party, keys, entries, party.config.socks)

    def carry(self) -> None:
        """Exchange changes of members with the new coordinator that the owner has named, if any."""
        if exists(self.datadir.carrier_file):
            self.person.members.carried = self._carried()

    def _carried(self) -> frozenset[Held] | None:
        return self._carry(self._party, self._keys) if exists(self.datadir.carrier_file) else None

    def rounds(self, until: Callable[[], bool] = lambda: False) -> Iterator[None]:
        """Yield once per reachable coordinator, after switching to it. Asking only one would let it hide requests.

        Once `until()` is true, no further connection is waited for. One that is down is waited for only once.
        """
        first = self.person.coordinator
        yield
        for identity in self._endpoints:
            if identity != first and self._reached(identity, until):
                self.send(self.person.use_coordinator(identity, now(), os.urandom(32)))
                yield

    @property
    def answered(self) -> Answered:
        """The index of the requests that this approver has answered."""
        from cluster.admin.signing.answered import Answered  # imported late: a client has no use for it

        self._answered = self._answered or Answered(self._party.part.identity)
        return self._answered.add(islice(self._party.records, self._answered.count, None))

    def signed_for_service(self, request: PhoneRequest) -> bytes:
        """Sign a request to the wallet service as this approver."""
        from cluster.protocol.requests.service.phone_requests import (
            write_phone_request,  # few commands need it
        )

        return write_phone_request(request, self._keys.identity(), self.person.roster)

    def replaced_by(self, spend: Spend) -> tuple[Earlier, ...]:
        """Return the spends that this approver approved earlier and that conflict with `spend`."""
        return approved_before(self._party.records, self.person.wallets, spend)

    def _reached(self, coordinator: bytes, until: Callable[[], bool]) -> bool:
        """Wait OTHER_COORDINATOR_WAIT_S for a connection, or as long as its first attempt. Return True if it is up."""
        endpoint = self._endpoints[coordinator]
        if coordinator in self._away and not endpoint.connected():
            return False
        self.wait(
            lambda: until() or endpoint.connected() or endpoint.state is LinkState.REFUSED,
            OTHER_COORDINATOR_WAIT_S,
        )
        self._await_dialling([endpoint], until)
        if endpoint.connected():
            self._away -= {coordinator}
        elif not until():
            self._away |= {coordinator}
        return endpoint.connected()


def check_member(party: Party) -> None:
    """Raise AuthenticationError if this device knows that it was removed, and none of its wallets still keeps it."""
    _check_member(party.need_roster_store(), party.config.name)


def _check_member(roster_store: RosterStore, name: str) -> None:
    if roster_store.me in roster_store.history.removed and not any(
        roster_store.roster.standing(roster_store.me, w).may_act for w in roster_store.charters
    ):
        raise AuthenticationError(
            f"{name} has been removed from the cluster; use another device, or have the owners "
            "add a new one (`assent member add`)",
            code="device-removed",
        )


def _enrolled(party: Party, keys: ConnectionKeys, entries: Sequence[CoordinatorEntry]) -> Enrolled:
    party.enter()
    return Enrolled(
        roster=party.need_roster(),
        roster_digest=party.roster_digest,
        identity=keys.identity(),
        boot_id=os.urandom(16),
        coordinators=[entry.identity for entry in entries],
        records=statements(party.store),
        roster_store=party.need_roster_store(),
    )


def _coordinators(party: Party, name: str) -> list[CoordinatorEntry]:
    """Return the roster's coordinators in order, with the one called `name` first."""
    check_member(party)
    if party.need_roster_store().history.links:  # an earlier connection of this command may have stored one
        party.roster = party.need_roster_store().roster
    entries = party.coordinators
    if not entries:  # rival changes have each removed one
        raise PeerError(
            "the cluster has no coordinator left; add one with `assent member add`",
            code="unknown-coordinator",
        )
    if name and name not in {entry.name for entry in entries}:
        raise PeerError(f"no coordinator {name} in the cluster", code="unknown-coordinator")
    return sorted(entries, key=lambda entry: entry.name != name)


now = system_clock
