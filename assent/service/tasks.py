"""A thread that runs functions one at a time, for objects that only one thread may use."""

from __future__ import annotations

import socket
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread
from typing import Any

__all__ = ["TaskThread"]


class TaskThread:
    """Like a `ThreadPoolExecutor` with one thread, except that a slow task does not delay the exit of the process."""

    def __init__(self, name: str) -> None:
        self._queue = SimpleQueue[tuple[Callable[[], Any], Future[Any]]]()
        self._idle: Callable[[], None] | None = None
        self._waker: socket.socket | None = None
        Thread(target=self._run, name=name, daemon=True).start()

    def submit[Result](self, task: Callable[[], Result]) -> Future[Result]:
        """Queue a function, and return the future of its result. It is skipped if that future is cancelled in time."""
        future = Future[Result]()
        self._queue.put((task, future))
        if self._waker is not None:
            with suppress(BlockingIOError):  # it is readable already
                self._waker.send(b"\0")
        return future

    def between_tasks(self, work: Callable[[int], None]) -> None:
        """Call `work` whenever no task waits. It must return once the given descriptor is readable, and not raise."""
        reader, writer = socket.socketpair()
        reader.setblocking(False)
        writer.setblocking(False)

        def idle() -> None:
            work(reader.fileno())
            with suppress(BlockingIOError):
                reader.recv(4096)

        def begin() -> None:
            self._idle = idle

        self._waker = writer
        self.submit(begin)

    def _run(self) -> None:
        while True:
            while self._idle is not None and self._queue.empty():
                self._idle()
            task, future = self._queue.get()
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(task())
                except Exception as error:
                    future.set_exception(error)
