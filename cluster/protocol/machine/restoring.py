"""Error handling for the replay of records at start-up."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.records.log import Record
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.wallets.scheme import KeygenError

_REPLAY_ERRORS = (ValueError, LookupError, StopIteration, BadMessage, BadRequest, KeygenError)


@contextmanager
def replaying(record: Record, height: int) -> Iterator[None]:
    """Wrap the replay of one log record, so that a failure raises ValueError with the record's number and kind."""
    try:
        yield
    except _REPLAY_ERRORS as error:
        raise ValueError(f"record {height} ({record.kind}) is invalid: {error}") from error
