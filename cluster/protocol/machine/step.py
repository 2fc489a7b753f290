"""The output of a state machine: records to store, messages to send, prompts to show and a wake-up time.

A state machine does no I/O. Each entry point returns one `Step`, and the driver commits `store` before it
transmits `send`. Both are returned together, so a state machine cannot send before it stores.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from cluster.protocol.records.log import Record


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
    """An approval prompt for the node's owner. `subject` is the 32-byte id of the thing to approve.

    `can_approve` is False while the owner lacks a file without which they can only refuse.
    """

    subject: bytes
    wallet: str
    lines: tuple[str, ...]
    expires_at_ms: int
    can_approve: bool = True
    warnings: tuple[str, ...] = ()  # those of the `lines` that warn


class Notice(Struct, frozen=True):
    """A notification for the owner that needs no answer. `subject` is the id of a request or node (32 bytes).

    `code` is the code of an alarm, or empty for a notification that the policy asked for.
    """

    subject: bytes
    wallet: str
    text: str
    code: str = ""


class Step(Struct, frozen=True):
    """A state machine's output for one event.

    The caller commits the records in `store`, transmits the messages in `send`, then shows `ask` and `notify`
    to the owner. `wake_at_ms` is the next timer on the monotonic clock, or None.
    """

    store: tuple[Record, ...] = ()
    send: tuple[Outgoing, ...] = ()
    ask: tuple[ApprovalPrompt, ...] = ()
    notify: tuple[Notice, ...] = ()
    wake_at_ms: int | None = None


def joined(steps: Sequence[Step]) -> Step:
    """Return one step with the output of several consecutive ones."""
    return Step(
        tuple(record for step in steps for record in step.store),
        tuple(outgoing for step in steps for outgoing in step.send),
        tuple(prompt for step in steps for prompt in step.ask),
        tuple(notice for step in steps for notice in step.notify),
        steps[-1].wake_at_ms,
    )
