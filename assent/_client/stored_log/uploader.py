"""The thread that uploads a client's log for all other threads of its process, so that their records share writes."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Protocol
from weakref import WeakSet

from msgspec import Struct, ValidationError, convert, to_builtins

from assent._client.datadir.stamps import log_stamp
from assent._client.datadir.store_use import NotKept, forget_store
from assent._client.pauses import pause_after
from assent._client.stored_log.continuity import Continuity
from assent._client.stored_log.faults import explained, not_kept
from assent._client.stored_log.remote import Remote, local_log
from assent._client.stored_log.uploading import Uploads
from cluster.errors import ClusterError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.witness import Witness
from cluster.process.control_socket import Request, control_call, process_at
from cluster.protocol.keys.seed import Keys

__all__ = ["KEEP_S", "Uploader", "answer_keep", "forget_uploader", "restart_uploader", "uploader_of"]

KEEP_S = 10.0
"""How long an act waits for the store before it is reported as pending."""

_RETRY_S = 1.0
"""How long after a failure only a caller who waits starts another upload."""

_FINISH_S = 2.0
_IDLE_S = 30.0


class Uploader:
    """Uploads on request. `trouble` is why the last upload failed, and `listeners` are called after each one."""

    def __init__(self, datadir: DataDir, earlier: Uploader | None = None) -> None:
        self.datadir = datadir
        self.access: Access = Access() if earlier is None else earlier.access
        self.is_restarted = earlier is not None
        self._id = os.urandom(8).hex()
        self.trouble: NotKept | None = None
        self.listeners: list[Callable[[], None]] = []
        self._uploads = Uploads(datadir, Continuity(datadir.database))
        self._remote: Remote | None = None
        self._changed = threading.Condition()
        self._thread: threading.Thread | None = None
        self._height = -1
        """How many records the store has confirmed to this process. The mark file may be a restored one."""
        self._wanted = self._started = self._finished = self._succeeded = 0
        """The numbers of the last uploads that reached these stages."""
        self._retry_at = 0.0
        self._is_closed = False
        self._has_not_waited = False

    def unlock(self, keys: Keys) -> None:
        """Give the uploader the client's keys."""
        self.access.own = keys

    @property
    def keys(self) -> Keys:
        """The client's keys. Raises NotKept if this process has none."""
        if (keys := self.access.keys) is None:
            raise NotKept(
                "the state store can be reached only with the passphrase or through the wallet service; "
                "give the passphrase, or run `assent run`",
                code="store-pending",
            )
        return keys

    def keep(self, height: int | None, *, fresh: bool = False) -> None:
        """Wait until the store holds the first `height` records, or all present ones. Raise NotKept otherwise."""
        self._uploads.check_writer()
        self._prompt_if_needed()
        if height is None:
            height = Witness.head_in(log_stamp(self.datadir)).height
            fresh = fresh or not height  # the witness file cannot be read
        with self._changed:
            if not fresh and self._height >= height:
                return
            number = self._request()

            def is_done() -> bool:
                return self._height >= height and (not fresh or self._succeeded >= number)

            self._changed.wait_for(lambda: is_done() or self._finished >= number, KEEP_S)
            if not is_done():
                raise not_kept(self.trouble or TimeoutError(f"no answer in {KEEP_S:.0f} s; try again later"))

    def is_kept(self, height: int) -> bool:
        """Return True if the store holds the first `height` records. Otherwise start an upload, without waiting."""
        try:
            self._uploads.check_writer()
        except NotKept:
            return False
        with self._changed:
            self._has_not_waited |= self._height < height
            if self._height < height and time.monotonic() >= self._retry_at:
                self._request()
            return self._height >= height

    def finish(self) -> None:
        """Try briefly to upload the records of acts that did not wait, without which a new writer would be held."""
        if not self._has_not_waited:
            return
        height = Witness.head_in(log_stamp(self.datadir)).height
        with suppress(ClusterError), self._changed:
            self._has_not_waited = False
            self._uploads.check_writer()
            if self._height < height:
                number = self._request()
                self._changed.wait_for(lambda: self._finished >= number, _FINISH_S)

    def holds(self, height: int) -> bool:
        """Act as `is_kept`, but start no upload."""
        return self._height >= height and self.is_kept(height)

    def is_outdated(self) -> bool:
        """Return True if the local log has been replaced, so that this uploader confirms nothing more."""
        return self._uploads.is_outdated()

    def answer(self, request: KeepRequest) -> KeepReply:
        """Start an upload for another process, or say how it has ended. This never waits."""
        with self._changed:
            if request.uploader != self._id:
                return KeepReply(KeepRequest(self._id, self._request()))
            if self._finished < request.number:
                return KeepReply(request)
            if self.trouble is None:
                return KeepReply(request, self._height)
            return KeepReply(request, failure=(self.trouble.code, str(self.trouble)))

    def close(self) -> None:
        """End the thread after its present upload, without waiting for that."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def _prompt_if_needed(self) -> None:
        prompt = self.access.prompt
        if prompt is None or self.access.keys is not None or self._service_must_upload():
            return
        if threading.current_thread() is threading.main_thread():
            try:
                prompt()
            except ClusterError as error:
                raise not_kept(error) from error

    def _service_must_upload(self) -> bool:
        return self.access.keys is None and process_at(self.datadir.control_socket) != 0

    def _request(self) -> int:
        """Ask for an upload that starts after this call, and return its number."""
        self._wanted = self._started + 1
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name="state store", daemon=True)
            self._thread.start()
        self._changed.notify_all()
        return self._wanted

    def _run(self) -> None:
        while self._await_request():
            height, trouble = self._upload()
            with self._changed:
                self._finished = self._started
                self.trouble = trouble
                if trouble is None:
                    self._succeeded = self._started
                    self._retry_at = 0.0
                else:
                    self._retry_at = time.monotonic() + _RETRY_S
                self._height = height
                self._changed.notify_all()
            for listener in tuple(self.listeners):
                with suppress(Exception):  # its owner may have closed, and all acts need this thread
                    listener()

    def _await_request(self) -> bool:
        with self._changed:
            self._changed.wait_for(lambda: self._wanted > self._started or self._is_closed, _IDLE_S)
            if self._wanted > self._started and not self._is_closed:
                self._started += 1
                return True
            self._disconnect()
            self._thread = None
            return False

    def _upload(self) -> tuple[int, NotKept | None]:
        try:
            if self._service_must_upload():
                return self._upload_through_service(), None
            keys = self.keys
            self._remote = self._remote or Remote.open(self.datadir, keys)
            with explained(self._remote.store.where):
                return self._uploads.upload(self._remote), None
        except Exception as error:
            self._disconnect()
            trouble = not_kept(error)
            # A store that is only silent still holds what it confirmed.
            return self._height if trouble.code == "store-pending" else -1, trouble

    def _upload_through_service(self) -> int:
        """The service answers with a number, which stands for our records only if the log has only grown meanwhile."""
        with local_log(self.datadir) as log:
            seen = log.height
        height = upload_through_service(self.datadir, KEEP_S)
        with local_log(self.datadir):
            self._uploads.check_writer()
        return min(height, seen)

    def _disconnect(self) -> None:
        remote, self._remote = self._remote, None
        if remote is not None:
            with suppress(Exception):  # the connection has often failed already
                remote.close()


_UPLOADERS: dict[Path, Uploader] = {}
"""One for each data directory. What the store has confirmed since the start is a fact about the whole process."""

_MAKING = threading.RLock()
"""Only the `Continuity` that was made last sees the log, so its uploader must be the one in use."""


def uploader_of(datadir: DataDir) -> Uploader:
    """Return this process's uploader for a client."""
    with _MAKING:
        return _UPLOADERS.get(datadir.path) or _UPLOADERS.setdefault(datadir.path, Uploader(datadir))


