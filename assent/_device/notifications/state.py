"""Stores what each destination has been told and what waits for it, so that a restart repeats and loses nothing."""

from __future__ import annotations

from collections import Counter

from msgspec import DecodeError, Struct, json

from assent._device.notifications.presence import state_file
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private

__all__ = ["MAX_WAITING", "Announced", "Message", "Told", "read_state", "store_state"]

MAX_WAITING = 200
"""The most messages that wait for one destination."""

_MAX_FILE_BYTES = 64 * 1024 * 1024


class Message(Struct, omit_defaults=True):
    """One notification. A command gets `data` beside the text.

    Attributes:
        at_ms: when it was queued.
        tries: how often the destination has had it without confirming it. It waits until `due_ms` after that.
    """

    type: str
    data: object
    text: str
    needs_reply: bool = False
    is_urgent: bool = False
    at_ms: int = 0
    tries: int = 0
    due_ms: int = 0


class Told(Struct, omit_defaults=True):
    """When a message was queued. If it was about something open, `due_ms` is the first date known for that."""

    at_ms: int
    was_open: bool = False
    due_ms: int | None = None


class Announced(Struct):
    """One destination's progress.

    Attributes:
        since_ms: nothing that ended before this is news.
        first: with `mark`, the place in the node's log, as in `GetNews`.
        raised: the conditions that it was told of and that have not ended, each with the message about its end.
        client_role: the role that the device's client last had in a state store, or "".
        dropped: how many messages were given up since it was last told of that.
        trouble: why the last try failed, or "".
        is_served: False for a desktop that the last notifier did not have.
    """

    since_ms: int
    first: int = 0
    mark: str = ""
    told: dict[str, Told] = {}
    raised: dict[str, Message | None] = {}
    client_role: str = ""
    waiting: list[Message] = []
    dropped: int = 0
    trouble: str = ""
    is_served: bool = True

    def queue(self, message: Message) -> None:
        """Add a message. If too many wait, drop the oldest of the commonest type, so that a flood hides no other."""
        self.waiting.append(message)
        if len(self.waiting) > MAX_WAITING:
            [(commonest, _)] = Counter(waiting.type for waiting in self.waiting).most_common(1)
            self.waiting.remove(next(waiting for waiting in self.waiting if waiting.type == commonest))
            self.dropped += 1


def read_state(home: DataDir) -> dict[str, Announced]:
    """Return the progress of each destination, by its id. Raise StateError if it cannot be read."""
    if not exists(file := state_file(home)):
        return {}
    try:
        return json.decode(read_private(file, max_bytes=_MAX_FILE_BYTES), type=dict[str, Announced])
    except (DecodeError, UnicodeDecodeError):
        raise StateError(f"{file}: is damaged", code="subscriptions-damaged") from None


def store_state(home: DataDir, encoded: bytes) -> None:
    """Replace the progress of all destinations with its JSON."""
    write_private(state_file(home), encoded)
