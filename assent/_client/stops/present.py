"""Reads from a client's records what it has revoked and withdrawn, and which of that it has signed."""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.datadir.records import reading_records
from assent._client.payment_state.database.doubts import can_pay_twice
from assent._client.payment_state.database.queue import REVOKED
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import LONG_LIFE_MS
from assent._client.stops.tagging import Tagger
from cluster.devices.tag_stops import TagStop
from cluster.process.device_snapshots import statements
from cluster.process.party import Party
from cluster.protocol.board.board import Board
from cluster.protocol.board.table import RULES
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.tags import WithdrawnPayment
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import PaymentRecord, StopReason, StopRecord
from cluster.protocol.records.client.tokens import TokenRevokedRecord

__all__ = ["confirming_withdrawal", "is_withdrawal", "revocations", "stored_board", "withdrawals"]

_LIFE_MS = RULES[StatementKind.TAG_WITHDRAWAL].life_ms or 0
_PAGE = 8
"""Small, since every payment reads one page, and most clients have stopped few payments lately."""

_STOPPED = """
SELECT number, body, stop FROM payment_record WHERE stop IS NOT NULL AND number < ? ORDER BY number DESC LIMIT ?
"""


def stored_board(party: Party, *, with_receipts: bool = True) -> Board:
    """Return the statements in a client's log. This takes the client's lock, and needs no key."""
    party.enter()
    with reading_records(party):
        records = statements(party.store, with_receipts=with_receipts)
        return Board.of(records, party.part.identity, party.need_roster)


def revocations(party: Party) -> list[TagStop]:
    """Return a stop for each revoked token, newest first. This takes the client's lock."""
    with reading_records(party):
        ids = [decode(it.body, TokenRevokedRecord).id for it in party.standing if it.kind == "token-revoked"]
    return [TagStop(token_id) for token_id in dict.fromkeys(reversed(ids))]


def withdrawals(ledger: Ledger, tagger: Tagger) -> Iterator[TagStop]:
    """Yield a stop for each payment that was withdrawn or cancelled within a withdrawal's life, newest first.

    A batch has no tag of its own, and passes its stop on to its members. A revocation covers what it has withdrawn.
    """
    since_ms = ledger.now_ms() - _LIFE_MS
    for record, stop in _stopped_since(ledger, since_ms - LONG_LIFE_MS):
        if _stops_its_tag(record, stop, since_ms):
            yield TagStop(tagger.tag(record.id, record.key), record.id)


def confirming_withdrawal(ledger: Ledger, payment_id: bytes) -> set[bytes] | None:
    """Return the nodes whose receipts for a payment's withdrawal are stored, or None if it has no such statement."""
    payment, party = ledger.state(payment_id).payments[payment_id], ledger.party
    if party is None or payment.stop is None:
        return None
    if not _stops_its_tag(payment.record, payment.stop, ledger.now_ms() - _LIFE_MS):
        return None
    with ledger.locked():
        board = stored_board(party)
    own = board.of_kind(StatementKind.TAG_WITHDRAWAL, board.me)
    return {
        node for kept in own if kept.body == WithdrawnPayment(payment_id) for node in board.receipts(kept.id)
    }


def _stops_its_tag(record: PaymentRecord, stop: StopRecord, since_ms: int) -> bool:
    is_recent = is_withdrawal(stop) and stop.at_ms > since_ms and stop.detail != REVOKED
    return is_recent and can_pay_twice(record) and record.reference != record.id


def is_withdrawal(stop: StopRecord | None) -> bool:
    """Return True for a stop that somebody chose, as opposed to a failure."""
    return stop is not None and stop.reason in (StopReason.WITHDRAW, StopReason.CANCEL)


def _stopped_since(ledger: Ledger, started_ms: int) -> Iterator[tuple[PaymentRecord, StopRecord]]:
    """Yield the stopped payments that were started after a time. An old copy lets any earlier one expire."""
    below = 2**62
    while page := ledger.book.rows(_STOPPED, below, _PAGE):
        records = [(decode(body, PaymentRecord), decode(stop, StopRecord)) for _, body, stop in page]
        recent = [(record, stop) for record, stop in records if record.at_ms > started_ms]
        if not recent:  # One old date may come from a wrong clock.
            return
        yield from recent
        below = page[-1][0]
