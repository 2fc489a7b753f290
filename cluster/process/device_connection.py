"""A client's or a person's lines to the coordinators, while one command waits: dial, say, listen, say again."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from types import TracebackType
from typing import Protocol, Self

from cluster.devices.client import Client
from cluster.devices.device import Enrolled
from cluster.devices.person import Person
from cluster.devices.person_book import PersonBook
from cluster.devices.replaced import approved_before
from cluster.devices.wallet_book import WalletBook
from cluster.errors import AuthenticationError, PeerError, StateError
from cluster.keys.seed import LineKeys
from cluster.machine.clocks_apart import Apart
from cluster.machine.step import Now, Step
from cluster.process.driver import Driver, Machine, Memory, system_clock
from cluster.process.party import Party
from cluster.records.log import Record
from cluster.roster.roster import CoordinatorEntry
from cluster.settings.files import profile_of_texts
from cluster.transport import NodeEndpoint, NodeLinks
from cluster.transport.connector import LinkState
from policy.profile.spend_words import Earlier
from taproot import Spend

__all__ = ["CONNECT_S", "ClientConnection", "Coordinating", "PersonConnection"]

CONNECT_S = 15.0
"""How long to dial before the coordinator counts as unreachable."""

ALONE_S = 1.0
"""So long a client's command keeps its data directory to itself: most signatures take less."""

ASIDE_S = 0.1
"""So long one that writes all the time stands aside then, if another has knocked: the time of two knocks."""

FAR_S = 3.0
"""How long a further coordinator is waited for: one that is near and hides something must not be quicker."""


@dataclass(frozen=True, slots=True)
class Coordinating:
    """A coordinator as a device sees it: its name, its address, and the state of the line to it."""

    name: str
    endpoint: str
    state: str


class Connecting(Machine, Protocol):
    """A machine that speaks to one of several coordinators at a time."""

    trouble: str

    @property
    def coordinator(self) -> bytes:
        """The coordinator (identity key) to which it speaks now."""

    def clocks_apart(self, now: Now) -> Apart:
        """Whose clock is wrong, if any."""


