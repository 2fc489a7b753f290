"""Keeps programs from using up the client's quota at the nodes, which would lock its owner out for an hour.

A node answers `Busy` to every request of a client that has too many open or failed ones, even to a rescue. A freeze or
a revocation makes all open requests fail at once, so each one counts as a failure until it is signed. Payments
through channels have a quota of their own.
"""

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, suppress

from assent._client.payment_state.database.channel_tables import UNAPPROVED_REQUESTS
from assent._client.payment_state.database.queue import UNSIGNED_REQUESTS
from assent._client.payment_state.ledger import Ledger
from cluster.errors import Refused
from cluster.io.presence import paths_in
from cluster.protocol.records.client.payments import AttemptRecord
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS, Quota

__all__ = ["RequestShare"]

_QUOTA = Quota()

_ONE_TOKEN, _ALL_TOKENS = 0.5, 0.75
"""The parts of the quota that one token, and all programs together, may use."""

_NO_TOKEN = 0.125
"""The part that is left for the owner's queued payments through channels, such as a phone's, whatever tokens do."""


class RequestShare:
    """The part of the client's quota for transactions, or `by_channel`, that each token uses now, in all wallets."""

    def __init__(self, ledger: Ledger, *, by_channel: bool = False) -> None:
        self._used: dict[bytes, float] = defaultdict(float)
        since_ms = ledger.now_ms() - FAILED_WINDOW_MS
        query = UNAPPROVED_REQUESTS if by_channel else UNSIGNED_REQUESTS
        for token, requests, size, is_recent in _unsigned(ledger, query, since_ms):
            self._used[token] += requests * _part(size, _QUOTA.failed if is_recent else _QUOTA.open)

    def has_room(self, token: bytes) -> bool:
        """Return True if this token may have another transaction requested."""
        return self._used[token] < _ONE_TOKEN and sum(self._used.values()) < _ALL_TOKENS

    def take(self, token: bytes) -> bool:
        """Count a request of a payment through channels that is not stored yet, or return False at the limit."""
        if has_room := self.has_room(token) or (not token and self._used[token] < _NO_TOKEN):
            self._used[token] += _part(0, _QUOTA.failed)
        return has_room

    def check(self, token: bytes) -> None:
        """Raise Refused unless this token may have another transaction requested."""
        if not self.has_room(token):
            raise Refused(
                "too many transactions of programs are unsigned, or failed in the last hour; no more are requested "
                "until some are signed or that hour has passed",
                code="too-many-unsigned",
            )

    def add(self, token: bytes, attempt: AttemptRecord) -> None:
        """Count an attempt that is not stored yet."""
        self._used[token] += _part(len(attempt.psbt), _QUOTA.failed)


def _part(size: int, most: int) -> float:
    return max(1 / most, size / min(_QUOTA.open_bytes, _QUOTA.failed_bytes))


def _unsigned(ledger: Ledger, query: str, since_ms: int) -> Iterator[tuple[bytes, int, int, int]]:
    yield from ledger.book.rows(query, since_ms)
    assert ledger.party is not None  # only a client has payments
    own = ledger.party.datadir.coins_file(ledger.wallet_id).absolute()
    for file in set(paths_in(own.parent, "coins-*.sqlite3")) - {own}:
        # A database that is damaged, or that needs an upgrade, has no queue that is being driven.
        with suppress(sqlite3.Error), closing(sqlite3.connect(f"{file.as_uri()}?mode=rw", uri=True)) as db:
            yield from db.execute(query, (since_ms,)).fetchall()
