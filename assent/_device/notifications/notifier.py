"""The notifier's loop. It only reads the other processes' control sockets, so no destination can delay them.

It is a process of its own because a node must not fork while it has nonces, and because it parses strangers' replies
and runs programs, which nothing with a key should do.
"""

from __future__ import annotations

import math
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cache, partial
from threading import Event, Lock, Thread

from msgspec import Struct, ValidationError, convert, json

from assent._client.retrying import Retry, ServiceTrouble
from assent._device.monitoring.missing_nodes import staying_on
from assent._device.monitoring.readings import device_parties, read_parties
from assent._device.notifications.announcer import Announcer
from assent._device.notifications.conditions import Lasting
from assent._device.notifications.deaths import read_deaths
from assent._device.notifications.findings import conditions_of, settings_fault, witnesses_of
from assent._device.notifications.outbox import Outbox, send
from assent._device.notifications.presence import notifier_lock, state_file
from assent._device.notifications.settings import DESKTOP, Destination, NotifyingDevice, destinations_of
from assent._device.notifications.state import Announced, Message, read_state, store_state
from assent.events import Progress
from cluster.admin.control.member_requests import ListMembers
from cluster.admin.control.news_requests import GetNews, News
from cluster.admin.control.requests import Request
from cluster.errors import ClusterError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private
from cluster.process.control_socket import control_call
from cluster.process.settings.config import read_config

__all__ = ["Notifier", "run_notifier"]

_NEWS_EVERY_S, _STATUS_EVERY_S = 3.0, 15.0
_NOTES_EVERY_S = 600.0
_ANSWER_S = 10.0
_LAST_WORDS_S = 3.0

_NODE_AWAY = {"not-running", "control-timeout", "control-connection-lost"}
"""The codes of a node that is starting or stopping. If that lasts, it is a condition."""

_PARTS_PER_STEP = 25
"""How much of a long log one step reads, so that the other messages do not wait for all of it."""

_FIRST_LOOK_MS = 86_400_000
"""The furthest that a destination without stored progress looks back."""


def run_notifier(progress: Progress, datadir: DataDir, pause: Callable[[float], bool]) -> None:
    """Notify until `pause`, which waits for some seconds, returns True. Raise StateError if a notifier runs already."""
    with notifier_lock(NotifyingDevice.of(datadir).home, 2):
        notifier = Notifier(progress, datadir)
        notifier.step(time.monotonic(), _now_ms())
        while not pause(_NEWS_EVERY_S):
            notifier.step(time.monotonic(), _now_ms())
        notifier.finish(_now_ms())


@dataclass(slots=True)
class _Served:
    """A destination with the thread that sends to it."""

    destination: Destination
    known: Announced
    wake: Event = field(default_factory=Event)
    is_removed: bool = False


