"""Lets a node sign a payment's tag once, so that an old copy of a client cannot pay an idempotency key again."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.tags import TAG_SIGNED
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog, tag_mark
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from cluster.protocol.records.tags import TagsSigned
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.judgement import Judge
from policy.judging.lightning.channel_tags import INVOICE_TWICE

REMEMBERED_MS = 90 * 86_400_000
"""How long a signed tag bars other spends."""


class SignedTags:
    """The spends that were signed for each client's tags. Those before the last snapshot are read from the log."""

    def __init__(self, judge: Judge, log: RecordLog) -> None:
        self._judge = judge
        self._log = log
        self._recent: dict[tuple[bytes, bytes], list[TagsSigned]] = {}

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record."""
        if isinstance(entry, TagsSigned):
            for tag in entry.tags:
                self._recent.setdefault((entry.client, tag), []).append(entry)
        elif isinstance(entry, SnapshotRecord):
            self._recent.clear()

    def note(self, subject: Subject, turn: Turn) -> None:
        """Store that a request is signed or booked, unless that is stored already."""
        if subject.tags is None or not (tags := subject.tags.payments):
            return
        if any(it.request_id == subject.request_id for it in self._recent.get((subject.client, tags[0]), ())):
            return
        record = TagsSigned(
            at_ms=turn.now.wall_ms,
            request_id=subject.request_id,
            client=subject.client,
            spend=_spend_of(subject),
            is_by_channel=subject.is_channel_payment,
            tags=tags,
            policy_ms=self._judge.budget_time(turn.now),
        )
        turn.store(record, subject.wallet.wallet_id)

    def unnamed(self, subject: Subject, now: Now) -> TagsSigned | None:
        """Return a spend that was signed for one of a request's payments, and that the request does not name."""
        if subject.tags is None or not subject.tags.payments:
            return None
        named = {_spend_of(subject), *subject.tags.earlier}
        since_ms = self._judge.budget_time(now) - REMEMBERED_MS
        signed = self._signed(subject.client, subject.tags.payments)
        return next((it for it in signed if it.spend not in named and it.policy_ms > since_ms), None)

    def refusal(self, subject: Subject, now: Now) -> tuple[str, ...]:
        """Return the codes with which to refuse a request that pays a signed tag again, or none."""
        if (earlier := self.unnamed(subject, now)) is None:
            return ()
        # No block tells whether a payment through channels has paid, so its client must report it as perhaps paid.
        is_unlisted = earlier.is_by_channel or subject.is_channel_payment
        return (TAG_SIGNED, INVOICE_TWICE) if is_unlisted else (TAG_SIGNED,)

    def _signed(self, client: bytes, tags: tuple[bytes, ...]) -> Iterator[TagsSigned]:
        for tag in tags:
            archived = map(read, self._log.find(tag_mark(client, tag)))
            for entry in chain(reversed(self._recent.get((client, tag), ())), archived):
                assert isinstance(entry, TagsSigned)  # only these records have that mark
                yield entry


def _spend_of(subject: Subject) -> bytes:
    """Return what all requests share that can pay only once together: the txid, or the payment hash."""
    payment = subject.spend.channel_payment
    return subject.spend.txid if payment is None else payment.invoice.payment_hash
