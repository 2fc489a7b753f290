"""Opens TCP connections to the Lightning peers that the host wants, again and again with growing pauses."""

from __future__ import annotations

import socket
from collections.abc import Callable, Container, Iterator, Mapping
from dataclasses import dataclass, field
from queue import SimpleQueue
from threading import Lock, Thread

from chain.connector import Connector
from cluster.errors import ConfigError
from cluster.features.channels.process.peer_socket import reason_of
from cluster.io.transport import check_endpoint
from cluster.protocol.machine.pacing import Backoff

CONNECT_S = 10.0
FIRST_PAUSE_S, LONGEST_PAUSE_S = 1.0, 60.0
STEADY_S = 10.0
"""After a connection that lasted this long, the pauses start again at the shortest."""

CALL_BACK_PAUSE_S = 0.125
"""The first pause after a call back has failed. lnd refuses a call until it has cleared the old connection away."""

MAX_ATTEMPTS = 32
"""The most attempts at one time. Each has a thread, because resolving a name and asking a proxy block."""


def _backoff(first_s: float = FIRST_PAUSE_S) -> Backoff:
    return Backoff(round(1_000 * first_s), round(1_000 * LONGEST_PAUSE_S))


@dataclass(slots=True)
class _Target:
    addresses: tuple[str, ...]
    place: int = 0
    """The index of the address to call next."""
    due_s: float = 0.0
    backoff: Backoff = field(default_factory=_backoff)
    is_dialling: bool = False


class Dialer:
    """Decides when to call whom, and makes the calls. `wake` is called from another thread when one has finished."""

    def __init__(self, connector: Connector, wake: Callable[[], None]) -> None:
        self._connector, self._wake = connector, wake
        self._targets: dict[bytes, _Target] = {}
        self._finished = SimpleQueue[tuple[bytes, _Target, socket.socket | str]]()
        self._attempts = 0
        self._closing, self._is_closed = Lock(), False

    def want(self, wanted: Mapping[bytes, tuple[str, ...]]) -> None:
        """Set the peers to call. A new peer, or one with a new address, is due at once."""
        self._targets = {
            peer: old
            if (old := self._targets.get(peer)) and old.addresses == addresses
            else _Target(addresses)
            for peer, addresses in wanted.items()
            if addresses
        }

    def start_due(self, connected: Container[bytes | None], now_s: float) -> None:
        """Call the peers that are due and not connected, first those that have waited longest."""
        for peer, target in sorted(self._targets.items(), key=lambda item: item[1].due_s):
            if self._attempts == MAX_ATTEMPTS or target.due_s > now_s:
                return
            if peer not in connected and not target.is_dialling:
                target.is_dialling = True
                self._attempts += 1
                try:
                    Thread(target=self._dial, args=(peer, target), name="dialer", daemon=True).start()
                except RuntimeError:
                    self._finished.put((peer, target, "the host cannot start a thread; check its limits"))

    def finished(self) -> Iterator[tuple[bytes, socket.socket | str]]:
        """Yield each peer that is still wanted and whose call has finished, with its socket or the reason for none."""
        while not self._finished.empty():
            peer, target, outcome = self._finished.get()
            target.is_dialling = False
            self._attempts -= 1
            if self._targets.get(peer) is target:
                yield peer, outcome
            elif isinstance(outcome, socket.socket):
                outcome.close()

    def note_failure(self, peer: bytes, now_s: float) -> bool:
        """Go on to a peer's next address, or pause after its last. Return True if its first one has failed."""
        target = self._targets.get(peer)
        is_first = target is None or target.place == 0
        if target is not None and target.place + 1 < len(target.addresses):
            target.place, target.due_s = target.place + 1, now_s
        else:
            self.pause(peer, now_s)
        return is_first

    def pause(self, peer: bytes, now_s: float, lasted_s: float = 0.0) -> None:
        """Put off the next call to a peer, after all its addresses have failed or a connection has ended."""
        if (target := self._targets.get(peer)) is not None:
            target.place = 0
            if lasted_s >= STEADY_S:
                target.backoff = _backoff()
            target.due_s = now_s + target.backoff.next_pause_ms() / 1_000

    def call_back(self, peer: bytes, now_s: float) -> None:
        """Make a peer due now, however short its last connections were."""
        if (target := self._targets.get(peer)) is not None:
            target.place = 0
            target.due_s = now_s
            target.backoff = _backoff(CALL_BACK_PAUSE_S)

    def close(self) -> None:
        """Close the sockets of all calls, including those that finish later."""
        with self._closing:
            self._is_closed, self._targets = True, {}
            list(self.finished())

    def _dial(self, peer: bytes, target: _Target) -> None:
        outcome = self._connect(target.addresses[target.place])
        with self._closing:
            if not self._is_closed:
                self._finished.put((peer, target, outcome))
                self._wake()
            elif isinstance(outcome, socket.socket):
                outcome.close()

    def _connect(self, address: str) -> socket.socket | str:
        try:
            check_endpoint(f"tcp://{address}")
            host, _, port = address.rpartition(":")
            host = host.strip("[]")
            return self._connector.connect(host, int(port), self._connector.timeout_s(host, CONNECT_S))
        except ConfigError:
            return "the peer's address is not valid; write HOST:PORT, with an IPv6 address in brackets"
        except OSError as error:
            return f"cannot connect to {address} ({reason_of(error)})"
        except Exception as error:  # if the thread died, this peer would never be called again
            return f"cannot connect to {address} ({type(error).__name__})"
