"""The wallet service of a directory that is not the writer. It opens no wallet, and connects to no coordinator."""

from __future__ import annotations

import time
from concurrent.futures import Future
from contextlib import ExitStack, closing, suppress
from functools import partial
from threading import Thread

from assent._client.keeping import may_drive, uses_store
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.settings.service_config import read_service_config
from assent._client.stored_log.faults import explained
from assent._client.stored_log.remote import Remote
from assent._client.stored_log.role import Role, read_role, standby_text
from assent._client.takeover.starting import begin
from assent._device.monitoring.service_status import ServiceStatus, StoreContact
from assent.events import Event, Progress
from assent.service.tasks import TaskThread
from cluster.errors import ClusterError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import Reply, Request
from cluster.protocol.keys.seed import Keys

__all__ = ["Standby"]

_LONGEST_RETRY_S = 10.0

_LOOK_EVERY_S = 15.0
_SILENT_S = 60.0


class StandingBy(Event, frozen=True):
    """The service does nothing until its directory is the writer."""

    def describe(self) -> str:
        """Return what ends that."""
        return "this is a standby; the wallet service waits for `assent client take-over`"


class Standby:
    """Takes the store's log if the local one is behind, and tells callers that this is not the writer."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: Keys) -> None:
        self._progress = progress
        self._datadir = datadir
        self._keys = keys
        self._thread = TaskThread("standby")
        self._taking: Future[None] | None = None
        self._retry = Retry(_LONGEST_RETRY_S)
        self._contact = StoreContact()
        self._role: Role | None = None
        self._listener = ExitStack()
        self.watch = WriterWatch(progress, datadir, keys)

    def listen(self) -> None:
        """Answer health checks on the API's port. The API refuses every token here, before it reads the log."""
        try:
            if (config := read_service_config(self._datadir).http) is not None:
                from assent.http.server import serving_http

                self._listener.enter_context(serving_http(self._progress, self._datadir, self._keys, config))
        except ClusterError as error:
            self._progress(ServiceTrouble.of("HTTP API", error))

    def answer(self, request: Request) -> Reply:
        """Answer `status` on the control socket, and refuse all else."""
        if request.get("do") == "status":
            contact = self.watch.contact if self._role is Role.STANDBY else self._contact
            return ServiceStatus({}, None, store=contact)
        if "errand" in request:  # the coordinator and the device must look for the writer
            raise StateError("the wallet service here is a standby", code="not-running")
        raise StateError(standby_text(read_role(self._datadir)), code="not-writer")

    def step(self) -> bool:
        """Do what is due without waiting. Return False once the directory is the writer, or has left the store."""
        role = read_role(self._datadir).role
        if self._taking is not None and self._taking.done():
            self._note(self._taking.exception())
            self._taking = None
        with suppress(ClusterError):  # config.yaml is being edited
            if not uses_store(self._datadir) or may_drive(self._datadir):
                return False
        if role is Role.BEHIND and self._taking is None and self._retry.is_due:
            self._taking = self._thread.submit(partial(begin, self._datadir, self._progress))
        if role is Role.STANDBY and self._role is not role:
            self._progress(StandingBy())
        self._role = role
        return True

    def close(self) -> None:
        """Stop listening."""
        self._listener.close()

    def _note(self, error: BaseException | None) -> None:
        self._contact = StoreContact()
        self._retry.postpone()
        if isinstance(error, Exception) and read_role(self._datadir).role is Role.BEHIND:
            trouble = ServiceTrouble.of("state store", error)
            self._contact = StoreContact(False, trouble.code, trouble.reason)
            self._retry.report(self._progress, trouble)


# Lets a standby see whether the store answers, and whether the writer still writes to it every few seconds.


class WriterWatch:
    """Only reads the store. `contact` is the result of the last look."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: Keys) -> None:
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._version: int | None = None
        self._since_s = 0.0
        self.contact = StoreContact()

    def start(self) -> None:
        """Start the thread, which runs until the process ends."""
        Thread(target=self._run, name="writer watch", daemon=True).start()

    def step(self, now_s: float) -> None:
        """Read the version of the store's head, over a new connection, so that the login is tested too."""
        try:
            with closing(Remote.open(self._datadir, self._keys)) as remote, explained(remote.store.where):
                version = remote.head_version()
        except Exception as error:
            trouble = ServiceTrouble.of("state store", error)
            if trouble.code != self.contact.code:
                self._progress(trouble)
            self._version = None  # the writer cannot be blamed for this time
            self.contact = StoreContact(code=trouble.code, trouble=trouble.reason)
            return
        is_silent = self.contact.is_writer_silent
        if version != self._version:
            is_silent = None if self._version is None else False
            self._version, self._since_s = version, now_s
        elif now_s - self._since_s >= _SILENT_S:
            is_silent = True
        self.contact = StoreContact(is_writer_silent=is_silent)

    def _run(self) -> None:
        while True:
            self.step(time.monotonic())
            time.sleep(_LOOK_EVERY_S)