class _Line:
    """One machine and its connections, one to each coordinator."""

    def __init__(
        self,
        machine: Connecting,
        memory: Memory,
        keys: LineKeys,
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
        self._driver = Driver(machine, memory, NodeLinks(self._endpoints))

    @property
    def where(self) -> str:
        """Who is spoken to now, in words."""
        entry = self._entries[self._machine.coordinator]
        return f"coordinator {entry.name} at {entry.endpoint}"

    @property
    def silence(self) -> str:
        """Why nobody answers, in words: where this clock is wrong, no coordinator is missing."""
        found = self._machine.clocks_apart(now())
        return str(found) if found.own_ms else f"{self.where} did not answer {self._machine.trouble}".rstrip()

    def coordinators(self) -> tuple[Coordinating, ...]:
        """Each coordinator of the roster, and how the line to it stands."""
        return tuple(
            Coordinating(entry.name, entry.endpoint, self._endpoints[identity].state.value)
            for identity, entry in self._entries.items()
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for endpoint in self._endpoints.values():
            endpoint.close()
        if error is None:  # what comes after it, such as a payment's way into a block, may take long too
            self._let_others_in()

    def send(self, step: Step) -> None:
        """Say what a step says, now or when the line stands."""
        self._driver.do(lambda now, entropy: step)

    def wait(self, until: Callable[[], bool], timeout_s: float) -> bool:
        """Listen and repeat until a condition holds, or the time is over; whether it holds.

        Raises:
            PeerError: no coordinator can be reached at all.
            AuthenticationError: none lets this device in.
            KeyboardInterrupt: the person, or the system, wants to stop.
        """
        started = time.monotonic()
        connected = False
        unreachable = "cannot be reached; does it run, and is the address right?"

        def enough() -> bool:
            nonlocal connected
            self._let_others_in(ALONE_S)
            endpoints = self._endpoints.values()
            connected = connected or any(endpoint.connected() for endpoint in endpoints)
            if all(endpoint.state is LinkState.REFUSED for endpoint in endpoints):
                raise AuthenticationError(f"{self.where} does not know this device; is the roster the same?")
            waited_s = time.monotonic() - started
            if not connected and waited_s > CONNECT_S:
                raise PeerError(f"{self.where} {unreachable}")
            return until() or waited_s > timeout_s

        if self._driver.run(until=enough):
            raise KeyboardInterrupt
        if not connected:
            raise PeerError(f"{self.where} {unreachable}")
        if time.monotonic() - started > ALONE_S:
            self._let_others_in()  # a person may be asked next
        return until()

    def _let_others_in(self, after_s: float = 0) -> None:
        """Let further commands of this device work meanwhile, where they may, once it had its data for so long."""


class _InTurns:
    """A client's records, among several of its commands: each has them for a second at most."""

    def __init__(self, party: Party) -> None:
        self._party = party
        self._since = time.monotonic()
        self._aside_until = 0.0
        self._knocked_at = party.datadir.knocked_at()

    def append(self, records: Sequence[Record]) -> None:
        """Commit these; entering again where others were let in."""
        if self._party.left is not None:
            time.sleep(max(0.0, self._aside_until - time.monotonic()))
            self._party.enter()
            self._since = time.monotonic()
        self._party.append(records)

    def leave(self, after_s: float) -> None:
        """Let others in, once they were ours for so long."""
        now_s = time.monotonic()
        if self._party.left is None and now_s - self._since >= after_s:
            self._party.leave()
            before, self._knocked_at = self._knocked_at, self._party.datadir.knocked_at()
            self._aside_until = now_s + ASIDE_S if after_s and before != self._knocked_at else 0.0


class ClientConnection(_Line):
    """The client machine and its connections; what it asks, and how that ends, is on the disk before it says more."""

    def __init__(self, party: Party, keys: LineKeys, book: WalletBook, coordinator: str = "") -> None:
        """Start to dial all coordinators, the one of this name first; PeerError for an unknown name.

        Args:
            book: what the party's records say of its wallets.
        """
        entries = _coordinators(party, coordinator)
        self.client = Client(book=book, **_enrolled(party, keys, entries))
        self._records = _InTurns(party)
        super().__init__(self.client, self._records, keys, entries, party.config.socks)

    def _let_others_in(self, after_s: float = 0) -> None:
        self._records.leave(after_s)


class PersonConnection(_Line):
    """A person's machine and its connections; what it says is on the disk before it leaves."""

    def __init__(self, party: Party, keys: LineKeys, gatherer: CoordinatorEntry | None = None) -> None:
        """As a client's, or to the gatherer of a rescue alone; StateError when a record makes no sense."""
        self._party, self.datadir = party, party.datadir
        entries = _coordinators(party, "") if gatherer is None else [gatherer]
        try:
            self.person = Person(
                book=PersonBook.of(party.standing),
                read_texts=profile_of_texts,
                **_enrolled(party, keys, entries),
            )
        except ValueError as error:
            raise StateError(f"{party.datadir.database}: {error}") from None
        super().__init__(self.person, party.store, keys, entries, party.config.socks)

    def rounds(self) -> Iterator[None]:
        """Look at one coordinator after the other, as far as they can be reached: one may hide what others show."""
        first = self.person.coordinator
        yield
        for identity, endpoint in self._endpoints.items():
            if identity != first and self._reached(endpoint):
                self.send(self.person.speak_to(identity, now(), os.urandom(32)))
                yield

    def replaced_by(self, spend: Spend) -> tuple[Earlier, ...]:
        """What this person said yes to before and cannot be mined with this spend."""
        return approved_before(self._party.records, self.person.wallets, spend)

    def _reached(self, endpoint: NodeEndpoint) -> bool:
        """Whether a line stands, once there was time for it."""
        self.wait(lambda: endpoint.connected() or endpoint.state is LinkState.REFUSED, FAR_S)
        return endpoint.connected()


def _enrolled(party: Party, keys: LineKeys, entries: Sequence[CoordinatorEntry]) -> Enrolled:
    return Enrolled(
        roster=party.need_roster(),
        roster_digest=party.roster_digest,
        identity=keys.identity(),
        boot_id=os.urandom(16),
        coordinators=[entry.identity for entry in entries],
    )


def _coordinators(party: Party, name: str) -> list[CoordinatorEntry]:
    """All coordinators of the roster, in its order, but the one of this name first."""
    entries = party.coordinators
    if name and name not in {entry.name for entry in entries}:
        raise PeerError(f"no coordinator {name} in the roster")
    return sorted(entries, key=lambda entry: entry.name != name)


now = system_clock
