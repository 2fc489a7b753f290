"""The words for how far something is, as one machine says them to another and to its owner.

Letters and answers hold them as plain text, so that a word of a later release does not make a letter unreadable.
"""

from __future__ import annotations

from enum import StrEnum


class Told(StrEnum):
    """The states of a `Status` on which a device acts; the first two are its own until one comes."""

    UNSENT = "unsent"
    ASKED_BEFORE = "asked-before"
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


class ChangeState(StrEnum):
    """How a change of a policy stands: with an owner or a person who must agree, or how it ended at its node."""

    PENDING = "pending"
    CONSENTED = "consented"
    CANCELLED = "cancelled"
    IN_FORCE = "in-force"
    REPLACED = "replaced"
    OVERTAKEN = "overtaken"
    UNREADABLE = "unreadable"

    @classmethod
    def after(cls, answer: bool | None) -> ChangeState:
        """How it stands after a yes, a no, or no answer yet."""
        return {None: cls.PENDING, True: cls.CONSENTED, False: cls.CANCELLED}[answer]


class StoreState(StrEnum):
    """How a node's state store stands."""

    LOOKING = "looking"
    FOLLOWING = "following"
    HALTED = "halted"
