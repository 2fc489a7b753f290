"""The names of states that machines report to each other and to their owners.

Messages and replies carry them as plain strings.
"""

from __future__ import annotations

from enum import StrEnum

UNPROVEN = "rollback-unproven"
"""The code for a record log not yet shown to be the latest, by its anchor file or enough peers, since this start."""


class StatusState(StrEnum):
    """A request's state for a client or approver. UNSENT and ASKED_BEFORE apply until the coordinator replies."""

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
    """The key generation stage of a proposed wallet at a node."""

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
    """The state of a policy change: pending, answered by an owner or approver, or ended in one of several ways."""

    PENDING = "pending"
    CONSENTED = "consented"
    CANCELLED = "cancelled"
    IN_FORCE = "in-force"
    REPLACED = "replaced"
    OVERTAKEN = "overtaken"
    UNREADABLE = "unreadable"
    EXPIRED = "expired"
    UPGRADED = "upgraded"

    @classmethod
    def after(cls, answer: bool | None) -> ChangeState:
        """Return the state after a consent (True), a cancellation (False) or no reply (None)."""
        return {None: cls.PENDING, True: cls.CONSENTED, False: cls.CANCELLED}[answer]


class StoreState(StrEnum):
    """The state of a node's connection to its state store, the external copy of its record log."""

    LOOKING = "looking"
    FOLLOWING = "following"
    HALTED = "halted"
