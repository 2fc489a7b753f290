"""The main loop of the wallet service, which has the client's key but no key share.

It serves the control socket, and starts a thread for each wallet whose payments have changed. Everything that can wait
for the network runs in another thread. The process may be killed at any moment: the record log has all that matters.
"""

from __future__ import annotations

import fcntl
import os
import select
import signal
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from threading import Thread

from msgspec.structs import replace

from assent._client.datadir.file_watch import FileWatch, wake_log_watches
from assent._client.datadir.store_use import former_stores_file
from assent._client.keeping import may_drive, unlock_store
from assent._client.retrying import Retry, ServiceTrouble
from assent._device.monitoring.service_status import ServiceStatus, StoreContact
from assent.events import Progress
from assent.service.call_listener import CallListener
from assent.service.changes import LogWatch
from assent.service.completing import start_completing
from assent.service.devices import DeviceRequests
from assent.service.driving import drive_wallet
from assent.service.members import start_following
from assent.service.optional_parts import OptionalParts
from assent.service.requests import OpenRequests
from assent.service.scanning import Scanners
from assent.service.service_socket import ServiceSocket
from assent.service.status import StatusBoard
from assent.service.stops import start_keeping_stops
from assent.service.store_watch import StoreWatch
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import ControlServer, Deferred, Reply, Request
from cluster.process.device_connection import check_member
from cluster.process.party import opened
from cluster.protocol.keys.seed import Keys, Seed
from cluster.protocol.roster.roster import Roster

__all__ = ["serve"]

_IDLE_MS, _ANSWERING_MS = 500, 20
"""How long the loop waits for the control socket, according to what else it must look at."""

_LOOK_AT_ALL_S = 600.0
"""How often every wallet is looked at, for changes that leave no record, such as a recovered swap."""

_READ_EVERY_S = 1.0
_LONGEST_RETRY_S, _LONGEST_CHANNEL_RETRY_S = 60.0, 5.0


def serve(
    progress: Progress,
    datadir: DataDir,
    seed: Seed,
    control: ServiceSocket,
    on_ready: Callable[[], None],
    is_stopped: Callable[[], bool],
) -> None:
    """Finish the open payments of the client in `datadir`, and answer devices' requests, until `is_stopped()`.

    This also returns when the client's state store, role or log has changed. Threads that use the old log are then
    still alive, so the caller must replace the process.

    Raises:
        StateError: another wallet service runs for this client, or the data directory cannot be opened.
        AuthenticationError: the client has been removed from the cluster.
    """
    with _only_service(datadir):
        datadir.open()
        watch = StoreWatch(datadir)
        if not may_drive(datadir):
            _stand_by(progress, datadir, seed.keys(datadir.network), control, on_ready, is_stopped)
            return
        with opened(datadir, "client") as party:
            keys = party.keys(seed)
            if party.roster is not None:
                check_member(party)
        _start_telling_former_stores(progress, datadir, keys)
        contact = _start_keeper(progress, datadir, keys) if watch.has_store else lambda: None
        if not watch.has_changed():
            _drive(
                progress,
                datadir,
                keys,
                contact,
                control,
                on_ready,
                lambda: is_stopped() or watch.has_changed(),
            )


def _start_telling_former_stores(progress: Progress, datadir: DataDir, keys: Keys) -> None:
    if exists(former_stores_file(datadir)):
        from assent.service.store_keeper import tell_former_stores

        Thread(target=tell_former_stores, args=(progress, datadir, keys), daemon=True).start()


def _start_keeper(progress: Progress, datadir: DataDir, keys: Keys) -> Callable[[], StoreContact | None]:
    from assent.service.store_keeper import StoreKeeper

    unlock_store(datadir, keys)
    keeper = StoreKeeper(progress, datadir)
    keeper.start()
    return lambda: keeper.contact


def _stand_by(
    progress: Progress,
    datadir: DataDir,
    keys: Keys,
    control: ServiceSocket,
    on_ready: Callable[[], None],
    is_stopped: Callable[[], bool],
) -> None:
    from assent.service.standby import Standby

    unlock_store(datadir, keys)
    _start_telling_former_stores(progress, datadir, keys)
    with (
        closing(Standby(progress, datadir, keys)) as standby,
        control.serving(standby.answer) as server,
        closing(_Sleeper(datadir, server)) as sleeper,
    ):
        standby.listen()
        standby.watch.start()
        on_ready()
        while not is_stopped() and standby.step():
            sleeper.pause(_IDLE_MS)
            server.service()


