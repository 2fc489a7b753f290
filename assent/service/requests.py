"""The service's one connection to the coordinators, and the signing requests that it follows there."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress

import zmq

from assent._client.datadir.file_watch import wake_log_watches
from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import file_stamp
from assent._client.retrying import ServiceTrouble
from assent._client.signing.closing import WithdrawalUnsent
from assent._client.signing.followed_requests import FollowedRequests, RequestNews
from assent._client.signing.signing import RequestToSend
from assent.events import Progress
from assent.service.tasks import TaskThread
from cluster.devices.withdrawals import Withdrawals
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.connector import LinkState
from cluster.process.device_connection import CONNECT_S, ClientConnection, now
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys

__all__ = ["OpenRequests"]


_LINGER_S = 30.0
"""How long the connection stays open after its last request, since another often follows."""

_WITHDRAWING_S = 24 * 3600.0
"""How long the connection stays open for a coordinator that has not confirmed a withdrawal."""

_CHECK_EVERY_S = 1.0
"""How often a silent connection checks whether it is still needed, and whether config.yaml has changed."""

_ANNOUNCE_AFTER_S = 0.25
"""How long verdicts gather before they wake the workers. A signature is a record, and so wakes them at once."""


class OpenRequests:
    """Sends and follows signing requests, and stores their signatures in the record log. Any thread may call it.

    The connection has a thread of its own, so a wallet that waits for its chain backend holds up no signature. It
    is dropped after an error, or a change of config.yaml or of the roster. Its requests then have no news, and must be
    sent again.
    """

    def __init__(self, progress: Progress, datadir: DataDir, keys: ConnectionKeys) -> None:
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._thread = TaskThread("coordinators")
        self._link: _Link | None = None

    @property
    def is_connected(self) -> bool:
        """True while the connection is open."""
        return self._link is not None

    @property
    def has_coordinator(self) -> bool | None:
        """False once the coordinators have been reported as unreachable, and None while no request needs them."""
        return None if (link := self._link) is None else not link.is_reported_down

    @property
    def other_releases(self) -> tuple[str, ...]:
        """A line for each machine of another release that the present connection has shown."""
        return () if (link := self._link) is None else link.other_releases

    def start(self) -> None:
        """From now on, handle the coordinators' messages as they arrive."""
        self._thread.between_tasks(self._serve)

    def reconnect(self) -> None:
        """Drop the connection, so that the next one goes to the coordinators of a new roster. This does not wait."""
        self._thread.submit(self._disconnect)

    def send(self, requests: Sequence[RequestToSend]) -> None:
        """Store and send, or resume, one or more requests of one wallet. This does not wait for the state store."""
        wallet_id = requests[0].subject.wallet.wallet_id
        self._call(lambda: self._link_for(wallet_id).send(requests))

    def close(self, wallet_id: bytes, request_ids: Sequence[bytes]) -> None:
        """Stop following requests whose closing is stored, and sign their withdrawals."""
        self._call(lambda: self._link_for(wallet_id).close(wallet_id, request_ids))

    def news(self, wallet_id: bytes, only: bytes = b"") -> dict[bytes, RequestNews]:
        """Return the news of each request of a wallet that is being followed, or of `only` this one, by request id."""
        if not self.is_connected:
            return {}
        return self._call(lambda: {} if self._link is None else self._link.followed.news(wallet_id, only))

    def forget(self, request_ids: Collection[bytes]) -> None:
        """Stop following requests. Those that have ended unsigned are recorded, so that nobody resumes them."""
        self._call(lambda: None if self._link is None else self._link.forget(request_ids))

    def _call[Result](self, task: Callable[[], Result]) -> Result:
        def guarded() -> Result:
            with self._disconnecting_on_error():
                return task()

        return self._thread.submit(guarded).result()

    def _serve(self, tasks: int) -> None:
        """Wait for a message, a timer or the descriptor `tasks`, and handle the first two."""
        with self._reporting_errors():
            poller = zmq.Poller()
            poller.register(tasks, zmq.POLLIN)
            if self._link is None:
                poller.poll()
            elif self._link.await_work(poller):
                self._poll()

    def _poll(self) -> None:
        with self._reporting_errors():
            if self._link is not None and self._link.is_obsolete():
                self._disconnect()
            if self._link is not None:
                self._link.poll()

    @contextmanager
    def _reporting_errors(self) -> Iterator[None]:
        try:
            with self._disconnecting_on_error():
                yield
        except Exception as error:
            with suppress(OSError):  # a log that cannot be written must not end the thread
                self._progress(ServiceTrouble.of("coordinator connection", error))

    def _link_for(self, wallet_id: bytes) -> _Link:
        if self._link is not None and not self._link.knows(wallet_id):
            self._disconnect()
        if self._link is None:
            self._link = _Link(
                self._progress, self._datadir, self._keys, lambda: self._thread.submit(self._poll)
            )
        return self._link

    @contextmanager
    def _disconnecting_on_error(self) -> Iterator[None]:
        """Drop the connection if the block fails, because its state machine may be ahead of the stored records."""
        try:
            yield
        except Exception:
            self._disconnect()
            raise

    def _disconnect(self) -> None:
        link, self._link = self._link, None
        if link is not None:
            link.disconnect()


