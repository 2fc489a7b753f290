"""The output of a state machine: records to store, messages to send, questions to ask and a wake-up time.

A state machine does no I/O. Each entry point returns one `Step`, and the driver commits `store` before it
transmits `send`. Both are returned together, so a state machine cannot send before it stores.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.records.log import Record


class Now(Struct, frozen=True):
    """One reading of the clocks, in milliseconds: `wall_ms` since 1970, `monotonic_ms` since an arbitrary
    start.

    `asleep_ms` is the time spent suspended since that start, which the monotonic clock omits. It is 0 if the
    operating system does not report it.
    """

    wall_ms: int
    monotonic_ms: int
    asleep_ms: int = 0


class Outgoing(Struct, frozen=True):
    """A signed message and the identity key (32 bytes) of its recipient."""

    addressee: bytes
    letter: bytes
    signature: bytes


class ApprovalPrompt(Struct, frozen=True):
    """A question for the owner: the id of its subject (32 bytes), the text to show, and its expiry."""

    subject: bytes
    wallet: str
    lines: tuple[str, ...]
    expires_at_ms: int


class Notice(Struct, frozen=True):
    """A notification for the owner that needs no answer. `subject` is the id of a request or node (32 bytes).

    `code` is the code of an alarm, or empty for a notification that the policy asked for.
    """

    subject: bytes
    wallet: str
    text: str
    code: str = ""


class Step(Struct, frozen=True):
    """The result of one event. The driver commits `store`, then transmits `send`, then shows `ask` and
    `notify`.

    `wake_at_ms` is on the monotonic clock, or None if no timer is pending.
    """

    store: tuple[Record, ...] = ()
    send: tuple[Outgoing, ...] = ()
    ask: tuple[ApprovalPrompt, ...] = ()
    notify: tuple[Notice, ...] = ()
    wake_at_ms: int | None = None
