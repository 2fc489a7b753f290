"""Rings at those who are waited for: by Web Push at their phones, and by a command that the owner named.

Neither says more than that something waits. The command is started as it was written, by no shell; only names of the
roster are added, in its environment. All of it happens in a thread of its own: the coordinator never waits for it.
"""

from __future__ import annotations

import os
import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from queue import Full, Queue

from cluster.gateway.push import Push

__all__ = ["PushNotifier"]

AGAIN_S = 60.0
"""Nobody is rung more often, however much waits."""

COMMAND_S = 30.0
"""So long the owner's command may take."""

GRACE_S = 4.0
"""So long is waited first: nobody is rung for what machines decide alone."""

NAMES = "ASSENT_AWAITED"
"""The environment variable with the names of those who are waited for."""


class PushNotifier:
    """Knows for what it rang at whom; `close` it."""

    def __init__(
        self,
        names: Mapping[bytes, str],
        *,
        tell: Sequence[str] = (),
        push: Push | None = None,
        clock: Callable[[], float] = time.monotonic,
        on_trouble: Callable[[str], None] = lambda text: None,
    ) -> None:
        """`names` are those of the roster, by identity key; `tell` is the command, () for none."""
        self._names, self._tell, self._push = dict(names), tuple(tell), push
        self._clock, self._on_trouble = clock, on_trouble
        self._since: dict[tuple[bytes, bytes], float] = {}
        self._rung: set[tuple[bytes, bytes]] = set()
        self._last: dict[bytes, float] = {}
        self._queue: Queue[frozenset[bytes] | None] = Queue(16)
        self._thread = threading.Thread(target=self._run, name="bell", daemon=True)
        self._thread.start()

    def attend(self, awaited: Mapping[bytes, frozenset[bytes]]) -> None:
        """Look at what waits, and for whom, and ring where that is new; never waits."""
        now = self._clock()
        pairs = [(thing, who) for thing, people in awaited.items() for who in people]
        self._since = {pair: self._since.get(pair, now) for pair in pairs}
        self._rung &= self._since.keys()
        new = {
            who
            for (thing, who), since in self._since.items()
            if (thing, who) not in self._rung
            and now - since >= GRACE_S
            and now - self._last.get(who, -AGAIN_S) >= AGAIN_S
        }
        if not new:
            return
        with suppress(Full):  # then with the next look
            self._queue.put_nowait(frozenset(new))
            self._rung |= {pair for pair in pairs if pair[1] in new}  # one ring is for all that waits now
            self._last |= dict.fromkeys(new, now)

    def close(self) -> None:
        """Ring no more; what is under way may end by itself."""
        with suppress(Full):
            self._queue.put_nowait(None)
        self._thread.join(1)

    def _run(self) -> None:
        while (people := self._queue.get()) is not None:
            for who in sorted(people):
                self._ring(who)
            if self._tell:
                self._call(sorted(self._names[who] for who in people if who in self._names))

    def _ring(self, who: bytes) -> None:
        try:
            if self._push is not None and self._push.knows(who) and not self._push.ring(who):
                self._on_trouble(
                    f"the push service of {self._names[who]}'s phone did not take the message: "
                    f"{self._push.failure(who)}"
                )
        except Exception as error:
            self._on_trouble(f"{self._names[who]}'s phone could not be rung ({type(error).__name__})")

    def _call(self, names: Sequence[str]) -> None:
        try:
            done = subprocess.run(
                self._tell,
                env={**os.environ, NAMES: " ".join(names)},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=COMMAND_S,
                check=False,
            )
        except (OSError, ValueError, subprocess.TimeoutExpired) as error:
            reason = getattr(error, "strerror", None) or type(error).__name__
            self._on_trouble(f"`tell` in config.yaml: {self._tell[0]}: {str(reason).lower()}")
        else:
            if done.returncode:
                self._on_trouble(f"`tell` in config.yaml: {self._tell[0]} ended with {done.returncode}")
