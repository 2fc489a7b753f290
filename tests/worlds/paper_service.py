"""The wallet service's worker and real commands, on an in-memory chain and with a simulated cluster and clock."""

from __future__ import annotations

import heapq
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from worlds.homely import Home
from worlds.own_rounds import SEND
from worlds.paper_money import Pocket
from worlds.wire import Envelope
from worlds.world import World

from assent._client.datadir.records import wallets_of_client
from assent._client.payments.driving.attending import AttendedRequests
from assent._client.retrying import ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.service_config import read_service_config
from assent._client.signing import signing
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import Event, ignore
from assent.service.requests import OpenRequests
from assent.service.worker import WalletWorker
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.connector import LinkState
from cluster.process.driver import Driver
from cluster.process.party import opened

_TURN_MS = 250


def _run_briefly(world: World) -> None:
    """Run the world for one turn. A message to the stopped client keeps it from skipping to a later timer."""
    end_ms = world.now.monotonic_ms + _TURN_MS
    heapq.heappush(world._wire, (end_ms, 0, Envelope("client", "client", b"", b"")))
    world.run(ms=_TURN_MS)


class _Links:
    """A client's connections to the simulated coordinators. Each look for messages lets the world run a little."""

    def __init__(self, world: World, inbox: list[Envelope]) -> None:
        self._world, self._inbox, self._read = world, inbox, len(inbox)

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        self._world.send("client", SimpleNamespace(addressee=addressee, letter=letter, signature=signature))
        return True

    def receive(self) -> list[SimpleNamespace]:
        _run_briefly(self._world)
        new, self._read = self._inbox[self._read :], len(self._inbox)
        keys = {name: seat.identity.public for name, seat in self._world.seats.items()}
        return [SimpleNamespace(sender=keys[e.sender], letter=e.letter, signature=e.signature) for e in new]


class ServedPocket(Pocket):
    """A `Pocket` whose commands and service speak the real protocol. All clocks are the world's."""

    def __init__(self, home: Home, patch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
        ask = signing.ask
        super().__init__(home, patch, capsys)
        patch.setattr(signing, "ask", ask)
        patch.setattr(AttendedRequests, "send", SEND)
        self.world, self.datadir = home.world, DataDir(home.datadir.root.parent / "client", "regtest")
        self.events: list[Event] = []
        self._inbox: list[Envelope] = []
        self.world.stop("client")
        self.world.hook = self._divert
        self._replace_sockets(patch)
        self._replace_clocks(patch)

    def _skip_coordinator(self, patch: pytest.MonkeyPatch) -> None:
        """Skip nothing: this one has a coordinator."""

    def _divert(self, envelope: Envelope) -> list[Envelope]:
        if envelope.addressee == "client":
            self._inbox.append(envelope)
        return [envelope]

    def _replace_sockets(self, patch: pytest.MonkeyPatch) -> None:
        endpoint = SimpleNamespace(state=LinkState.CONNECTED, connected=lambda: True, close=lambda: None)
        module = "cluster.process.device_connection"
        patch.setattr(f"{module}.NodeEndpoint", lambda *_, **__: endpoint)
        patch.setattr(f"{module}.NodeLinks", lambda _: _Links(self.world, self._inbox))
        patch.setattr(Driver, "_poll", lambda *_: False)

    def _replace_clocks(self, patch: pytest.MonkeyPatch) -> None:
        world = self.world
        patch.setattr(time, "time", lambda: world.now.wall_ms / 1000)
        patch.setattr(time, "time_ns", lambda: world.now.wall_ms * 1_000_000)
        patch.setattr(time, "monotonic", lambda: world.now.monotonic_ms / 1000)
        patch.setattr(time, "monotonic_ns", lambda: world.now.monotonic_ms * 1_000_000)
        patch.setattr(time, "clock_gettime_ns", lambda _: time.monotonic_ns())
        patch.setattr("assent._client.datadir.file_watch._open_inotify", lambda libc: -1)
        # A wait for less than half a millisecond must end too.
        patch.setattr(time, "sleep", lambda seconds: world.advance(round(seconds * 1000) or 1))

    @contextmanager
    def serving(self) -> Iterator[None]:
        """Open the service's worker for the duration of the block. It works only during `serve`."""
        keys, report = self.world.keys["client"], self.events.append
        self._requests = OpenRequests(report, self.datadir, keys)
        with opened(self.datadir, "client") as party:
            client = ClientSession(ignore, party, keys, wallets_of_client(party))
            known = KnownWallet.of(client.book.of_wallet(self.wallet.wallet_id))
            with open_wallet(report, self.datadir, known, party) as wallet:
                self.worker = WalletWorker(client, wallet, self._requests, read_service_config(self.datadir))
                try:
                    yield
                finally:
                    self._requests._call(self._requests._disconnect)

    def serve(self, seconds: float, until: Callable[[], object] = lambda: False) -> bool:
        """Run the service's loop for this many simulated seconds. Return True as soon as `until()` is true."""
        end = time.monotonic() + seconds
        while not until() and time.monotonic() < end:
            self._requests._call(self._requests._poll)
            if not (self.worker.has_work() and self.worker.step()):
                _run_briefly(self.world)
        return bool(until())

    def skip(self, hours: float) -> None:
        """Move the clock forward, and let the cluster handle what has become due."""
        self.world.advance(round(hours * 3_600_000))
        self.world.run(ms=2_000)

    def troubles(self) -> list[str]:
        return [event.code for event in self.events if isinstance(event, ServiceTrouble)]

    def payments(self) -> list[Mapping[str, object]]:
        return self("payments")["payments"]

    def count_requests(self) -> int:
        with opened(self.datadir, "client") as party:
            return sum(record.kind == "request" for record in party.records)
