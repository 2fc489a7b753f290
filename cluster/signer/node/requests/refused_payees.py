"""The payees that each approver and each node's owner have refused, so that a new draft does not escape the refusal.

Each party has a limit of its own. A refusal that still binds is never dropped for a newer one, or a client could
push it out by provoking others. If all still bind, a further refusal covers every payee instead.
The texts of proofs are kept like payees, under a separate limit.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.closing import Refused
from cluster.protocol.messages.spending.signing import PayeeRefused
from cluster.protocol.records.signer.precedents import RefusalRecord
from cluster.protocol.requests.precedents import (
    BINDS_MS,
    MAX_CHANGES,
    WARNS_MS,
    EarlierRefusal,
    most_refusals,
    payees_of,
    payments_in,
    refusal_among,
    refused_by,
)
from cluster.protocol.requests.subject import Subject

_OVERFLOW_EVERY_MS = 3_600_000
"""How often the refusal of every payee is renewed at most, which bounds what a stolen device can make a node store."""

_Quota = tuple[bytes, bool]
"""A party, and True for its refusals of proofs or False for those of payments."""


class Said(Struct, frozen=True):
    """A party's approval or rejection, with the time at which it was given, also on the policy clock."""

    party: bytes
    yes: bool
    at_ms: int
    policy_ms: int


