"""Copies committed records to the state store in a background thread.

The node's event loop calls `offer`, `attend` and `fill`, which never wait for the store. The thread reads the
store's log head and waits until the loop has compared that head with the local log. The thread then sends one
write at a time, and retries each write until its outcome is known.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace

from cluster.errors import ClusterError, StateError
from cluster.io.state_store.batches import Position
from cluster.io.state_store.feed import Feed, RecordLog
from cluster.io.state_store.findings import Code, Empty, Finding, Seen, StoreFault, judge
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.protocol import StateStore, StoreDamaged, VersionConflict
from cluster.io.state_store.reading import look
from cluster.io.state_store.writing import Attempt, Writer
from cluster.protocol.messages.states import StoreState
from cluster.protocol.records.log import Head, Record

__all__ = ["Mirror", "RetryDelays"]

WRITE_BYTES = 512 * 1024
"""The maximum size of one write. A larger record is written alone."""

FLUSH_S = 3.0
"""How long a node that is shutting down waits for queued records to be written."""


@dataclass(frozen=True, slots=True)
class RetryDelays:
    """The initial and maximum delay before the thread retries after a failure."""

    first_s: float = 1.0
    most_s: float = 60.0


@dataclass(frozen=True, slots=True)
class _State:
    """The upload thread's latest status. It is immutable, so the event loop can read it without a lock."""

    confirmed: Mark
    phase: StoreState = StoreState.LOOKING
    trouble: str = ""
    trouble_ms: int = 0
    finding: Finding | None = None


