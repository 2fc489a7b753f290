"""Lets any number of a server's replies wait for the state store, without a thread for each."""

from __future__ import annotations

import time
from concurrent.futures import Future, wait
from contextlib import suppress
from threading import Lock, Thread
from typing import TYPE_CHECKING, NamedTuple

from assent._client.datadir.stamps import file_stamp, log_stamp
from assent._client.keeping import NotKept, must_keep
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.witness import Witness

if TYPE_CHECKING:
    from assent._client.payment_state.events.event_log import WalletEvent

__all__ = ["NOT_PAID", "StoreGate", "public_text", "says_not_paid"]

NOT_PAID = frozenset({"withdrawn", "failed", "cancelled"})
"""The statuses after which somebody may pay in another way. Reporting one needs a fresh answer of the store."""

_SOON_S = 1.0


class _Waiter(NamedTuple):
    height: int
    fresh: bool
    result: Future[None]


class StoreGate:
    """Ask it once a reply is made, and send that only if the store confirms. Any thread may use it."""

    def __init__(self, datadir: DataDir) -> None:
        self.datadir = datadir
        self._role_file = datadir.store_role_file
        self._config_file = datadir.config_file
        self._setting: tuple[object, bool] = (None, False)
        self._lock = Lock()
        self._waiting: list[_Waiter] = []
        self._is_working = False
        self._unanswered_since_s: float | None = None

    @property
    def is_on(self) -> bool:
        """True if the client has a store now. Otherwise every future is done at once."""
        has_role, stamp = exists(self._role_file), file_stamp(self._config_file)
        if has_role or self._setting != (stamp, False):
            with suppress(ClusterError):  # whatever opens the log reports an invalid config.yaml
                self._setting = stamp, must_keep(self.datadir)
        return has_role or self._setting[1]

    def check_writer(self) -> None:
        """Raise NotKept if this directory knows that it is not the writer. This does not ask the store."""
        if self.is_on:
            from assent._client.stored_log.uploading import Uploads

            Uploads(self.datadir).check_writer()

    def started(self) -> Future[None]:
        """Return a future that is done once the store has shown this process that its log is not an old copy."""
        return self._confirmation(0, fresh=False) if self.is_on else _done()

    def kept(self, *, fresh: bool = False) -> Future[None]:
        """Act as `keeping.keep_all`, but return a future."""
        if not self.is_on:
            return _done()
        height = Witness.head_in(log_stamp(self.datadir)).height
        return self._confirmation(height, fresh=fresh or not height)  # 0: the witness file cannot be read

    def is_kept_soon(self, *, fresh: bool = False) -> bool:
        """Return True if `kept` succeeds promptly. While a write hangs, callers wait for one second in all."""
        result, since_s = self.kept(fresh=fresh), self._unanswered_since_s
        wait([result], _SOON_S if since_s is None else max(0.0, since_s + _SOON_S - time.monotonic()))
        return result.done() and result.exception() is None

    def _confirmation(self, height: int, *, fresh: bool) -> Future[None]:
        from assent._client.stored_log.uploader import uploader_of

        if not fresh and uploader_of(self.datadir).holds(height):
            return _done()
        result = Future[None]()
        result.set_running_or_notify_cancel()  # a caller that leaves cannot cancel it under the thread
        with self._lock:
            if not self._is_working:
                Thread(target=self._work, name="store gate", daemon=True).start()
                self._is_working = True
            self._waiting.append(_Waiter(height, fresh, result))
        return result

    def _work(self) -> None:
        from assent._client.stored_log.faults import not_kept
        from assent._client.stored_log.uploader import uploader_of

        while group := self._take(ends_if_empty=True):
            self._unanswered_since_s = time.monotonic()
            try:
                height = max(waiter.height for waiter in group)
                uploader_of(self.datadir).keep(height, fresh=any(waiter.fresh for waiter in group))
            except Exception as error:
                self._unanswered_since_s = None
                for waiter in group + self._take(ends_if_empty=False):  # those would wait as long again
                    waiter.result.set_exception(not_kept(error))
            else:
                self._unanswered_since_s = None
                for waiter in group:
                    waiter.result.set_result(None)

    def _take(self, *, ends_if_empty: bool) -> list[_Waiter]:
        with self._lock:
            group, self._waiting = self._waiting, []
            self._is_working = bool(group) or not ends_if_empty
        return group


def says_not_paid(event: WalletEvent) -> bool:
    """Return True if an event reports that a payment, a loop out or an invoice has ended unpaid."""
    is_stopped = event.payment is not None and event.payment.status in NOT_PAID
    return is_stopped or event.type in ("invoice.cancelled", "loop_out.failed")


def public_text(error: NotKept) -> str:
    """Return what a remote caller is told. The error's own text names the store and the writer's machine."""
    if error.code == "not-writer":
        return "this wallet service is a standby; repeat the request unchanged at the writer"
    return "the wallet's state store has not confirmed this; it may still take effect, so repeat it unchanged"


def _done() -> Future[None]:
    result = Future[None]()
    result.set_result(None)
    return result