def _drive(
    progress: Progress,
    datadir: DataDir,
    keys: Keys,
    contact: Callable[[], StoreContact | None],
    control: ServiceSocket,
    on_ready: Callable[[], None],
    is_over: Callable[[], bool],
) -> None:
    board = StatusBoard(progress)
    parts = OptionalParts(board.report, datadir, keys, board.start_check.is_running)
    parts.start()
    start_completing(progress, datadir, keys)
    requests = OpenRequests(progress, datadir, keys)
    requests.start()
    wallets = _Wallets(progress, datadir, keys, requests, parts, board)
    start_following(progress, datadir, keys)
    start_keeping_stops(progress, datadir, keys)
    devices = DeviceRequests(progress, datadir, keys, wallets.roster)
    answer = _control_handler(progress, datadir, devices, lambda: replace(wallets.status(), store=contact()))
    with (
        control.serving(answer) as server,
        closing(parts),
        closing(CallListener(progress, datadir, keys, wallets.roster, devices.submit)),
        closing(_Sleeper(datadir, server)) as sleeper,
    ):
        on_ready()
        while not is_over():
            parts.start()
            wallets.start_workers()
            if devices.is_busy:
                sleeper.pause(_ANSWERING_MS)
            else:
                must_look = parts.stopped or contact() is not None  # a new role leaves no local record
                sleeper.rest(0.0 if must_look else wallets.rests_until())
            devices.deliver()
            server.service()


def _control_handler(
    progress: Progress, datadir: DataDir, devices: DeviceRequests, status: Callable[[], ServiceStatus]
) -> Callable[[Request], Reply | Deferred]:
    scanners = Scanners(progress, datadir)

    def answer(request: Request) -> Reply | Deferred:
        match request.get("do"):
            case "scan":
                return scanners.answer(request)
            case "status":
                return status()
            case "keep":
                from assent._client.stored_log.uploader import answer_keep

                return answer_keep(datadir, request)
        return devices.accept(request)

    return answer


