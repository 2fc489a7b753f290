"""The approvers' rejections that a node has applied. Only records add to them.

A rejection refuses its spend until its author takes it back. While it runs on the board, the other payments to its
payees need her approval. After that it only warns of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterator
from dataclasses import dataclass, field

from cluster.protocol.board.rejections import payee_hash
from cluster.protocol.board.statements import statement_id
from cluster.protocol.messages.changes.board import Statement
from cluster.protocol.messages.changes.rejections import Rejected
from cluster.protocol.messages.spending.signing import PayeeRefused
from cluster.protocol.records.log import Body
from cluster.protocol.records.rejections import RejectionLifted, RejectionRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.requests.precedents import (
    MAX_REFUSALS,
    WARNS_MS,
    EarlierRefusal,
    payees_of,
    refusal_among,
)
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet


@dataclass(slots=True, eq=False)
class Rejection:
    """One rejection, and the ids of the PSBTs for which it was released."""

    id: bytes
    record: RejectionRecord
    statement: Statement
    body: Rejected
    approved: set[bytes] = field(default_factory=set)
    is_running: bool = True

    @property
    def person(self) -> bytes:
        """The approver's identity key."""
        return self.statement.author

    @property
    def is_standing(self) -> bool:
        """True unless it was taken back altogether."""
        return self.body.psbt_id not in self.approved

    @property
    def shown_ms(self) -> int:
        """The date for a screen, which is never after its arrival."""
        return min(self.body.said_at_ms, self.record.at_ms)


IsOverruled = Callable[[bytes, Wallet], bool]
"""Returns True for an approver whom enough of a wallet's other nodes have suspended."""


class Rejections:
    """Finds the rejections of a spend or of its payees."""

    def __init__(self, is_overruled: IsOverruled) -> None:
        self.by_id: dict[bytes, Rejection] = {}
        self._is_overruled = is_overruled
        self._by_spend: dict[bytes, list[Rejection]] = {}
        self._by_payee: dict[bytes, list[Rejection]] = {}
        self._chosen: set[bytes] = set()

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record."""
        match entry:
            case RejectionRecord():
                self._add(Rejection(statement_id(entry.signed), entry, *entry.opened()))
            case RejectionLifted():
                self.by_id[entry.rejection_id].approved.add(entry.psbt_id)
            case SnapshotRecord() if self._chosen:
                self._put_away()
            case _:
                pass

    def _add(self, rejection: Rejection) -> None:
        self.by_id[rejection.id] = rejection
        self._by_spend.setdefault(rejection.body.spend_id, []).append(rejection)
        for hashed in dict(rejection.body.payments):
            self._by_payee.setdefault(hashed, []).append(rejection)

    # Lookups.

    def of_spend(self, wallet_id: bytes, spend_id: bytes) -> list[Rejection]:
        """Return the rejections of a spend, also those that were taken back."""
        return [it for it in self._by_spend.get(spend_id, ()) if it.statement.wallet_id == wallet_id]

    def binding(self, subject: Subject) -> Iterator[EarlierRefusal]:
        """Yield the running rejections of a request's payees, and of its spend, which may pay nobody."""
        covered = self._covering(subject)
        for rejection in self.of_spend(subject.wallet.wallet_id, subject.spend_id):
            if rejection.is_standing:
                covered[rejection] = {subject.spend_id}
        people = {rejection.person for rejection in covered}
        heeded = {person for person in people if not self._is_overruled(person, subject.wallet)}
        for rejection, payees in covered.items():
            if rejection.is_running and rejection.person in heeded:
                said_at_ms = rejection.body.said_at_ms
                yield EarlierRefusal(rejection.person, said_at_ms, 0, frozenset(payees), is_running=True)

    def has_running(self, payee: bytes, sats: int) -> bool:
        """Return True if a running rejection is of this amount to this payee."""
        payment = payee_hash(payee), sats
        standing = (it for it in self._by_payee.get(payment[0], ()) if it.is_standing)
        return any(it.is_running and payment in it.body.payments for it in standing)

    def recent(self, subject: Subject, wall_ms: int) -> dict[Rejection, set[bytes]]:
        """Return the rejections of other requests that a screen warns of, each with the payees that it shares."""
        return {
            rejection: payees
            for rejection, payees in self._covering(subject).items()
            if rejection.statement.subject != subject.request_id and rejection.shown_ms > wall_ms - WARNS_MS
        }

    def to_show(self, subject: Subject, wall_ms: int) -> Iterator[PayeeRefused]:
        """Yield the warnings about recent rejections of other requests that paid a payee of this one."""
        for rejection, payees in self.recent(subject, wall_ms).items():
            amounts = dict(rejection.body.payments)
            refused = tuple((payee, amounts[payee_hash(payee)]) for payee in payees)
            if refusal := refusal_among(subject.spend, refused, rejection.person, rejection.shown_ms):
                yield refusal

    def _covering(self, subject: Subject) -> dict[Rejection, set[bytes]]:
        covered: dict[Rejection, set[bytes]] = {}
        for payee in sorted(payees_of(subject)) if self._by_payee else ():
            for rejection in self._by_payee.get(payee_hash(payee), ()):
                if rejection.is_standing:
                    covered.setdefault(rejection, set()).add(payee)
        return covered

    # Archiving.

    @property
    def spend_ids(self) -> set[bytes]:
        """The ids of the spends that an approver rejects."""
        return {rejection.body.spend_id for rejection in self.by_id.values() if rejection.is_standing}

    def choose(self, requested: Container[bytes], wall_ms: int) -> None:
        """Choose the ended rejections to archive. `requested` has the ids of the spends whose requests are kept.

        Of each approver, one stays for each such spend, and the newest stay as warnings. So a stolen device cannot
        make a node keep more and more.
        """
        self._chosen = set()
        refused: set[tuple[bytes, bytes]] = set()
        warnings = Counter[bytes]()
        for rejection in reversed(self.by_id.values()):
            spend = rejection.person, rejection.body.spend_id
            warnings[rejection.person] += rejection.is_standing
            refuses = rejection.body.spend_id in requested and spend not in refused
            warns = warnings[rejection.person] <= MAX_REFUSALS and rejection.shown_ms > wall_ms - WARNS_MS
            if rejection.is_standing and (refuses or warns):
                refused.add(spend)
            elif not rejection.is_running:
                self._chosen.add(rejection.id)

    def needs(self, entry: RejectionRecord | RejectionLifted) -> bool:
        """Return True if start-up must replay this record. Call `choose` first."""
        key = statement_id(entry.signed) if isinstance(entry, RejectionRecord) else entry.rejection_id
        return key in self.by_id and key not in self._chosen

    def _put_away(self) -> None:
        kept = [rejection for rejection in self.by_id.values() if rejection.id not in self._chosen]
        self.by_id, self._by_spend, self._by_payee = {}, {}, {}
        self._chosen = set()
        for rejection in kept:
            self._add(rejection)
