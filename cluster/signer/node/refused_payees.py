"""The payees that each approver and each node's owner have refused, so that a new draft does not escape the refusal.

Each party has a limit of its own. A refusal that still binds is never dropped for a newer one, or a client could
push it out by provoking others. If all still bind, a further refusal covers every payee instead.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.precedents import RefusalRecord
from cluster.protocol.requests.precedents import (
    BINDS_MS,
    MAX_CHANGES,
    MAX_REFUSALS,
    WARNS_MS,
    EarlierRefusal,
    PayeeRefused,
    payments_in,
)
from cluster.protocol.requests.subject import Subject

_OVERFLOW_EVERY_MS = 3_600_000
"""How often the refusal of every payee is renewed at most, which bounds what a stolen device can make a node store."""


class Said(Struct, frozen=True):
    """A party's approval or rejection, with the time at which it was given, also on the policy clock."""

    party: bytes
    yes: bool
    at_ms: int
    policy_ms: int


class RefusedPayees:
    """The latest record about each PSBT that a party refused, in any wallet. Only records change it."""

    def __init__(self) -> None:
        self._by_party: dict[bytes, dict[bytes, RefusalRecord]] = {}
        self._overflows: dict[bytes, RefusalRecord] = {}
        self._payees: dict[tuple[bytes, bytes], frozenset[bytes]] = {}  # by party and PSBT

    def apply(self, record: RefusalRecord) -> None:
        """Apply a new or replayed record."""
        if record.psbt_id == NO_ID:
            self._overflows[record.party] = record
            return
        kept = self._by_party.setdefault(record.party, {})
        if record.psbt_id not in kept and len(kept) >= MAX_REFUSALS:
            oldest = _oldest(kept).psbt_id
            del kept[oldest], self._payees[record.party, oldest]
        kept[record.psbt_id] = record
        self._payees[record.party, record.psbt_id] = frozenset(dict(record.payments))

    def needs(self, record: RefusalRecord) -> bool:
        """Return True if start-up must replay this record."""
        held = self._by_party.get(record.party, {}).get(record.psbt_id)
        return record in (held, self._overflows.get(record.party))

    def record_for(self, subject: Subject, said: Said, wall_ms: int) -> RefusalRecord | None:
        """Return the record that a reply to a request calls for, or None if it changes nothing."""
        kept, payments = self._by_party.get(said.party, {}), payments_in(subject.spend)
        psbt_id, old = subject.psbt_id, kept.get(subject.psbt_id)
        if not payments or not _replaces(said, old):
            return None
        if old is None and len(kept) >= MAX_REFUSALS and _binds(_oldest(kept), said):
            overflow = self._overflows.get(said.party)
            if overflow is not None and said.at_ms < overflow.said_at_ms + _OVERFLOW_EVERY_MS:
                return None
            psbt_id, payments = NO_ID, ()
        return RefusalRecord(
            wall_ms,
            subject.request_id,
            subject.spend_id,
            psbt_id,
            said.party,
            said.at_ms,
            said.policy_ms,
            0 if old is None else old.changes + 1,
            () if said.yes else payments,
        )

    def of_spend(self, party: bytes, spend_id: bytes) -> list[RefusalRecord]:
        """Return a party's records about the PSBTs of one transaction."""
        return [record for record in self._by_party.get(party, {}).values() if record.spend_id == spend_id]

    def of_request(self, request_id: bytes) -> list[RefusalRecord]:
        """Return the refusals of one request that were not taken back."""
        records = (record for kept in self._by_party.values() for record in kept.values())
        return [record for record in records if record.request_id == request_id and record.payments]

    def concerning(self, subject: Subject) -> tuple[EarlierRefusal, ...]:
        """Return the refusals, however old, of any payee of a request."""
        if not self._by_party:
            return ()
        payees = frozenset(dict(payments_in(subject.spend)))
        hits = list(self._covering(payees))
        hits += [(record, payees) for record in self._overflows.values()]
        return tuple(EarlierRefusal(r.party, r.said_at_ms, r.policy_ms, hit) for r, hit in hits if hit)

    def has_recent(self, payee: bytes, sats: int, wall_ms: int) -> bool:
        """Return True if somebody has refused this amount to this payee, or every payee, in the last 7 days."""
        records = [r for r, _ in self._covering(frozenset([payee])) if (payee, sats) in r.payments]
        return any(wall_ms < r.said_at_ms + BINDS_MS for r in (*records, *self._overflows.values()))

    def to_show(self, subject: Subject, wall_ms: int) -> Iterator[PayeeRefused]:
        """Yield the recent refusals of other requests that paid a payee of this one."""
        for record, _ in self._covering(frozenset(dict(payments_in(subject.spend)))):
            if record.request_id != subject.request_id and record.said_at_ms > wall_ms - WARNS_MS:
                refusal = PayeeRefused.among(subject.spend, record.payments, record.party, record.said_at_ms)
                yield from () if refusal is None else (refusal,)

    def _covering(self, payees: frozenset[bytes]) -> Iterator[tuple[RefusalRecord, frozenset[bytes]]]:
        """Yield the refusals of any of these payees. The work does not grow with the size of the others."""
        for (party, psbt_id), refused in self._payees.items():
            if common := payees & refused:
                yield self._by_party[party][psbt_id], common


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
