"""Decides when a state that comes and goes, such as an alarm or a silent peer, has lasted long enough to be told.

A condition ends only after it has been absent for a time in which it could have been seen. Otherwise every restart
would end and repeat each alarm.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum

from assent._device.notifications.state import Message

__all__ = ["Condition", "Lasting", "Witness"]

_OVER_AFTER_S = 60.0

_ALARM_OVER_AFTER_S = 600.0
"""A node that has restarted takes minutes to raise some alarms again, and must not send them a second time."""


class Witness(StrEnum):
    """What must work for a condition to be seen. While it does not, the condition cannot end."""

    DEVICE = "device"
    NODE = "node"
    PEERS = "peers"
    SERVICE = "service"
    WRITER = "writer"
    ALARMS = "alarms"


@dataclass(frozen=True, slots=True)
class Condition:
    """Something that is wrong now. `witness` and `name` identify it.

    Attributes:
        after_s: how long it must last to be told.
        end: the message about its end, if it has one.
        missing: the name of the silent node, if it is about one.
    """

    witness: Witness
    name: str
    message: Message
    after_s: float = 0.0
    end: Message | None = None
    missing: str = ""
    wallet: str | None = None

    @property
    def key(self) -> str:
        """The key under which it is stored."""
        return f"{self.witness} {self.name}"


class Lasting:
    """Follows the conditions from look to look, by a monotonic clock."""

    def __init__(self) -> None:
        self._now_s = 0.0
        self._present: dict[str, tuple[Condition, float]] = {}
        self._seen_s: dict[str, float] = {}
        self._working_since_s: dict[str, float] = {}

    def note(self, conditions: Iterable[Condition], working: Collection[Witness], now_s: float) -> None:
        """Take the result of a look."""
        began_s = {(key, found.after_s): since_s for key, (found, since_s) in self._present.items()}
        self._now_s = now_s
        self._present = {
            found.key: (found, began_s.get((found.key, found.after_s), now_s)) for found in conditions
        }
        self._working_since_s = {witness: self._working_since_s.get(witness, now_s) for witness in working}
        recent = {key: at_s for key, at_s in self._seen_s.items() if now_s - at_s < _ALARM_OVER_AFTER_S}
        self._seen_s = recent | dict.fromkeys(self._present, now_s)

    def due(self) -> Iterator[Condition]:
        """Yield the conditions that have lasted long enough."""
        return (found for found, since_s in self._present.values() if self._now_s - since_s >= found.after_s)

    def is_over(self, key: str) -> bool:
        """Return True if a condition has been absent for long enough, while it could have been seen."""
        witness = key.partition(" ")[0]
        if (working_since_s := self._working_since_s.get(witness)) is None:
            return False
        absent_s = self._now_s - max(working_since_s, self._seen_s.get(key, working_since_s))
        return absent_s >= (_ALARM_OVER_AFTER_S if witness == Witness.ALARMS else _OVER_AFTER_S)
