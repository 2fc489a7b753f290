"""What a machine asks of the world: records to keep, letters to send, questions to put, a time to wake.

A machine never touches the world. Each of its doors returns one `Step`, and the driver writes `remember`
before it sends `say`: because both arrive at once, sending before writing cannot be expressed.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.records.log import Record


class Now(Struct, frozen=True):
    """One reading of the clocks, in milliseconds: `wall_ms` since 1970, `monotonic_ms` since any fixed start.

    `asleep_ms` is how long the machine has slept since then, which the monotonic clock leaves out; 0 where the system
    does not tell.
    """

    wall_ms: int
    monotonic_ms: int
    asleep_ms: int = 0


class Outgoing(Struct, frozen=True):
    """A signed letter and the identity key (32 bytes) of the one it is for."""

    addressee: bytes
    letter: bytes
    signature: bytes


class Question(Struct, frozen=True):
    """Something the owner must answer: the id it binds (32 bytes), what is asked, in words, and until when."""

    subject: bytes
    wallet: str
    lines: tuple[str, ...]
    expires_at_ms: int


class Notice(Struct, frozen=True):
    """Something the owner is told, without an answer: what it is about (a request, a node; 32 bytes), and in words.

    `code` is empty where a policy wants it told; otherwise it is the code of an alarm.
    """

    subject: bytes
    wallet: str
    text: str
    code: str = ""


class Step(Struct, frozen=True):
    """Everything one event brought: `remember` is committed first, then `say` is sent, then `ask` is shown.

    `notify` is shown with it. `wake_at_ms` is on the monotonic clock; None means that nothing is due.
    """

    store: tuple[Record, ...] = ()
    send: tuple[Outgoing, ...] = ()
    ask: tuple[Question, ...] = ()
    notify: tuple[Notice, ...] = ()
    wake_at_ms: int | None = None
