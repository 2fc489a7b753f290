"""Holds back a device's answer until the state store confirms it, while its thread goes on to the next request."""

from __future__ import annotations

from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from typing import NamedTuple

from assent._client.keeping import NotKept
from assent._client.store_gate import public_text
from cluster.errors import StateError, Waiting

__all__ = ["HeldAnswer", "once_kept"]


class HeldAnswer(NamedTuple):
    """A signed answer, and the confirmation that it needs, if any."""

    signed: bytes
    confirmation: Future[None] | None


def once_kept(answered: Future[HeldAnswer]) -> Future[bytes]:
    """Return the future of what is sent. An error goes out unsigned, so the device treats the outcome as unknown."""
    sent = Future[bytes]()

    def finish(error: BaseException | None) -> None:
        if isinstance(error, NotKept):
            # After a StateError, the device looks for the writer at its other coordinators.
            kind = StateError if error.code in ("not-writer", "log-replaced") else Waiting
            error = kind(public_text(error), code=error.code)
        with suppress(InvalidStateError):  # nobody waits any more
            if error is None:
                sent.set_result(answered.result().signed)
            else:
                sent.set_exception(error)

    def hold(_: object) -> None:
        if answered.cancelled():
            return
        if answered.exception() is None and (confirmation := answered.result().confirmation) is not None:
            confirmation.add_done_callback(lambda done: finish(done.exception()))
        else:
            finish(answered.exception())

    sent.add_done_callback(lambda _: answered.cancel())
    answered.add_done_callback(hold)
    return sent