def forget_uploader(datadir: DataDir) -> None:
    """Forget the keys and all confirmations, as at a start. Nothing that was read from the log may be in use."""
    forget_store(datadir)
    if (uploader := _UPLOADERS.pop(datadir.path, None)) is not None:
        uploader.close()


def restart_uploader(datadir: DataDir) -> Uploader:
    """Forget all confirmations but keep the keys, because the log has been replaced."""
    with _MAKING:
        earlier = uploader_of(datadir)
        uploader = _UPLOADERS[datadir.path] = Uploader(datadir, earlier)
    earlier.close()
    return uploader


def answer_keep(datadir: DataDir, request: Request) -> KeepReply:
    """Answer the control verb `keep` in the wallet service."""
    uploader = uploader_of(datadir)
    if uploader.access.keys is None:  # it would ask itself
        raise NotKept("the wallet service has not opened the store yet; try again", code="store-pending")
    try:
        return uploader.answer(convert(request, KeepRequest))
    except ValidationError as error:
        raise UsageError(f"invalid request: {error}") from None


# Where a process gets the keys of a client's store. They derive from the seed, and are never written to a file.


class KeyHolder(Protocol):
    """An object whose keys may be used for as long as it exists, such as those of an open `Wallet`."""

    store_keys: Keys | None


class Access:
    """`own` lasts as long as the process. `prompt` asks for the passphrase, and sets `own`."""

    def __init__(self) -> None:
        self.own: Keys | None = None
        self.prompt: Callable[[], object] | None = None
        self._holders = WeakSet[KeyHolder]()
        self._lock = threading.Lock()

    def borrow(self, holder: KeyHolder) -> None:
        """Use the keys of `holder` without keeping it alive."""
        with self._lock:
            self._holders.add(holder)

    @property
    def keys(self) -> Keys | None:
        """The client's keys, or None if this process has none now."""
        with self._lock:
            return self.own or next((holder.store_keys for holder in self._holders), None)


# Has the running wallet service upload for a command that has no passphrase.


class KeepRequest(Struct, frozen=True, tag="keep", tag_field="do"):
    """Asks for a new upload, or about the one that an earlier reply named. A restart changes the uploader's id."""

    uploader: str = ""
    number: int = 0


class KeepReply(Struct, frozen=True):
    """The confirmed `height`, or the code and text of a failure. With neither, ask `again`."""

    again: KeepRequest
    height: int | None = None
    failure: tuple[str, str] | None = None


def upload_through_service(datadir: DataDir, timeout_s: float) -> int:
    """Return how many records the store has confirmed in a write that began after this call."""
    request, started_s = KeepRequest(), time.monotonic()
    while (waited_s := time.monotonic() - started_s) < timeout_s:
        reply = convert(control_call(datadir.control_socket, to_builtins(request), timeout_s), KeepReply)
        if reply.height is not None:
            return reply.height
        if reply.failure is not None:
            code, text = reply.failure
            raise NotKept(text, code=code)
        request = reply.again
        time.sleep(pause_after(waited_s, 0.005, 0.2))
    raise TimeoutError("the wallet service still waits for it; try again later")
