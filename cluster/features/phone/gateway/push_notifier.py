"""Notifies the people whose approval is needed, by Web Push and by running the `tell` command in config.yaml.

Neither kind of notification reveals anything about the request. The command runs as written, without a shell,
and gets only roster names, in its environment. Notifications are sent from a separate thread, so they never
block the coordinator.
"""

from __future__ import annotations

import os
import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from queue import Full, Queue

from cluster.features.phone.gateway.push import Push

__all__ = ["PushNotifier"]

MIN_INTERVAL_S = 60.0
"""Minimum seconds between two notifications to the same party."""

COMMAND_S = 30.0
"""Timeout of the `tell` command, in seconds."""

GRACE_S = 4.0
"""Seconds to wait before notifying, so that requests that nodes decide automatically cause no notification."""

NAMES = "ASSENT_AWAITED"
"""The environment variable that gives the `tell` command the names of those whose approval is needed."""


class PushNotifier:
    """Notifies people that a request needs their approval, once per request. Call `close` when done."""

    def __init__(
        self,
        names: Mapping[bytes, str],
        *,
        tell: Sequence[str] = (),
        push: Push | None = None,
        clock: Callable[[], float] = time.monotonic,
        on_trouble: Callable[[str], None] = lambda text: None,
    ) -> None:
        """Start the sender thread. `names` maps identity keys to names; `tell` is a notification command to run."""
        self._names, self._command, self._push = dict(names), tuple(tell), push
        self._clock, self._on_trouble = clock, on_trouble
        self._since: dict[tuple[bytes, bytes], float] = {}
        self._notified: set[tuple[bytes, bytes]] = set()
        self._last: dict[bytes, float] = {}
        self._queue: Queue[frozenset[bytes] | None] = Queue(16)
        self._thread = threading.Thread(target=self._run, name="push-notifier", daemon=True)
        self._thread.start()

    def attend(self, awaited: Mapping[bytes, frozenset[bytes]]) -> None:
        """Queue notifications, without blocking. `awaited` maps each request to the parties that must approve it."""
        now = self._clock()
        pairs = [(subject, party) for subject, people in awaited.items() for party in people]
        self._since = {pair: self._since.get(pair, now) for pair in pairs}
        self._notified &= self._since.keys()
        new = {
            party
            for (subject, party), since in self._since.items()
            if (subject, party) not in self._notified
            and now - since >= GRACE_S
            and now - self._last.get(party, -MIN_INTERVAL_S) >= MIN_INTERVAL_S
        }
        if not new:
            return
        with suppress(Full):  # the next call tries again
            self._queue.put_nowait(frozenset(new))
            self._notified |= {pair for pair in pairs if pair[1] in new}  # one notification covers them all
            self._last |= dict.fromkeys(new, now)

    def close(self) -> None:
        """Stop the thread, waiting at most a second for a notification in progress."""
        with suppress(Full):
            self._queue.put_nowait(None)
        self._thread.join(1)

    def _run(self) -> None:
        while (people := self._queue.get()) is not None:
            for party in sorted(people):
                self._notify(party)
            if self._command:
                self._run_command(sorted(self._names[party] for party in people if party in self._names))

    def _notify(self, party: bytes) -> None:
        try:
            if self._push is not None and self._push.knows(party) and not self._push.notify(party):
                self._on_trouble(
                    f"the push service rejected the notification for {self._names[party]}'s phone: "
                    f"{self._push.failure(party)}"
                )
        except Exception as error:
            self._on_trouble(f"cannot notify {self._names[party]}'s phone ({type(error).__name__})")

    def _run_command(self, names: Sequence[str]) -> None:
        try:
            done = subprocess.run(
                self._command,
                env={**os.environ, NAMES: " ".join(names)},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=COMMAND_S,
                check=False,
            )
        except (OSError, ValueError, subprocess.TimeoutExpired) as error:
            reason = getattr(error, "strerror", None) or type(error).__name__
            self._on_trouble(f"`tell` in config.yaml: {self._command[0]}: {str(reason).lower()}")
        else:
            if done.returncode:
                self._on_trouble(
                    f"`tell` in config.yaml: {self._command[0]} exited with code {done.returncode}"
                )
