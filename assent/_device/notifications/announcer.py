"""Queues one message for a destination about each thing that has happened at the device.

The node's log keeps what happened while the notifier was stopped.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from assent._device.notifications.conditions import Condition, Lasting
from assent._device.notifications.deaths import Death
from assent._device.notifications.settings import Destination, Source
from assent._device.notifications.state import Announced, Message, Told
from cluster.admin.control.member_replies import MemberChange, MembersShown
from cluster.admin.control.news_requests import APPROVAL_NEEDED, APPROVERS_NEEDED, News, NewsItem
from cluster.errors import one_line

__all__ = ["Announcer"]

LATE_AFTER_MS = 15 * 60_000
"""How long after its date a proposal may still wait. Each node counts the time from when it received it."""

_KEPT_MS = 90 * 86_400_000
"""How long a message is remembered, once the log has been read past it."""

_HOUR_MS = 3_600_000

_RESHARING_TEXTS = {
    "stuck": "A change of nodes is stuck, and the old shares stay in use.",
    "counts": "New shares count, but not every node has acknowledged them. Destroy no old seed phrase yet.",
    "done": "A change of nodes is done. Copy the new backup before you destroy any old seed phrase.",
}

_TAKEOVERS = {
    ("standby", "writer"): "This computer has taken over as the client's writer.",
    (
        "writer",
        "standby",
    ): "Another computer has taken over as the client's writer, and this one is a standby.",
    ("standby", ""): "This standby has left the state store, and now pays by itself.",
    ("writer", ""): "The writer has left the state store, so no standby learns of its payments.",
}


@dataclass(frozen=True, slots=True)
class Announcer:
    """Adds to `known` what is due for one destination at `now_ms`. The caller stores that before anything is sent."""

    destination: Destination
    known: Announced
    now_ms: int

    def __post_init__(self) -> None:
        if self.known.since_ms > self.now_ms + _HOUR_MS:  # the clock was far ahead, and has been corrected
            self.known.since_ms = self.now_ms - 24 * _HOUR_MS

    def tell_news(self, news: News, own_client: str) -> None:
        """Queue the items in a part of the node's log, and move past it. `own_client` runs on this device."""
        known = self.known
        for item in news.items:
            if self._is_wanted(item, own_client):
                self._tell_item(item, _data(item))
        known.first, known.mark = news.first, news.mark

    def tell_members(self, members: MembersShown) -> None:
        """Queue each open change of members, each refusal of one, and each stage of a resharing."""
        for change in (change for change in members.changes if not change.in_force):
            if change.refused:
                message = Message("member-change", change, _member_text(change), needs_reply=True)
                self._tell(f"member-change {change.id} {' '.join(change.refused)}", message)
                self.known.told.setdefault(f"member-change {change.id}", Told(self.now_ms, was_open=True))
            self._tell_item(_member_item(change), change)
        for resharing in members.resharings:
            key = f"resharing {resharing.holders.wallet}/{resharing.share_epoch}"
            if resharing.stage != "done":
                self.known.told.setdefault(key, Told(self.now_ms))
            is_stuck = bool(resharing.failed or resharing.declined)
            state = "stuck" if is_stuck else resharing.stage
            if state in _RESHARING_TEXTS and key in self.known.told:
                text = f"{_RESHARING_TEXTS[state]} For details, run: assent member list"
                message = Message("resharing", resharing, text, needs_reply=is_stuck)
                self._tell(f"{key} {state} {resharing.changes}", message)

    def tell_conditions(self, lasting: Lasting) -> None:
        """Queue each condition once while it lasts, and then its end."""
        raised = self.known.raised
        for key in [key for key in raised if lasting.is_over(key)]:
            if (end := raised.pop(key)) is not None:
                self._queue(end)
        for condition in lasting.due():
            if condition.key not in raised and self._concerns(condition):
                raised[condition.key] = condition.end
                self._queue(condition.message)

    def tell_role(self, role: str) -> None:
        """Queue a change of the client's role in its state store. `role` is "" without one."""
        if text := _TAKEOVERS.get((self.known.client_role, role)):
            text += " If nobody meant that, run `assent freeze --everywhere` now."
            self._queue(Message("takeover", {"role": role or None}, text, is_urgent=True))
        self.known.client_role = role

    def tell_deaths(self, deaths: Sequence[Death]) -> None:
        """Queue the deaths of the device's processes. One that is killed again and again sends one message an hour."""
        for death in deaths:
            if death.at_ms >= self.known.since_ms:
                data = {"role": death.role, "restarted": death.is_restarted}
                message = Message("process-ended", data, death.sentence(), is_urgent=not death.is_restarted)
                self._tell(
                    f"process-ended {death.role}/{death.is_restarted}/{death.at_ms // _HOUR_MS}", message
                )

    def forget_old(self, news: News, members: MembersShown) -> None:
        """Forget old messages, unless the last part of the `news` or `members` still shows their subject."""
        known, oldest_ms = self.known, self.now_ms - _KEPT_MS
        if known.since_ms < oldest_ms - _HOUR_MS:
            known.since_ms = oldest_ms + _HOUR_MS
        present = {item.id for item in news.items} | {change.id for change in members.changes}
        for key in [key for key, told in known.told.items() if told.at_ms < oldest_ms - _HOUR_MS]:
            if key.split()[1] not in present:
                del known.told[key]

    def _is_wanted(self, item: NewsItem, own_client: str) -> bool:
        """Tell of a wait for approvers only beside the request's client, since every node waits for the same people."""
        is_own = item.client == own_client
        if item.type in {APPROVAL_NEEDED, APPROVERS_NEEDED} and is_own:
            return self.destination.source is not Source.SERVICE  # the wallet service tells those
        return item.type != APPROVERS_NEEDED

    def _concerns(self, condition: Condition) -> bool:
        entry = self.destination.entry
        return condition.missing not in entry.often_off and self._covers(condition.wallet)

    def _covers(self, wallet: str | None) -> bool:
        wallets = self.destination.entry.only.wallets
        return not wallets or wallet in (None, *wallets)

    def _tell_item(self, item: NewsItem, data: object) -> None:
        if not self._covers(item.wallet):
            return
        key, is_open = f"{item.type} {item.id}", item.state == "open"
        if is_open or item.at_ms >= self.known.since_ms:
            text = item.text if self.destination.has_amounts else item.discreet_text or item.text
            is_urgent = item.type in {"freeze", "alarm"}
            message = Message(item.type, data, text, needs_reply=is_open, is_urgent=is_urgent)
            self._tell(key, message, Told(self.now_ms, is_open, item.due_ms))
        if key in self.known.told and self._has_missed(item, self.known.told[key]):
            self._tell(f"{key} {item.state}", Message("date-missed", data, item.missed_text))

    def _has_missed(self, item: NewsItem, told: Told) -> bool:
        if item.state != "open":
            return item.state == "dropped" and told.was_open
        if told.due_ms is None:
            told.due_ms = item.due_ms
        return told.due_ms is not None and self.now_ms >= told.due_ms + LATE_AFTER_MS

    def _tell(self, key: str, message: Message, told: Told | None = None) -> None:
        if key not in self.known.told:
            self.known.told[key] = told or Told(self.now_ms)
            self._queue(message)

    def _queue(self, message: Message) -> None:
        is_urgent = message.is_urgent or message.needs_reply
        self.known.queue(
            replace(message, text=one_line(message.text), is_urgent=is_urgent, at_ms=self.now_ms)
        )


def _data(item: NewsItem) -> dict[str, object]:
    data = {
        "about": item.type,
        "id": item.id,
        "wallet": item.wallet,
        "state": item.state,
        "due_ms": item.due_ms,
    }
    return {**data, "code": item.code} if item.code else dict(data)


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
