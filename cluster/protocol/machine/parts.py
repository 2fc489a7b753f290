"""How a feature plugs into a node or a coordinator: it adds a `Part`, which gets messages, records and time."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from enum import Enum, auto

from cluster.errors import StateError
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import Body

Receive = Callable[[Message, Turn], None]

Guard = Callable[[], AbstractContextManager[None]]
"""Surrounds the loading of code, and turns a failure into a StateError (`LateImports.guarded`)."""

RESTART_NEEDED = "restart-needed"


class Pace(Enum):
    """When a part's `tick` runs."""

    DUE = auto()
    """At a deadline and after an event, but not for the messages of a signing session."""
    EARLY = auto()
    """In every step, before the machine's last timers."""
    LATE = auto()
    """At the end of every step."""


class Part:
    """What a feature adds to a machine. A subclass overrides the methods that it needs."""

    kinds: frozenset[Kind] = frozenset()
    quiet: frozenset[Kind] = frozenset()
    """Those of `kinds` that leave the other timers asleep, as a signing session's messages do."""
    pace = Pace.DUE

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a verified message of one of `kinds`. Raise BadMessage if it is invalid."""

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record, after the core has taken it."""

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of this part that a snapshot may archive."""
        return True

    def tick(self, turn: Turn) -> int | None:
        """Do what is due, and return the next deadline on the monotonic clock, or None."""
        return None


@dataclass(frozen=True)
class Feature[M]:
    """Tells a machine how to load a part: at once, or when `is_needed(machine, wallet_id)` holds for a wallet.

    A part gets no record from before it was loaded. So if it keeps records, a wallet must need it from the start.
    """

    name: str
    load: Callable[[M], Part]
    is_needed: Callable[[M, bytes], bool] | None = None


class Parts[M]:
    """One machine's table from message kind to handler, and its parts: the features' in their order, then the rest."""

    def __init__(self, machine: M, features: Iterable[Feature[M]], guard: Guard = nullcontext) -> None:
        self._machine, self.features, self.guard = machine, tuple(features), guard
        self.receivers: dict[Kind, Receive] = {}
        self.quiet: set[Kind] = set()
        self.loaded: dict[str, Part] = {}
        """The part of each loaded feature, by the feature's name."""
        self.failed: list[Feature[M]] = []
        """The needed features whose code did not load. None is tried again, since it has missed records."""
        self._parts: list[Part] = []

    def route(self, kinds: Iterable[Kind], receive: Receive) -> None:
        """Pass messages of these kinds to `receive`. Raise ValueError if one of them has a handler already."""
        added = dict.fromkeys(kinds, receive)
        if taken := [kind.name for kind in added if kind in self.receivers]:
            raise ValueError(f"two handlers own the message kind {taken[0]}")
        self.receivers |= added

    def add[P: Part](self, part: P, place: int | None = None) -> P:
        """Add a part, by default after all others, and return it."""
        self.route(part.kinds, part.receive)
        self.quiet |= part.quiet
        self._parts.insert(len(self._parts) if place is None else place, part)
        return part

    def find[P: Part](self, part_type: type[P]) -> P | None:
        """Return the part of this type, or None if there is none."""
        return next((part for part in self._parts if isinstance(part, part_type)), None)

    def load_needed(self, wallet_ids: Iterable[bytes] = ()) -> None:
        """Load the features that are always on, and those that one of these wallets needs."""
        place = 0
        for feature in self.features:
            if feature.name not in self.loaded and feature not in self.failed:
                needed = feature.is_needed
                if needed is None or any(needed(self._machine, wallet_id) for wallet_id in wallet_ids):
                    self._load(feature, place)
            place += feature.name in self.loaded

    def load_now(self, name: str) -> bool:
        """Load a feature that keeps no records, when it is first used. Return False if it is absent or did not load."""
        place = 0
        for feature in self.features:
            if feature.name == name and name not in self.loaded and feature not in self.failed:
                self._load(feature, place)
            place += feature.name in self.loaded
        return name in self.loaded

    def _load(self, feature: Feature[M], place: int) -> None:
        try:
            with self.guard():
                part = feature.load(self._machine)
        except (ImportError, StateError) as error:
            if isinstance(error, StateError) and error.code != RESTART_NEEDED:
                raise
            self.failed.append(feature)
        else:
            self.loaded[feature.name] = self.add(part, place)

    def missing_text(self) -> str:
        """Return which features did not load, for the owner, or ""."""
        names = " and ".join(feature.name for feature in self.failed)
        return names and f"the code for {names} did not load, as after an upgrade"

    def lacks(self, wallet_id: bytes) -> bool:
        """Return True if a feature that the wallet needs did not load."""
        return any(each.is_needed is None or each.is_needed(self._machine, wallet_id) for each in self.failed)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Pass a new or replayed record to every part."""
        for part in self._parts:
            part.apply(entry, wallet_id)

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False if the part that owns a record lets a snapshot archive it."""
        return all(part.needs(entry, wallet_id) for part in self._parts)

    def tick(self, pace: Pace, turn: Turn) -> list[int | None]:
        """Run the timers of one pace, and return their deadlines."""
        return [part.tick(turn) for part in self._parts if part.pace is pace]
