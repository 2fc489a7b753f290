"""What a node remembers of earlier requests for the sake of later ones: refused payees, and payments made."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import chain, islice
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import header_of, stored_message
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.messages.spending.signing import PayeeRefused, PayeeRemoved, Report
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.journal import RequestRecord, SignedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog, payment_mark, request_mark
from cluster.protocol.records.rejections import RejectionEnded
from cluster.protocol.records.signer.precedents import ApprovalRecord, KeptReplyRecord, RefusalRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.precedents import (
    REPEAT_MS,
    EarlierRefusal,
    Precedent,
    coins_in,
    most_telling,
    payees_of,
    payments_in,
)
from cluster.protocol.requests.request_store import Trace
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.refused_payees import RefusedPayees, Said
from cluster.signer.node.requests.rejections import Rejections

if TYPE_CHECKING:
    from assent_migrations.kept_rejections import KeptRejections

_MAX_LOOKED_AT = 32
"""How many earlier payments of the same amount to the same payee are looked at for one request."""

_Paying = SignedRecord | ApprovalRecord | PaymentBooked
Removed = Callable[[Subject], PayeeRemoved | None]


class Precedents:
    """Finds the earlier refusals and payments that concern a request. Archived payments are read from the log."""

    def __init__(
        self,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        log: RecordLog,
        rejections: Rejections,
        removed: Removed,
    ) -> None:
        self._judge, self._wallets, self._log = judge, wallets, log
        self.refused = RefusedPayees()
        self.removed = removed
        self.rejections = rejections
        self.kept: KeptRejections | None = None
        self._recent: dict[tuple[bytes, int], list[_Paying]] = {}
        self._ended: set[tuple[bytes, int]] = set()

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record."""
        self.rejections.apply(entry)
        if isinstance(entry, KeptReplyRecord) and self.kept is None:
            from assent_migrations.kept_rejections import KeptRejections

            self.kept = KeptRejections(self._wallets)
        if self.kept is not None:
            self.kept.apply(entry)
        match entry:
            case RefusalRecord():
                self.refused.apply(entry)
            case RejectionEnded():
                self._ended.add((entry.person, entry.said_at_ms))
            case SignedRecord() | ApprovalRecord() | PaymentBooked():
                for payment in set(_precedent(entry).payments):
                    self._recent.setdefault(payment, []).append(entry)
            case SnapshotRecord():
                self._recent.clear()
            case _:
                pass

    # Replies.

    def note_reply(self, subject: Subject, said: Said, turn: Turn) -> bool:
        """Store a rejection with the request's payees, or that it was taken back. Return True if that is news."""
        record = self.refused.record_for(subject, said, turn.now.wall_ms)
        if record is not None:
            turn.store(record, subject.wallet.wallet_id)
        return record is not None

    def note_owner(self, subject: Subject, me: bytes, turn: Turn, *, yes: bool) -> None:
        """Store whom a request pays that the owner has just approved or rejected."""
        wall_ms, spend = turn.now.wall_ms, subject.spend
        # The owner's last word counts, also within one millisecond or after the clock was set back.
        after_ms = [old.said_at_ms + 1 for old in self.refused.of_spend(me, subject.spend_id)]
        said = Said(me, yes, max([wall_ms, *after_ms]), self._judge.budget_time(turn.now))
        self.note_reply(subject, said, turn)
        if yes and (payments := payments_in(spend)):
            record = ApprovalRecord(wall_ms, subject.request_id, subject.spend_id, coins_in(spend), payments)
            turn.store(record, subject.wallet.wallet_id)

    def read_ended(self, ended: Trace) -> Subject | None:
        """Read a request that has ended from the log, which is slow. Return None if it no longer parses."""
        request = self.stored_request(ended.request_id)
        try:
            return (
                None
                if request is None
                else parse_request(self._wallets[ended.wallet_id], stored_message(request))
            )
        except BadRequest:
            return None

    def stored_request(self, request_id: bytes) -> SignedMessage | None:
        """Return a client's signed request from the log, which is slow, or None."""
        unarchived = (record for record, _ in self._log.standing())
        for record in chain(self._log.find(request_mark(request_id)), unarchived):
            entry = read(record) if record.kind == "request" and request_id in record.body else None
            if isinstance(entry, RequestRecord) and header_of(entry.request.letter).request_id == request_id:
                return entry.request
        return None

    # Lookups.

    def refusals_of(self, subject: Subject) -> tuple[EarlierRefusal, ...]:
        """Return the refusals of a request's payees, and those of its very transaction, which may pay nobody."""
        kept = () if self.kept is None else self.kept.refusals_of(subject)
        refusals = (*self.refused.concerning(subject), *self.rejections.binding(subject), *kept)
        return tuple(it for it in refusals if (it.identity, it.said_at_ms) not in self._ended)

    def has_rejected(self, person: bytes, spend_id: bytes, since_ms: int) -> bool:
        """Return True if a record from before the board has an approver's rejection of a spend since `since_ms`."""
        times = [record.said_at_ms for record in self.refused.of_spend(person, spend_id) if record.payments]
        times += () if self.kept is None else self.kept.times(person, spend_id)
        return any(at_ms >= since_ms for at_ms in times)

    def is_refused(self, subject: Subject) -> bool:
        """Return True if an owner has refused this very request, or an approver its spend."""
        rejections = self.rejections.of_spend(subject.wallet.wallet_id, subject.spend_id)
        return any(it.is_standing for it in rejections) or bool(self.refused.of_request(subject.request_id))

    def has_recent(self, payee: bytes, sats: int, wall_ms: int) -> bool:
        """Return True if somebody has refused this amount to this payee in the last 7 days."""
        return self.rejections.has_running(payee, sats) or self.refused.has_recent(payee, sats, wall_ms)

    def to_show(self, subject: Subject, wall_ms: int) -> list[PayeeRefused]:
        """Return the recent refusals of other requests that paid a payee of this one."""
        return [*self.refused.to_show(subject, wall_ms), *self.rejections.to_show(subject, wall_ms)]

    def of_text(self, subject: Subject, wall_ms: int) -> dict[bytes, int]:
        """Return when each party has last refused the text of a proof in another recent request."""
        times = [(record.said_at_ms, record.party) for record in self.refused.of_text(subject, wall_ms)]
        times += ((it.shown_ms, it.person) for it in self.rejections.recent(subject, wall_ms))
        return {party: at_ms for at_ms, party in sorted(times)}

    def may_concern(self, answered: Subject, other: Subject) -> bool:
        """Return True if a reply to one request may have changed which refusals cover the other."""
        shares_one = not payees_of(answered).isdisjoint(payees_of(other))
        return shares_one or bool(self.refused.concerning(other))  # as a refusal of every payee does

    def repeated(self, subject: Subject, wall_ms: int) -> Iterator[Precedent]:
        """Yield the recent payments, signed here or approved by the owner, that a request repeats."""
        for entry in islice(self._alike(subject, wall_ms - REPEAT_MS), _MAX_LOOKED_AT):
            earlier = _precedent(entry)
            if earlier.repeated_by(subject.spend) and not self._has_failed(entry):
                yield earlier

    def with_warnings(self, report: Report, subject: Subject, wall_ms: int) -> Report:
        """Add what warns other devices' owners of a repeat, and of refused or removed payees."""
        signed = (earlier for earlier in self.repeated(subject, wall_ms) if earlier.how == "signed")
        return replace(
            report,
            repeat_of=next((earlier.request_id[:4] for earlier in signed), None),
            refusals=tuple(most_telling(self.to_show(subject, wall_ms))),
            removal=self.removed(subject),
        )

    def _alike(self, subject: Subject, since_ms: int) -> Iterator[_Paying]:
        for payment in dict.fromkeys(payments_in(subject.spend)):
            archived = map(read, self._log.find(payment_mark(*payment)))
            for entry in chain(reversed(self._recent.get(payment, ())), archived):
                assert isinstance(entry, _Paying)  # only these records have that mark
                if entry.at_ms < since_ms:
                    break
                if entry.spend_id != subject.spend_id:
                    yield entry

    def _has_failed(self, entry: _Paying) -> bool:
        if not isinstance(entry, PaymentBooked):
            return False
        return not self._judge.with_payments().may_have_paid(entry.payment_hash, entry.request_id)


def _precedent(entry: _Paying) -> Precedent:
    about = entry.request_id, entry.spend_id, entry.at_ms
    if isinstance(entry, PaymentBooked):
        return Precedent("signed", *about, ((entry.payment_hash, 0),), ((entry.payee, entry.sats),))
    is_signed = isinstance(entry, SignedRecord)
    return Precedent("signed" if is_signed else "approved", *about, entry.outpoints, entry.payments)
