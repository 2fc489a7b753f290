"""Sends the messages that wait for one destination. A crash between sending one and storing that repeats it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass
from datetime import UTC, datetime

from msgspec import json

from assent._client.deliveries.channels import publish, run_command
from assent._client.deliveries.posting import NotConfirmed, Poster
from assent._client.retrying import Retry, ServiceTrouble
from assent._device.notifications.desktop import desktop_command
from assent._device.notifications.settings import Destination, Source
from assent._device.notifications.state import Announced, Message
from assent.events import Progress
from cluster.admin.dates import local_date
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["Outbox", "send", "send_test"]

_LONGEST_RETRY_S = 60.0

_PAUSES_MS = (5_000, 60_000, 600_000, 3_600_000, 6 * 3_600_000, 24 * 3_600_000)
"""The pauses of a message that the destination has had but not confirmed. Each try may have notified somebody."""

_LATE_MS = 120_000
_DROPPED = "messages-dropped"


@dataclass(frozen=True, slots=True)
class _Notice:
    message: Message
    device: str
    text: str
    needs_reply: bool
    is_urgent: bool

    def body(self) -> bytes:
        message = self.message
        fields = {"type": message.type, "timestamp": datetime.fromtimestamp(message.at_ms / 1000, UTC)}
        return json.encode({**fields, "device": self.device, "data": message.data, "text": self.text})


def send(destination: Destination, message: Message, device: str, now_ms: int) -> None:
    """Send a message in the name of a device, or raise NotDelivered."""
    late = f", {local_date(message.at_ms, with_zone=True)}" if now_ms - message.at_ms > _LATE_MS else ""
    notice = _Notice(
        message, device, f"[{device}{late}] {message.text}", message.needs_reply, message.is_urgent
    )
    entry = destination.entry
    if destination.source is Source.DESKTOP:
        run_command(desktop_command(notice.text, is_urgent=message.is_urgent), notice)
    elif entry.ntfy is None:
        run_command(entry.command, notice)
    else:
        with closing(Poster(destination.datadir, entry.ntfy)) as poster:
            publish(poster, entry.token, notice)


def send_test(destination: Destination, home: DataDir, now_ms: int) -> None:
    """Send a test from the device in `home`, or raise NotDelivered."""
    message = Message("test", {}, "This is a test. This device's notifications arrive here.", at_ms=now_ms)
    send(destination, message, read_config(home).name, now_ms)


class Outbox:
    """Sends one destination's messages. `changing` guards `known`, and stores it afterwards. `deliver` may be slow."""

    def __init__(
        self,
        progress: Progress,
        name: str,
        known: Announced,
        changing: Callable[[], AbstractContextManager[None]],
        deliver: Callable[[Message, int], None],
    ) -> None:
        self._progress, self._name, self._known = progress, name, known
        self._changing, self._deliver = changing, deliver
        self._retry = Retry(_LONGEST_RETRY_S)

    def step(self, now_ms: int) -> bool:
        """Send the oldest message that is due, and return True if the destination has accepted one."""
        known = self._known
        if not self._retry.is_due or (message := self._next(now_ms)) is None:
            return False
        try:
            self._deliver(message, now_ms)
        except Exception as error:
            trouble = ServiceTrouble.of(f"notifying {self._name}", error)
            self._retry.postpone()
            self._retry.report(self._progress, trouble)
            with self._changing():
                known.trouble = trouble.reason
                if isinstance(error, NotConfirmed):
                    self._postpone(message, now_ms)
            return False
        self._retry = Retry(_LONGEST_RETRY_S)
        with self._changing():
            self._remove(message)
            known.trouble = ""
            for postponed in known.waiting:  # the cause may have been an outage, which has ended
                postponed.due_ms = 0
        return True

    def _next(self, now_ms: int) -> Message | None:
        known = self._known
        if known.dropped and not known.waiting:
            with self._changing():
                text = f"{known.dropped:,} notifications may not have arrived. See `assent pending`."
                known.queue(Message(_DROPPED, {"count": known.dropped}, text, is_urgent=True, at_ms=now_ms))
                known.dropped = 0
        # A pause that ends too far ahead began before the clock was set back.
        due = (m for m in tuple(known.waiting) if not now_ms < m.due_ms <= now_ms + _PAUSES_MS[m.tries - 1])
        return min(due, key=lambda message: message.tries, default=None)

    def _postpone(self, message: Message, now_ms: int) -> None:
        if message.tries < len(_PAUSES_MS):
            message.due_ms = now_ms + _PAUSES_MS[message.tries]
            message.tries += 1
        elif message.type == _DROPPED:
            message.due_ms = now_ms + _PAUSES_MS[-1]
        else:
            self._remove(message)
            self._known.dropped += 1

    def _remove(self, message: Message) -> None:
        self._known.waiting = [other for other in self._known.waiting if other is not message]
