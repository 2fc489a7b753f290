"""Tells each entry of `notify`, once, of the news of the node on this device.

The node's log keeps what happened while the service was stopped. A message is sent before it is stored as sent, so a
crash between the two repeats it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from msgspec import json

from assent._client.deliveries.announced import Announced, Told, read_announced, store_announced
from assent._client.deliveries.subscriptions import find_subscriptions
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.settings.service_config import NotifyConfig
from assent.events import Progress
from assent.service.delivery.posting import NotDelivered
from cluster.admin.member_replies import MemberChange, MembersShown
from cluster.admin.news_requests import News, NewsItem
from cluster.errors import StateError, one_line

__all__ = ["Announcement", "Announcer", "Outlook"]

LATE_AFTER_MS = 15 * 60_000
"""How long after its date a proposal may still wait. Each node counts the time from when it received it."""

_KEPT_MS = 90 * 86_400_000
"""How long a sent message is remembered, once the log has been read past it."""

_FIRST_LOOK_MS = 86_400_000
"""How far an entry looks back if it has no stored progress, as after an upgrade."""

_LONGEST_RETRY_S = 600.0
_STORE_EVERY_RECORDS = 1_000
_MISSING = "node-missing"


@dataclass(frozen=True, slots=True)
class Announcement:
    """One message. A command gets `data` beside the text."""

    type: str
    data: object
    text: str
    needs_reply: bool = False

    def body(self) -> bytes:
        """Return the message as JSON."""
        fields = {"type": self.type, "timestamp": datetime.now(UTC), "data": self.data, "text": self.text}
        return json.encode(fields)


@dataclass(frozen=True, slots=True)
class Outlook:
    """What the node knows now. `news` answers `GetNews`, and `heard` names the peers that are not silent."""

    news: Callable[[int, str], News]
    members: MembersShown
    missing: Sequence[str]
    heard: Sequence[str]
    now_ms: int


class Announcer:
    """Sends the messages that are due through `send`, which raises NotDelivered. Call `step` again and again."""

    def __init__(
        self,
        progress: Progress,
        directory: Path,
        entries: Sequence[NotifyConfig],
        send: Callable[[NotifyConfig, Announcement], None],
        now_ms: int,
    ) -> None:
        self._progress, self._directory, self._send = progress, directory, send
        try:
            stored = read_announced(directory)
        except StateError as error:  # a repeated message does less harm than silence during a time to object
            stored = {}
            progress(ServiceTrouble("notify", error.code, f"{error}; the last day's messages are repeated"))
        self._channels: list[tuple[NotifyConfig, Announced, Retry]] = []
        self._announced: dict[str, Announced] = {}
        for entry, subscription in zip(entries, find_subscriptions(directory, entries), strict=True):
            if subscription is not None:
                since_ms = max(min(subscription.wallets.values()), now_ms - _FIRST_LOOK_MS)
                known = stored.get(subscription.id) or Announced(since_ms)
                self._announced[subscription.id] = known
                self._channels.append((entry, known, Retry(_LONGEST_RETRY_S)))
        if self._announced != stored:
            self._store()

    def step(self, outlook: Outlook) -> None:
        """Serve each entry. One that fails keeps its place, and holds up no other."""
        for number, (entry, known, retry) in enumerate(self._channels, 1):
            if retry.is_due:
                try:
                    self._serve(entry, known, outlook)
                    retry.restart()
                except NotDelivered as error:
                    retry.postpone()
                    self._progress(ServiceTrouble(f"notify {number}", error.code, str(error)))

    def _serve(self, entry: NotifyConfig, known: Announced, outlook: Outlook) -> None:
        def tell(key: str, message: Announcement, told: Told | None = None) -> None:
            if key not in known.told:
                self._send(entry, message)
                known.told[key] = told or Told(outlook.now_ms)
                self._store()

        self._forget_returned(known, outlook.heard)
        for name in (name for name in outlook.missing if name not in entry.often_off):
            tell(f"{_MISSING} {name}", _missing(name, outlook.members.me))
        for change in (
            change for change in outlook.members.changes if change.refused and not change.in_force
        ):
            message = Announcement("member-change", change, _member_text(change), needs_reply=True)
            tell(f"member-change {change.id} {' '.join(change.refused)}", message)
            known.told.setdefault(f"member-change {change.id}", Told(outlook.now_ms, was_open=True))
        present = set[str]()
        for item, data in self._items(known, outlook):
            if entry.only.wallets and item.wallet not in (None, *entry.only.wallets):
                continue
            key, is_open = f"{item.type} {item.id}", item.state == "open"
            present.add(key)
            if is_open or item.at_ms >= known.since_ms:
                text = item.text if entry.amounts else item.discreet_text or item.text
                message = Announcement(item.type, data, one_line(text), needs_reply=is_open)
                tell(key, message, Told(outlook.now_ms, is_open, item.due_ms))
            if key in known.told and self._has_missed(item, known.told[key], outlook.now_ms):
                tell(f"{key} {item.state}", Announcement("date-missed", data, one_line(item.missed_text)))
        _forget_old(known, present, outlook.now_ms)

    def _items(self, known: Announced, outlook: Outlook) -> Iterator[tuple[NewsItem, object]]:
        """Yield each item with its data, and move on in the log once the caller has taken all of a part."""
        for change in (change for change in outlook.members.changes if not change.in_force):
            yield _member_item(change), change
        more = True
        while more:
            news = outlook.news(known.first, known.mark)
            for item in news.items:
                yield item, _data(item)
            is_far = known.first // _STORE_EVERY_RECORDS != news.first // _STORE_EVERY_RECORDS
            known.first, known.mark, more = news.first, news.mark, news.more
            if is_far:
                self._store()

    def _has_missed(self, item: NewsItem, told: Told, now_ms: int) -> bool:
        if item.state != "open":
            return item.state == "dropped" and told.was_open
        if told.due_ms is None and item.due_ms is not None:
            told.due_ms = item.due_ms
            self._store()
        return told.due_ms is not None and now_ms >= told.due_ms + LATE_AFTER_MS

    def _forget_returned(self, known: Announced, heard: Sequence[str]) -> None:
        for name in heard:
            if known.told.pop(f"{_MISSING} {name}", None) is not None:
                self._store()

    def _store(self) -> None:
        store_announced(self._directory, self._announced)


def _forget_old(known: Announced, present: set[str], now_ms: int) -> None:
    """Forget old messages. The next one that is sent stores this."""
    known.since_ms = max(known.since_ms, now_ms - _KEPT_MS)
    for key in [key for key, told in known.told.items() if told.at_ms < now_ms - _KEPT_MS]:
        if " ".join(key.split()[:2]) not in present and not key.startswith(_MISSING):
            del known.told[key]


def _data(item: NewsItem) -> dict[str, object]:
    return {
        "about": item.type,
        "id": item.id,
        "wallet": item.wallet,
        "state": item.state,
        "due_ms": item.due_ms,
    }


def _missing(name: str, me: str) -> Announcement:
    text = (
        f"Node {me} no longer hears {name}, which is down, disconnected or hidden by a coordinator. "
        "Ask its owner whether it runs."
    )
    return Announcement(_MISSING, {"node": name}, one_line(text))


def _member_item(change: MemberChange) -> NewsItem:
    due_ms = None if change.end is None else change.end.until_ms
    missed = (
        f"The change of members that {change.proposer} proposed has missed its date and still waits. "
        "To review it, run: assent member list"
    )
    return NewsItem("member-change", change.id, None, 0, _member_text(change), "", "open", due_ms, missed)


def _member_text(change: MemberChange) -> str:
    refused = f", and refused by {', '.join(change.refused)}" if change.refused else ""
    limit = "" if change.nodes is None else f" It deals new shares. {change.nodes.limit}"
    review = "To review it, run: assent member list"
    return f"A change of members was proposed by {change.proposer}{refused}.{limit} {review}"
