"""Runs blocking work off the event loop, in long-lived threads, since an SQLite connection belongs to one thread."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread
from typing import Any

from cluster.errors import StateError

__all__ = ["WorkThread", "busy", "in_own_thread", "in_time", "settle", "stop_threads"]


_ANSWER_S = 30.0
_STOP_S = 2.0


def busy() -> StateError:
    """Return the error for a request that was not started, because too many others are waiting."""
    return StateError("too many requests are waiting; repeat this one in a moment", code="service-busy")


async def in_time[Result](future: asyncio.Future[Result]) -> Result:
    """Return a future's result. If that takes too long, cancel it and raise StateError."""
    timer = future.get_loop().call_later(_ANSWER_S, _give_up, future)
    try:
        return await future
    finally:
        timer.cancel()


async def in_own_thread[Result](task: Callable[[], Result]) -> Result:
    """Return the result of a function that limits its own time. The process can exit while it runs."""
    future: asyncio.Future[Result] = asyncio.get_running_loop().create_future()
    Thread(target=_carry_out, args=(task, future), daemon=True).start()
    return await future


def settle(future: asyncio.Future[Any], result: object) -> None:
    """Give a future its result or exception, unless nobody waits for it any more."""
    if future.done():
        return
    if isinstance(result, Exception):
        future.set_exception(result)
    else:
        future.set_result(result)


def _give_up(future: asyncio.Future[Any]) -> None:
    text = f"no result within {_ANSWER_S:g} s; the request may still take effect, so repeat it unchanged"
    settle(future, StateError(text, code="timed-out"))


class WorkThread:
    """Runs functions one at a time. At most `most_queued` may wait, and the thread starts with the first."""

    def __init__(self, name: str, most_queued: int) -> None:
        self._queue = SimpleQueue[tuple[Callable[[], object], asyncio.Future[Any] | None] | None]()
        self._thread, self._most_queued = Thread(target=self._work, name=name, daemon=True), most_queued

    async def run[Result](self, task: Callable[[], Result]) -> Result:
        """Return the function's result. Raise StateError if the queue is full, or if the result takes too long."""
        if self._queue.qsize() >= self._most_queued:
            raise busy()
        if self._thread.ident is None:
            self._thread.start()
        future: asyncio.Future[Result] = asyncio.get_running_loop().create_future()
        self._queue.put((task, future))
        return await in_time(future)

    def clean_up(self, task: Callable[[], object]) -> None:
        """Queue a function that must run even if the queue is full, and ignore its result."""
        self._queue.put((task, None))

    def stop(self) -> None:
        """End the thread once the queued functions have run, without waiting for that."""
        self._queue.put(None)

    def join(self, timeout_s: float) -> None:
        """Wait until the thread has ended, or until the timeout."""
        if self._thread.is_alive():
            self._thread.join(timeout_s)

    def _work(self) -> None:
        while (job := self._queue.get()) is not None:
            _carry_out(*job)


def stop_threads(threads: Sequence[WorkThread]) -> None:
    """End the threads and wait for their queued work, but briefly, since a chain backend may hang."""
    for thread in threads:
        thread.stop()
    end = time.monotonic() + _STOP_S
    for thread in threads:
        thread.join(max(0.0, end - time.monotonic()))


def _carry_out(task: Callable[[], object], future: asyncio.Future[Any] | None) -> None:
    if future is not None and future.done():
        return  # its caller was told to repeat it
    try:
        result = task()
    except Exception as error:
        result = error
    if future is not None:
        with suppress(RuntimeError):  # the server has stopped
            future.get_loop().call_soon_threadsafe(settle, future, result)