class Notifier:
    """Queues what is due for a device's destinations, and runs a thread for each. Call `step` again and again."""

    def __init__(self, progress: Progress, datadir: DataDir) -> None:
        self._progress, self._datadir = progress, datadir
        self._device = NotifyingDevice.of(datadir)
        self._name = read_config(self._device.home).name
        self._lock, self._lasting = Lock(), Lasting()
        self._served: dict[str, _Served] = {}
        self._failures = defaultdict[str, Retry](partial(Retry, 0))
        self._status_at_s = self._notes_until_s = 0.0
        self._computers: dict[frozenset[str], Collection[str]] = {}
        self._stored = b""
        self._is_damaged = self._has_fault = False
        try:
            self._state = read_state(self._device.home)
        except StateError as error:  # a repeated message does less harm than silence during a time to object
            self._state, self._is_damaged = {}, True
            progress(ServiceTrouble("notifier", error.code, f"{error}; the last day's messages are repeated"))
        self._take_old_state()

    def step(self, now_s: float, now_ms: int) -> None:
        """Look at the device once. A part that fails is logged, and holds up no other."""
        with self._reporting("settings"):
            self._follow_settings(now_ms)
        with self._reporting("processes"), self._announcing(now_ms) as announcers:
            deaths = read_deaths(self._device.home)
            for announcer in announcers:
                announcer.tell_deaths(deaths)
        if self._served and now_s >= self._status_at_s:
            self._status_at_s = now_s + _STATUS_EVERY_S
            with self._reporting("status"):
                self._tell_status(now_s, now_ms)
        if self._served and self._device.node is not None:
            with self._reporting("news"):
                self._tell_news(self._device.node, now_ms)

    def finish(self, now_ms: int) -> None:
        """Queue why the device has stopped, if it has failed, and give the destinations a moment."""
        self._status_at_s = math.inf
        self.step(0.0, now_ms)
        until_s = time.monotonic() + _LAST_WORDS_S
        while any(served.known.waiting for served in self._served.values()) and time.monotonic() < until_s:
            time.sleep(0.05)

    def _follow_settings(self, now_ms: int) -> None:
        self._device = NotifyingDevice.of(self._datadir)
        found = destinations_of(self._device)
        self._has_fault = bool(found.faults)
        wanted = {destination.id: destination for destination in found.usable}
        with self._changing():
            # While a file has a fault, its destinations go on as they were.
            for key in () if found.faults else self._state.keys() - wanted.keys():
                if (served := self._served.pop(key, None)) is not None:
                    served.is_removed = True
                self._state[key].is_served = False
                if served is not None or key != DESKTOP:  # a later start may have a graphical session again
                    del self._state[key]
            for key, destination in wanted.items():
                if key not in self._served:
                    self._serve(destination, now_ms)
                self._served[key].destination = destination
            self._is_damaged = False
        if found.faults:
            raise found.faults[0]

    def _serve(self, destination: Destination, now_ms: int) -> None:
        since_ms = max(0 if self._is_damaged else destination.added_ms, now_ms - _FIRST_LOOK_MS)
        served = _Served(destination, self._state.setdefault(destination.id, Announced(since_ms)))
        served.known.is_served = True
        self._served[destination.id] = served
        Thread(target=self._send_all, args=(served,), daemon=True).start()

    def _outbox(self, served: _Served) -> Outbox:
        def deliver(message: Message, now_ms: int) -> None:
            send(served.destination, message, self._name, now_ms)

        return Outbox(self._progress, served.destination.name, served.known, self._changing, deliver)

    def _send_all(self, served: _Served) -> None:
        outbox = self._outbox(served)
        while not served.is_removed:
            served.wake.clear()
            if not outbox.step(_now_ms()):
                served.wake.wait(_NEWS_EVERY_S)

    def _tell_status(self, now_s: float, now_ms: int) -> None:
        readings = read_parties(device_parties(self._device.home), needs_service=False)
        conditions = [*conditions_of(readings, partial(self._staying_on, now_s))]
        conditions += [settings_fault()] if self._has_fault else []
        self._lasting.note(conditions, witnesses_of(readings), now_s)
        role = next((reading.store.role for reading in readings if reading.store), "")
        with self._announcing(now_ms) as announcers:
            for announcer in announcers:
                announcer.tell_conditions(self._lasting)
                if role != "behind":  # it has yet to learn which it is
                    announcer.tell_role(role)

    def _staying_on(self, now_s: float, names: Collection[str]) -> Collection[str]:
        if (key := frozenset(names)) not in self._computers or now_s >= self._notes_until_s:
            self._computers = {key: staying_on(self._device.home, names)}
            self._notes_until_s = now_s + _NOTES_EVERY_S
        return self._computers[key]

    def _tell_news(self, node: DataDir, now_ms: int) -> None:
        members, client = _ask(node, ListMembers()), self._device.client
        own_client = ""
        with self._reporting("client"):
            own_client = "" if client is None else read_config(client).name
        news_from = cache(lambda first, mark: _ask(node, GetNews(first, mark)))
        for served in self._served.values():
            announcer = Announcer(served.destination, served.known, now_ms)
            with self._changing():
                announcer.tell_members(members)
            for _ in range(_PARTS_PER_STEP):
                news: News = news_from(served.known.first, served.known.mark)
                with self._changing():
                    announcer.tell_news(news, own_client)
                    if not news.more:
                        announcer.forget_old(news, members)
                        break

    @contextmanager
    def _announcing(self, now_ms: int) -> Iterator[list[Announcer]]:
        with self._changing():
            yield [Announcer(served.destination, served.known, now_ms) for served in self._served.values()]

    @contextmanager
    def _changing(self) -> Iterator[None]:
        """Guard the state, store it if it has changed, and then wake the senders. A full disk must not silence them."""
        with self._lock:
            yield
            if (encoded := json.encode(self._state)) != self._stored:
                with self._reporting("storing"):
                    store_state(self._device.home, encoded)
                    self._stored = encoded
                for served in self._served.values():
                    served.wake.set()

    @contextmanager
    def _reporting(self, part: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            trouble = ServiceTrouble.of(f"notifier's {part}", error)
            if trouble.code not in _NODE_AWAY:
                self._failures[part].report(self._progress, trouble)
        else:
            self._failures.pop(part, None)

    def _take_old_state(self) -> None:
        if (client := self._device.client) is None or exists(state_file(self._device.home)):
            return
        from assent_migrations.announcements import FILES, by_destination

        with suppress(ClusterError, OSError, ValidationError):
            old = by_destination(*(read_private(client.path / name, max_bytes=2**26) for name in FILES))
            self._state = convert(old, dict[str, Announced])
            store_state(self._device.home, json.encode(self._state))
            (client.path / FILES[0]).unlink()


def _ask[Reply: Struct](node: DataDir, request: Request[Reply]) -> Reply:
    return request.parse_reply(control_call(node.control_socket, request.to_json(), _ANSWER_S))


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
