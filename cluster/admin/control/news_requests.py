"""The read-only request with which the notifier learns what people must be told of, and its reply."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.admin.control.request_fields import Index, Text
from cluster.admin.control.requests import Request

__all__ = ["APPROVAL_NEEDED", "APPROVERS_NEEDED", "GetNews", "News", "NewsItem", "Outcome"]

Outcome = Literal["open", "done", "dropped"]

APPROVAL_NEEDED, APPROVERS_NEEDED = "approval-needed", "approvers-needed"
"""The types of a payment that waits for the node's owner, and of one that waits only for approvers."""


class NewsItem(Struct, frozen=True):
    """Something that has happened at a node, or that waits there. `type` and `id` identify it for good.

    Attributes:
        at_ms: when it began, or 0 if the item only reports a later state.
        text: one line for a person. `discreet_text` is the same without addresses and amounts, if it has any.
        state: `open` while somebody can object, and `dropped` if it has ended without taking effect.
        due_ms: when it is to take effect, if that is known.
        missed_text: the line to send if it does not take effect then.
        client: the name of the client that made the request, if it is about one.
        code: the code of an alarm.
    """

    type: str
    id: str
    wallet: str | None
    at_ms: int
    text: str
    discreet_text: str = ""
    state: Outcome = "done"
    due_ms: int | None = None
    missed_text: str = ""
    client: str | None = None
    code: str = ""


class News(Struct, frozen=True):
    """The items in a part of the log. The last part, which has no `more`, also has all that is open.

    `first` and `mark` are the fields of the next request.
    """

    items: list[NewsItem]
    first: int
    mark: str
    more: bool


class GetNews(Request[News], frozen=True, tag="news"):
    """Read the log from record `first` on, or from its start unless the record before that has the hash `mark`."""

    first: Index
    mark: Text