class _Link:
    """One `ClientConnection` with its requests. The client's lock is released before each method returns."""

    def __init__(
        self, progress: Progress, datadir: DataDir, keys: ConnectionKeys, wake: Callable[[], object]
    ) -> None:
        self._progress, self._datadir, self._config = progress, datadir, file_stamp(datadir.config_file)
        with ExitStack() as stack:
            with opened(datadir, "client") as party:
                self._connection = stack.enter_context(
                    ClientConnection(party, keys, wallets_of_client(party))
                )
            stack.callback(party.close)
            self._resources = stack.pop_all()
        self._client = self._connection.client
        self.followed = FollowedRequests(progress, party, self._connection, wake)
        self._closings: dict[Withdrawals, float] = {}
        self._used_at = self._reached_at = time.monotonic()
        self.is_reported_down = False
        self.other_releases: tuple[str, ...] = ()
        self._check_at = 0.0
        self._announce_at = math.inf

    def await_work(self, poller: zmq.Poller) -> bool:
        """Wait until `poll` has work, and return True. Return False earlier if something in `poller` is ready."""
        sockets = self._connection.pollables()
        for socket in sockets:
            poller.register(socket, zmq.POLLIN)
        due_at = min(self._connection.due_at, self._check_at, self._announce_at)
        ready = poller.poll(max(0, math.ceil(1000 * (due_at - time.monotonic()))))
        return time.monotonic() >= due_at or any(socket in sockets for socket, _ in ready)

    def knows(self, wallet_id: bytes) -> bool:
        return wallet_id in self._client.book.by_id

    def is_obsolete(self) -> bool:
        now_s = time.monotonic()
        self._check_at = now_s + _CHECK_EVERY_S
        self._closings = {c: until for c, until in self._closings.items() if c.awaited and now_s < until}
        if self.followed or self._closings:
            self._used_at = now_s
        return now_s - self._used_at > _LINGER_S or file_stamp(self._datadir.config_file) != self._config

    def poll(self) -> None:
        self.followed.send_due()
        self._connection.poll()
        for view in self._client.signing.values():
            view.resend_if_lost()
        self._report_if_down()
        self._announce_news()

    def send(self, requests: Sequence[RequestToSend]) -> None:
        self.followed.add(requests)
        self.poll()

    def close(self, wallet_id: bytes, request_ids: Sequence[bytes]) -> None:
        self.followed.forget(request_ids)
        closing, step = self._client.send_closes(wallet_id, request_ids, now(), os.urandom(32))
        self._connection.send(step)
        self._closings[closing] = time.monotonic() + _WITHDRAWING_S
        if closing.trouble:
            self._progress(WithdrawalUnsent(closing.trouble))
        self.poll()

    def forget(self, request_ids: Collection[bytes]) -> None:
        self.followed.forget(request_ids)
        self.poll()

    def disconnect(self) -> None:
        self._resources.close()

    def _announce_news(self) -> None:
        """Wake the workers if a request has changed since they asked, but only a few times a second."""
        if time.monotonic() < self._announce_at:
            self._announce_at = min(self._announce_at, time.monotonic() + _ANNOUNCE_AFTER_S)
            return
        self._announce_at = math.inf
        if self.followed.has_news():
            wake_log_watches(self._datadir)

    def _report_if_down(self) -> None:
        states = {link.state for link in self._connection.coordinators()}
        self.other_releases = tuple(self._client.members.mismatches().values())
        if self._connection.are_all_refused():
            if not self.is_reported_down:
                error = self._connection.release_error(self._client.coordinator)
                self._progress(ServiceTrouble(self._connection.where, error.code, f"is refused: {error}"))
            self.is_reported_down = True
        elif LinkState.CONNECTED.value in states:
            self._reached_at, self.is_reported_down = time.monotonic(), False
        elif not self.is_reported_down and time.monotonic() - self._reached_at > CONNECT_S:
            self.is_reported_down = True
            is_refused = states == {LinkState.REFUSED.value}
            code, reason = (
                (
                    "unknown-device",
                    "does not know this device; is it of another cluster, or was it removed?",
                )
                if is_refused
                else ("coordinator-unreachable", "cannot be reached; open payments wait for it")
            )
            self._progress(ServiceTrouble(self._connection.where, code, reason))
