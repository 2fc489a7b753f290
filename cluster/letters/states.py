"""The words for how far a request or a wallet is, as one machine says them to another and to its owner.

Letters and answers hold them as plain text, so that a word of a later release does not make a letter unreadable.
"""

from __future__ import annotations

from enum import StrEnum


class Told(StrEnum):
    """The states of a `Status` on which a device acts; `UNSENT` is the device's own word until one comes."""

    UNSENT = "unsent"
    RUNNING = "running"
    OPEN = "open"
    COSIGNING = "cosigning"
    FINAL = "final"
    COMPLETE = "complete"
    REFUSED = "refused"
    REJECTED = "rejected"
    EXPIRED = "expired"
    CLOSED = "closed"
    FAILED = "failed"


class Stage(StrEnum):
    """How far a proposed wallet is at a node."""

    PROPOSED = "proposed"
    AGREED = "agreed"
    RUNNING = "running"
    UNDECIDED = "undecided"
    MADE = "made"
    COPIED = "copied"
    COMPLETE = "complete"
    DECLINED = "declined"
    FAILED = "failed"
