"""Turns what went wrong with a client's store into one line with the next step."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from assent._client.datadir.store_use import NotKept
from cluster.errors import ClusterError, StateError
from cluster.io.state_store.findings import Code, StoreFault

__all__ = ["explained", "not_kept"]

_RENEW = "if this is the right store, run `assent store renew` on the writer to rewrite it"
_ADVICE = {
    Code.SWAPPED: "name the right one with `assent store use WHERE`",
    Code.NEWER: "nothing was changed",
}


@contextmanager
def explained(where: str) -> Iterator[None]:
    """Raise StateError for a store whose contents are wrong."""
    try:
        yield
    except StoreFault as fault:
        code = fault.finding.code
        text = f"state store {where}: {fault}; {_ADVICE.get(code, _RENEW)}"
        raise StateError(text, code=code.value) from None


def not_kept(error: Exception) -> NotKept:
    """Return the error for an act that waited for an upload which failed with `error`."""
    if isinstance(error, ClusterError) and (
        isinstance(error, NotKept) or error.code in {code.value for code in Code}
    ):
        return NotKept(str(error), code=error.code)
    cause = str(error) if isinstance(error, ClusterError | OSError) else type(error).__name__
    return NotKept(f"the state store has not confirmed this yet: {cause}", code="store-pending")