@contextmanager
def _only_service(datadir: DataDir) -> Iterator[None]:
    descriptor = os.open(
        datadir.path / "service.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600
    )
    with os.fdopen(descriptor, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise StateError(
                f"{datadir.path}: the wallet service is already running; `assent stop` stops it",
                code="datadir-in-use",
            ) from None
        yield


class _Sleeper:
    """Waits in the main thread. The control socket or a signal ends any wait."""

    def __init__(self, datadir: DataDir, server: ControlServer) -> None:
        self._server, self._log = server, FileWatch.of_log(datadir)
        self._signals, self._writer = socket.socketpair()
        self._writer.setblocking(False)
        self._earlier = signal.set_wakeup_fd(self._writer.fileno(), warn_on_full_buffer=False)

    def pause(self, timeout_ms: float, *more: int) -> list[int]:
        """Wait, also for `more` descriptors, and return those that are ready."""
        poll = select.poll()
        for descriptor, flags in self._server.pollables():
            poll.register(descriptor, flags)
        for descriptor in (self._signals.fileno(), *more):
            poll.register(descriptor, select.POLLIN)
        ready = [descriptor for descriptor, _ in poll.poll(timeout_ms)]
        if self._signals.fileno() in ready:
            self._signals.recv(64)
        return ready

    def rest(self, until_s: float) -> None:
        """Wait for a new record, or until the monotonic time `until_s`."""
        left_ms, log = 1000 * (until_s - time.monotonic()), self._log.descriptor
        has_caller = len(self._server.pollables()) > 1  # its connection has deadlines
        if log is None or has_caller or left_ms <= _IDLE_MS:
            self.pause(_IDLE_MS)
        elif self.pause(left_ms, log) == [log]:
            self.pause(_IDLE_MS / 2)  # the writer still holds the lock, and more records often follow
        self._log.reset()

    def close(self) -> None:
        signal.set_wakeup_fd(self._earlier)
        for part in (self._log, self._signals, self._writer):
            part.close()


class _Wallets:
    """Keeps one thread running for each wallet that may have work."""

    def __init__(
        self,
        progress: Progress,
        datadir: DataDir,
        keys: Keys,
        requests: OpenRequests,
        parts: OptionalParts,
        board: StatusBoard,
    ) -> None:
        self._parts = parts
        self._progress, self._datadir, self._keys, self._requests = progress, datadir, keys, requests
        self._log, self._retry = LogWatch(datadir), Retry(_LONGEST_RETRY_S)
        self._working: set[bytes] = set()
        """The wallets that have a thread. Each thread removes its own."""
        self._with_channels: set[bytes] = set()
        self._changed: set[bytes] = set()
        self._look_at_all_at = self._read_at = 0.0
        self.board = board

    def status(self) -> ServiceStatus:
        has_coordinator = self._requests.has_coordinator
        if self._log.is_receiver and (channels := self.board.channels()):  # it needs no other than the host
            has_coordinator = channels[0].has_host
        status = self.board.status(self._working.copy(), has_coordinator=has_coordinator)
        return replace(status, stopped=self._parts.stopped, other_releases=self._requests.other_releases)

    def roster(self) -> Roster | None:
        return self._log.roster

    def rests_until(self) -> float:
        return self._look_at_all_at if self._log.is_current else 0.0

    def start_workers(self) -> None:
        # While every wallet has a thread, the log can only tell of a new wallet.
        is_urgent = not self._log.wallet_ids <= self._working
        if self._retry.is_due and (is_urgent or time.monotonic() >= self._read_at):
            self._read_at = time.monotonic() + _READ_EVERY_S
            self._follow_log()
        self.board.start_check.expect(self._changed)
        # A thread that is alive may be about to end without having seen the change, so the wallet stays listed.
        for wallet_id in self._changed - self._working:
            self._changed.remove(wallet_id)
            self._working.add(wallet_id)
            Thread(target=self._work, args=(wallet_id,), daemon=True).start()
        for wallet_id in self._log.channel_wallet_ids - self._with_channels:
            self._with_channels.add(wallet_id)
            Thread(target=self._work_on_channels, args=(wallet_id,), daemon=True).start()

    def _follow_log(self) -> None:
        before = self._log.roster
        self._read_log()
        if self._log.removal is not None:
            raise self._log.removal
        if before is not None and self._log.roster is not before:
            self._requests.reconnect()
            wake_log_watches(self._datadir)

    def _read_log(self) -> None:
        all_of_them = time.monotonic() >= self._look_at_all_at
        try:
            self._changed |= self._log.changed_wallets(all_of_them=all_of_them)
        except Exception as error:
            self._retry.postpone()
            self._retry.report(self._progress, ServiceTrouble.of("record log", error))
            return
        self._retry = Retry(_LONGEST_RETRY_S)
        if all_of_them:
            self._look_at_all_at = time.monotonic() + _LOOK_AT_ALL_S

    def _work_on_channels(self, wallet_id: bytes) -> None:
        from assent._client.channels.offer_replies import OfferDesk
        from assent.service.channels import drive_channels

        desk = self._parts.desks.setdefault(wallet_id, OfferDesk(self._datadir))
        is_checking = self.board.start_check.is_running
        retry = Retry(_LONGEST_CHANNEL_RETRY_S)
        while True:
            try:
                drive_channels(
                    self.board.report, self._datadir, self._keys, wallet_id, self.roster, desk, is_checking
                )
                retry = Retry(_LONGEST_CHANNEL_RETRY_S)
            except Exception as error:
                retry.postpone()
                retry.report(
                    self._progress, ServiceTrouble.of(f"channels of wallet {wallet_id.hex()[:16]}", error)
                )
            retry.wait()

    def _work(self, wallet_id: bytes) -> None:
        try:
            self._drive(wallet_id)
        finally:
            self._working.remove(wallet_id)
            wake_log_watches(self._datadir)

    def _drive(self, wallet_id: bytes) -> None:
        retry = Retry(_LONGEST_RETRY_S)
        while True:
            try:
                drive_wallet(
                    self.board.report,
                    self._datadir,
                    self._keys,
                    self._requests,
                    lambda: self._parts.settings,
                    wallet_id,
                    self.roster,
                )
                return self.board.forget(wallet_id)
            except Exception as error:
                self.board.note_failure(wallet_id)
                retry.postpone()
                retry.report(self._progress, ServiceTrouble.of(f"wallet {wallet_id.hex()[:16]}", error))
            retry.wait()
