"""A thread that runs functions one at a time, for objects that only one thread may use."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from queue import SimpleQueue
from threading import Thread
from typing import Any, TypeVar

__all__ = ["TaskThread"]

_Result = TypeVar("_Result")


class TaskThread:
    """Like a `ThreadPoolExecutor` with one thread, except that a slow task does not delay the exit of the process."""

    def __init__(self, name: str) -> None:
        self._queue = SimpleQueue[tuple[Callable[[], Any], Future[Any]]]()
        Thread(target=self._run, name=name, daemon=True).start()

    def submit(self, task: Callable[[], _Result]) -> Future[_Result]:
        """Queue a function, and return the future of its result. It is skipped if that future is cancelled in time."""
        future = Future[_Result]()
        self._queue.put((task, future))
        return future

    def _run(self) -> None:
        while True:
            task, future = self._queue.get()
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(task())
                except Exception as error:
                    future.set_exception(error)
