"""Chooses the board's statements for a bundle and for its answer, and reads what a bundle has left out.

A signer's receipts show what it has. Since it may have been restored, a bundle also lists the rest by id.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, zip_longest

from cluster.protocol.board.board import Board
from cluster.protocol.board.link import Backlog
from cluster.protocol.board.statements import Kept, statement_id
from cluster.protocol.board.table import Sort
from cluster.protocol.messages.changes.board import MAX_ROUND, SignedStatement, StatementKind
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.offline import MAX_CARRIED, MAX_OMITTED, PREFIX_BYTES, BundledBoard

PAYMENT_ROOM = 64 * 1024
"""The space for statements beside a payment, so that no flood can make a rescue too large to carry."""

ANSWER_ROOM = 640 * 1024


def for_bundle(
    board: Board, node: bytes, request_id: bytes, lacked: bytes, wall_ms: int, room: int
) -> BundledBoard:
    """Return what a bundle carries. `lacked` has the prefixes of the ids that the signer's last answer asked for."""
    shared = _without_receipts(board.shared_with(node, wall_ms))
    wanted = _prefixes_in(lacked)
    due = [kept for kept in shared if _prefix(kept) in wanted or node not in board.receipts(kept.id)]
    if request_id != NO_ID:
        due = [kept for kept in due if kept.kind is not StatementKind.NOTE]
    on_request = [kept for kept in due if kept.subject == request_id and kept.rule.sort is Sort.STOP]
    carried = _fitting((*on_request, *_in_order(due)), room)
    omitted = [kept for kept in reversed(shared) if kept.id not in carried]
    stops = [kept for kept in omitted if kept.rule.sort is Sort.STOP]
    unconfirmed = set(due).intersection(stops)
    listed = sorted(_in_turns(stops), key=lambda kept: kept not in unconfirmed)[:MAX_OMITTED]
    own = [_prefix(kept) for kept in omitted if kept.rule.sort is not Sort.STOP and kept.author == node]
    return BundledBoard(
        statements=tuple(carried.values()),
        omitted_stops=b"".join(map(_prefix, listed)),
        omitted_own=b"".join(own[:MAX_OMITTED]),
        has_more_stops=len(unconfirmed) > MAX_OMITTED,
    )


def lacked_stops(bundled: BundledBoard, board: Board, wall_ms: int) -> bytes:
    """Return the prefixes of the stops that the coordinator has left out, and this signer lacks."""
    held = {_prefix(kept) for kept in board.shared_with(board.me, wall_ms)}
    return b"".join(sorted(_prefixes_in(bundled.omitted_stops) - held)[:MAX_ROUND])


def unknown_to_coordinator(
    bundled: BundledBoard, board: Board, request_id: bytes, wall_ms: int
) -> list[Kept]:
    """Return this signer's own statements that a bundle does not show, and without a payment others' stops too."""
    listed = _prefixes_in(bundled.omitted_stops + bundled.omitted_own)
    listed.update(statement_id(signed)[:PREFIX_BYTES] for signed in bundled.statements)
    hands_back = request_id == NO_ID and len(bundled.omitted_stops) < PREFIX_BYTES * MAX_OMITTED
    return [
        kept
        for kept in _without_receipts(board.shared_with(board.me, wall_ms))
        if _prefix(kept) not in listed
        and (kept.author == board.me or (hands_back and kept.rule.sort is Sort.STOP))
    ]


def for_answer(
    bundled: BundledBoard, board: Board, unknown: list[Kept], room: int
) -> tuple[SignedStatement, ...]:
    """Return the statements that the coordinator lacks, and the receipts for those and for the bundle's."""
    keys = (*map(statement_id, bundled.statements), *(kept.id for kept in unknown))
    receipts = (
        kept for key in keys for kept in board.on(StatementKind.RECEIPT, key) if kept.author == board.me
    )
    return tuple(_fitting((*_in_order(unknown), *receipts), room).values())


def _without_receipts(statements: Iterable[Kept]) -> list[Kept]:
    return [kept for kept in statements if kept.kind is not StatementKind.RECEIPT]


def _in_order(statements: Iterable[Kept]) -> Iterator[Kept]:
    return iter(Backlog(statements).pop, None)


def _in_turns(statements: Iterable[Kept]) -> Iterator[Kept]:
    """Yield one of each author and kind in turn, so that a list which is cut short loses only part of a flood."""
    groups: dict[tuple[bytes, StatementKind], list[Kept]] = {}
    for kept in statements:
        groups.setdefault((kept.author, kept.kind), []).append(kept)
    return filter(None, chain.from_iterable(zip_longest(*groups.values())))


def _fitting(statements: Iterable[Kept], room: int) -> dict[bytes, SignedStatement]:
    fitting: dict[bytes, SignedStatement] = {}
    for kept in statements:
        size = len(kept.signed.data) + len(kept.signed.signature) + 8
        if size <= room and kept.id not in fitting and len(fitting) < MAX_CARRIED:
            fitting[kept.id] = kept.signed
            room -= size
    return fitting


def _prefix(kept: Kept) -> bytes:
    return kept.id[:PREFIX_BYTES]


def _prefixes_in(listed: bytes) -> set[bytes]:
    return {listed[start : start + PREFIX_BYTES] for start in range(0, len(listed), PREFIX_BYTES)}