class RefusedPayees:
    """The latest record about each PSBT that a party refused, in any wallet. Only records change it."""

    def __init__(self) -> None:
        self._by_party: dict[_Quota, dict[bytes, RefusalRecord]] = {}
        self._overflows: dict[_Quota, RefusalRecord] = {}
        self._payees: dict[tuple[_Quota, bytes], frozenset[bytes]] = {}  # by party and PSBT

    def apply(self, record: RefusalRecord) -> None:
        """Apply a new or replayed record."""
        quota = record.party, record.is_proof
        if record.psbt_id == NO_ID:
            self._overflows[quota] = record
            return
        kept = self._by_party.setdefault(quota, {})
        if record.psbt_id not in kept and len(kept) >= most_refusals(of_proofs=record.is_proof):
            oldest = _oldest(kept).psbt_id
            del kept[oldest], self._payees[quota, oldest]
        kept[record.psbt_id] = record
        self._payees[quota, record.psbt_id] = frozenset(dict(record.payments))

    def needs(self, record: RefusalRecord) -> bool:
        """Return True if start-up must replay this record."""
        quota = record.party, record.is_proof
        held = self._by_party.get(quota, {}).get(record.psbt_id)
        return record in (held, self._overflows.get(quota))

    def record_for(self, subject: Subject, said: Said, wall_ms: int) -> RefusalRecord | None:
        """Return the record that a reply to a request calls for, or None if it changes nothing."""
        return self.record_of(refused_by(subject), said, wall_ms)

    def record_of(self, refused: Refused, said: Said, wall_ms: int) -> RefusalRecord | None:
        """Like `record_for`, for a request that this node need not have."""
        spend_id = refused.spend_id
        psbt_id = refused.psbt_id
        payments = refused.payments
        is_proof = psbt_id == spend_id
        kept = self._by_party.get((said.party, is_proof), {})
        old = kept.get(psbt_id)
        if not payments or not _replaces(said, old):
            return None
        if old is None and len(kept) >= most_refusals(of_proofs=is_proof) and _binds(_oldest(kept), said):
            overflow = self._overflows.get((said.party, is_proof))
            if overflow is not None and said.at_ms < overflow.said_at_ms + _OVERFLOW_EVERY_MS:
                return None
            psbt_id, payments = NO_ID, ()
            spend_id = NO_ID if is_proof else spend_id
        return RefusalRecord(
            wall_ms,
            refused.request_id,
            spend_id,
            psbt_id,
            said.party,
            said.at_ms,
            said.policy_ms,
            0 if old is None else old.changes + 1,
            () if said.yes else payments,
        )

    def stands(self, party: bytes, refused: Refused) -> bool:
        """Return True if a party has refused this PSBT, and has not taken that back."""
        kept = self._by_party.get((party, refused.psbt_id == refused.spend_id), {})
        return refused.psbt_id in kept and bool(kept[refused.psbt_id].payments)

    def of_spend(self, party: bytes, spend_id: bytes) -> list[RefusalRecord]:
        """Return a party's records about the PSBTs of one transaction."""
        kept = (self._by_party.get((party, is_proof), {}) for is_proof in (False, True))
        return [record for records in kept for record in records.values() if record.spend_id == spend_id]

    def of_request(self, request_id: bytes) -> list[RefusalRecord]:
        """Return the refusals of one request that were not taken back."""
        records = (record for kept in self._by_party.values() for record in kept.values())
        return [record for record in records if record.request_id == request_id and record.payments]

    def concerning(self, subject: Subject) -> tuple[EarlierRefusal, ...]:
        """Return the refusals, however old, of any payee of a request."""
        if not self._by_party:
            return ()
        payees = payees_of(subject)
        hits = list(self._covering(payees))
        hits += [(record, payees) for record in self._overflowing(of_proofs=subject.proof is not None)]
        return tuple(EarlierRefusal(r.party, r.said_at_ms, r.policy_ms, hit) for r, hit in hits if hit)

    def has_recent(self, payee: bytes, sats: int, wall_ms: int) -> bool:
        """Return True if somebody has refused this amount to this payee, or every payee, in the last 7 days."""
        records = [r for r, _ in self._covering(frozenset([payee])) if (payee, sats) in r.payments]
        return any(wall_ms < r.said_at_ms + BINDS_MS for r in (*records, *self._overflowing(of_proofs=False)))

    def to_show(self, subject: Subject, wall_ms: int) -> Iterator[PayeeRefused]:
        """Yield the recent refusals of other requests that paid a payee of this one."""
        for record, _ in self._covering(frozenset(dict(payments_in(subject.spend)))):
            if record.request_id != subject.request_id and record.said_at_ms > wall_ms - WARNS_MS:
                refusal = refusal_among(subject.spend, record.payments, record.party, record.said_at_ms)
                yield from () if refusal is None else (refusal,)

    def of_text(self, subject: Subject, wall_ms: int) -> list[RefusalRecord]:
        """Return the recent refusals of other requests with the text of a proof, oldest first."""
        records = (record for record, _ in self._covering(payees_of(subject)))
        others = (record for record in records if record.request_id != subject.request_id)
        recent = (record for record in others if record.said_at_ms > wall_ms - WARNS_MS)
        return sorted(recent, key=lambda record: record.said_at_ms)

    def _overflowing(self, *, of_proofs: bool) -> list[RefusalRecord]:
        return [record for record in self._overflows.values() if record.is_proof == of_proofs]

    def _covering(self, payees: frozenset[bytes]) -> Iterator[tuple[RefusalRecord, frozenset[bytes]]]:
        """Yield the refusals of any of these payees. The work does not grow with the size of the others."""
        for (quota, psbt_id), refused in self._payees.items():
            if common := payees & refused:
                yield self._by_party[quota][psbt_id], common


def _oldest(kept: dict[bytes, RefusalRecord]) -> RefusalRecord:
    return min(kept.values(), key=lambda record: (record.said_at_ms, record.psbt_id))


def _binds(record: RefusalRecord, said: Said) -> bool:
    return said.policy_ms < record.policy_ms + BINDS_MS or said.at_ms < record.said_at_ms + BINDS_MS


def _replaces(said: Said, old: RefusalRecord | None) -> bool:
    """Return True if a reply is news. A replayed one never is, and on equal times a rejection wins."""
    if old is None:
        return not said.yes
    if not old.payments:
        return not said.yes and said.at_ms >= old.said_at_ms
    return said.at_ms > old.said_at_ms and old.changes < MAX_CHANGES