class Mirror:
    """Uploads a node's records to its encrypted remote backup (state store) in a background thread."""

    def __init__(
        self,
        opens: Callable[[], StateStore],
        where: str,
        writer: Writer,
        start: Head,
        marks: MarkFile,
        *,
        tell: Callable[[str], None] = lambda text: None,
        patience: RetryDelays | None = None,
    ) -> None:
        """Set up the mirror. The thread starts in `begin`.

        Args:
            opens: connects to the store. The thread calls it again after each failure.
            where: the store's location, for display.
            writer: encrypts the objects to write.
            start: the current local log head.
            marks: the local file for the last log head that the store confirmed.
            tell: receives a message when the store becomes unreachable, recovers, or proves inconsistent.
            patience: the retry delays.
        """
        self._opens = opens
        self._where = where
        self._writer = writer
        self._start = start
        self._marks = marks
        self._tell = tell
        self._reported = ""
        self._patience = patience or RetryDelays()
        self._feed = Feed()
        self._state = _State(marks.read())
        self._seen: Seen | Empty | Finding | None = None
        self._looked = threading.Event()
        self._judged = threading.Event()
        self._stopping = threading.Event()
        self._position = Position()
        self._taken: tuple[Record, ...] = ()
        self._attempt: Attempt | None = None
        self._tried = threading.Event()
        self._thread = threading.Thread(target=self._run, name="state-store", daemon=True)

    # Called by the node's loop.

    def begin(self, chain: RecordLog, bound_s: float, slow_s: float = 0.0) -> None:
        """Start the thread and wait up to `bound_s` for its first read of the store.

        If no request has failed by then, wait up to `slow_s` more for the first attempt to end.
        Raise StateError if the store is damaged or inconsistent with the local record log.
        """
        self._thread.start()
        if not self._looked.wait(bound_s):
            self._tried.wait(slow_s)
        self.attend(chain)
        finding = self._state.finding
        if finding is not None:
            self.close()
            raise StateError(finding.line(self._where))

    def offer(self, records: Sequence[Record], height: int) -> None:
        """Queue newly committed records for upload. `height` is the number of the first of them."""
        self._feed.offer(records, height)

    def attend(self, chain: RecordLog) -> None:
        """Check the remote backup, report changes in its status, and queue more records for upload.

        Raise StateError if the backup shows that the local records are outdated or forked. The node must then
        not sign.
        """
        if self._looked.is_set() and not self._judged.is_set():
            self._decide(chain)
        finding = self._state.finding
        if finding is not None and finding.fatal:
            raise StateError(finding.line(self._where))
        self._report_changes()
        self._feed.fill(chain)

    def fill(self, chain: RecordLog) -> bool:
        """Queue the next records from disk for upload. Return False if none are left or the queue is full."""
        return self._feed.fill(chain)

    @property
    def copied(self) -> int:
        """The number of records that the store has confirmed."""
        return self._state.confirmed.head.height

    def facts(self, height: int) -> dict[str, object] | None:
        """Return the remote backup's status for `assent status`. `height` is the number of local records."""
        state = self._state
        finding = state.finding
        return {
            "where": self._where,
            "store_id": self._writer.sealer.store_id,
            "state": state.phase,
            "confirmed": state.confirmed.head.height,
            "behind": height - state.confirmed.head.height,
            "trouble": state.trouble,
            "trouble_since_ms": state.trouble_ms,
            "finding": None
            if finding is None
            else {"code": finding.code.value, "text": finding.line(self._where)},
        }

    def close(self, flush_s: float = FLUSH_S) -> None:
        """Stop the thread, after waiting up to `flush_s` for queued records to be written."""
        self._feed.finish()
        self._judged.set()
        if self._thread.is_alive():
            self._thread.join(flush_s)
        self._stopping.set()

    def _report_changes(self) -> None:
        """Report once when the store becomes unreachable, recovers, or proves inconsistent."""
        state = self._state
        problem = state.trouble if state.finding is None else state.finding.line(self._where)
        if bool(problem) != bool(self._reported) or (state.finding is not None and problem != self._reported):
            self._tell(problem or f"state store {self._where}: writes are confirmed again")
        self._reported = problem

    def _decide(self, chain: RecordLog) -> None:
        seen = self._seen
        assert seen is not None  # the thread sets it before `_looked`
        mark = self._state.confirmed
        finding = (
            seen
            if isinstance(seen, Finding)
            else judge(seen, self._start, chain.hash_at, mark, self._writer.cluster_id)
        )
        if finding is not None:
            self._halt(finding)
        else:
            self._confirm(self._position)
            self._feed.start_at(self._position.end.height)
        self._judged.set()

    # Run by the mirror thread.

    def _run(self) -> None:
        wait_s = self._patience.first_s / 2
        while not self._stopping.is_set():
            before = self._state.confirmed
            try:
                with closing(self._opens()) as store:
                    self._serve(store)
                return
            except StoreFault as fault:
                self._report_finding(fault.finding)
                return
            except StoreDamaged as damaged:
                self._report_finding(Finding(Code.DAMAGED, str(damaged)))
                return
            except ClusterError as error:
                self._record_failure(str(error))
            except Exception as error:
                # A bug must show as a failure, not as a healthy store. Omit its message, which could contain
                # secrets.
                self._record_failure(f"bug: {type(error).__name__}")
            finally:
                self._tried.set()
            if self._feed.finished:
                return
            moved = self._state.confirmed != before
            wait_s = self._patience.first_s if moved else min(2 * wait_s, self._patience.most_s)
            self._stopping.wait(wait_s)

    def _serve(self, store: StateStore) -> None:
        if not self._looked.is_set():
            self._seen, self._position = look(store, self._writer.sealer, self._start)
            self._looked.set()
            self._tried.set()
        self._judged.wait()
        while self._state.finding is None and not self._stopping.is_set():
            if self._attempt is None and not self._prepare(store):
                if self._feed.finished:
                    return
                continue
            self._write(store)

    def _prepare(self, store: StateStore) -> bool:
        """Build the next write from the queued records. Return False if there are none."""
        # A deletion reads the store. If that fails, the same records are prepared again.
        records = self._taken = self._taken or self._feed.take(WRITE_BYTES, wait_s=1.0)
        if records:
            self._attempt = self._writer.deleting(store, self._position, records, time.time_ns() // 1_000_000)
        self._taken = ()
        return bool(records)

    def _write(self, store: StateStore) -> None:
        """Upload the prepared batch of records. If the call fails, the same upload is tried again later."""
        attempt = self._attempt
        assert attempt is not None  # set by `_prepare`
        try:
            store.put_objects(attempt.items)
        except VersionConflict:
            # Either an earlier try succeeded and its reply was lost, or another writer changed the store.
            self._conflict(store, attempt)
        if self._state.finding is None:
            self._attempt = None
            self._position = attempt.position
            self._confirm(attempt.position)

    def _conflict(self, store: StateStore, attempt: Attempt) -> None:
        seen, actual = look(store, self._writer.sealer, attempt.position.end)
        expected = attempt.position
        if actual == expected:
            return
        if isinstance(seen, Empty):
            finding = Finding(
                Code.EMPTY, f"the store held {self._position.end.height} records and is empty now"
            )
        elif actual == self._position:
            finding = Finding(Code.MIXED, "the store holds batches that its head object does not list")
        elif actual.head_version > self._position.head_version or self._diverges(seen, actual.end, expected):
            finding = Finding(
                Code.FORKED, f"another writer changed the store at record {self._position.end.height}"
            )
        else:
            confirmed, stored = self._position.end.height, actual.end.height
            finding = Finding(Code.STALE, f"the store had {confirmed} records and now has {stored}")
        self._halt(finding)

    def _diverges(self, seen: Seen, end: Head, expected: Position) -> bool:
        """Return True if a hash mismatch proves that the backup has records which this node did not write.

        True stops the node, so weaker signs do not count: a malicious server could fake them by replaying old
        uploads.
        """
        if end.height > expected.end.height:
            return seen.through != expected.end.hash
        for batch in (self._position.last, expected.last):
            count = end.height - batch.first
            if 0 <= count <= len(batch.kept):
                return batch.begin.after(batch.records[:count]) != end
        return False

    def _confirm(self, position: Position) -> None:
        mark = Mark(position.head_version, position.end)
        self._state = _State(mark, StoreState.FOLLOWING)
        if mark.known:
            try:
                self._marks.write(mark)
            except OSError as error:
                self._record_failure(f"{self._marks.path}: {(error.strerror or '').lower()}")

    def _record_failure(self, text: str) -> None:
        since_ms = self._state.trouble_ms or time.time_ns() // 1_000_000
        self._state = replace(self._state, trouble=text, trouble_ms=since_ms)

    def _report_finding(self, finding: Finding) -> None:
        """Hand a problem found in the remote backup from the upload thread to the node's event loop."""
        if self._looked.is_set():
            self._halt(finding)
        else:
            self._seen = finding
            self._looked.set()

    def _halt(self, finding: Finding) -> None:
        self._state = replace(self._state, phase=StoreState.HALTED, finding=finding)
