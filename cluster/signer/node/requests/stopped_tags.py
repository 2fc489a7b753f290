"""Finds out whether a client has revoked the token of one of its requests, or has withdrawn one of its payments."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.tags import TAG_WITHDRAWN, TOKEN_REVOKED, Tags, subject_of

STOP_CODES = {StatementKind.REVOCATION: TOKEN_REVOKED, StatementKind.TAG_WITHDRAWAL: TAG_WITHDRAWN}
"""The code with which each kind of stop refuses a request."""


def stop_codes(board: Board, client: bytes, tags: Tags | None, now: Now | None) -> tuple[str, ...]:
    """Return the codes with which to refuse a client's request, or none. Without `now`, no stop has expired."""
    own = (stop for stop in _stops(board, tags) if stop.author == client)
    running = (stop for stop in own if now is None or board.is_running(stop, now))
    return tuple(dict.fromkeys(STOP_CODES[stop.kind] for stop in running))


def _stops(board: Board, tags: Tags | None) -> Iterator[Kept]:
    if tags is None:
        return
    if tags.token is not None:
        yield from board.on(StatementKind.REVOCATION, subject_of(tags.token))
    for tag in tags.payments:
        yield from board.on(StatementKind.TAG_WITHDRAWAL, subject_of(tag))
