"""Gathers queued payments into batches.

A batch is a payment of its own with its members' outputs, so the state machine and the driver treat it like any other.
Members never join a batch later. If one leaves, or if the batch is too large for the nodes, smaller batches replace it
under the conflict rule, so each remaining member is paid once whichever of them are mined.

A payment with an intent is never batched. Nor is a retry that must conflict with an earlier attempt, because a
payment replaces only one other. A signed batch is cancelled only by its own id, since a caller that names one payout
does not expect a hundred to be undone.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass

from msgspec.structs import replace

from assent._client.payment_state.database.queue import BatchGroup
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.authority import Authority
from cluster.protocol.records.client.payments import PaymentRecord, QueuedRecord
from cluster.protocol.records.log import Body
from taproot.framing import MAX_OUTPUTS

__all__ = [
    "BatchLimit",
    "batch_without",
    "batch_without_payees",
    "form_batches",
    "is_batch_due",
    "part_of_batch",
    "split_if_too_large",
]

_MOST_AT_ONCE = 2_000
"""How many payments of one group a call takes, so that it holds the client's lock only briefly."""


@dataclass(slots=True)
class BatchLimit:
    """The most outputs of a batch that the nodes are thought to accept. Each refusal for its size halves it."""

    outputs: int = MAX_OUTPUTS


def is_batch_due(group: BatchGroup, now_ms: int, every_s: float, size: int) -> bool:
    """Return True if a group fills a batch of `size` outputs, or if its oldest payment has waited `every_s`."""
    return group.outputs >= size or not 0 <= now_ms - group.oldest_ms < every_s * 1000


def form_batches(ledger: Ledger, authority: Authority, every_s: float, size: int) -> int:
    """Record the batches that are due, and return their number. A payment with a forged record joins none."""
    with ledger.locked():
        queue, now_ms = ledger.index.queue, ledger.now_ms()
        due = (group for group in queue.batch_groups() if is_batch_due(group, now_ms, every_s, size))
        records: list[Body] = []
        for group in due:
            members = _instructed(ledger, authority, queue.to_batch(group, max(size, _MOST_AT_ONCE)))
            members.sort(key=lambda member: member.life_ms or 0)
            for part in _parts(members, size):
                outputs = sum(len(member.record.outputs) for member in part)
                rest = group._replace(outputs=outputs, oldest_ms=part[0].record.at_ms)
                if part[-1] is not members[-1] or is_batch_due(rest, now_ms, every_s, size):
                    records += _batch_of(authority, part, now_ms, replaces=b"")
        if records:
            ledger.append(records)
    return len(records) // 2


def batch_without(ledger: Ledger, authority: Authority, member_id: bytes) -> Sequence[Body]:
    """Return the records of a batch that replaces this member's batch and has all the others. Hold the client's lock.

    Raises:
        StateError: this client did not make the old batch, so its members may have been paid by another.
    """
    state = ledger.state_of(member_id)
    batch = state.carrier(state.payments[member_id])
    assert batch.queued is not None
    authority.check(batch, batch.queued.record)
    others = _instructed(ledger, authority, [other for other in batch.members if other != member_id])
    return _batch_of(authority, others, state.now_ms, replaces=batch.id) if others else ()


def split_if_too_large(
    ledger: Ledger, authority: Authority, batch_id: bytes, limit: BatchLimit
) -> list[Body]:
    """Return the records of smaller batches that replace a refused one, or none. Hold the client's lock.

    A batch is split only if it was never signed and its number of outputs is the only objection. After any other,
    smaller parts could slip under the amount at which somebody refused it.
    """
    batch = _replaceable(ledger, authority, batch_id)
    if batch is None:
        return []
    refusals = [verdict for verdict in batch.attempts[-1].verdicts if verdict.decision == "refuse"]
    is_too_large = bool(refusals) and all(verdict.codes == ("policy-outputs",) for verdict in refusals)
    if not is_too_large:
        return []
    limit.outputs = min(limit.outputs, -(-len(batch.record.outputs) // 2))
    parts = _parts(_instructed(ledger, authority, batch.members), limit.outputs)
    return [record for part in parts for record in _batch_of(authority, part, ledger.now_ms(), batch.id)]


def batch_without_payees(
    ledger: Ledger, authority: Authority, batch_id: bytes, scripts: Set[bytes]
) -> Sequence[Body]:
    """Return the records of a batch that replaces a refused one, less the members that pay one of `scripts`.

    Those stay in the refused batch, and fail with it. Hold the client's lock.
    """
    batch = _replaceable(ledger, authority, batch_id)
    members = [] if batch is None else _instructed(ledger, authority, batch.members)
    others = [member for member in members if scripts.isdisjoint(o.script for o in member.record.outputs)]
    return _batch_of(authority, others, ledger.now_ms(), batch_id) if others else ()


def part_of_batch(
    authority: Authority, batch: Payment, members: Sequence[Payment], now_ms: int
) -> tuple[PaymentRecord, QueuedRecord]:
    """Return a batch of some members that replaces theirs. Raise StateError unless this client made them all."""
    for payment in (batch, *members):
        assert payment.queued is not None
        authority.check(payment, payment.queued.record)
    return _batch_of(authority, members, now_ms, batch.id)


def _replaceable(ledger: Ledger, authority: Authority, batch_id: bytes) -> Payment | None:
    """Return a batch of several payments that is neither stopped nor signed, or None."""
    batch = ledger.index.load(batch_id)
    if batch is None or batch.queued is None or len(batch.members) < 2 or batch.stop is not None:
        return None
    if any(attempt.raw for attempt in batch.attempts):
        return None
    authority.check(batch, batch.queued.record)
    return batch


def _instructed(ledger: Ledger, authority: Authority, payment_ids: Sequence[bytes]) -> list[Payment]:
    payments = filter(None, map(ledger.index.load, payment_ids))
    return [
        payment
        for payment in payments
        if payment.stop is None
        and payment.queued
        and authority.has_signed(payment.record, payment.queued.record)
    ]


def _parts(members: Sequence[Payment], size: int) -> Iterator[list[Payment]]:
    """Split `members` into runs of at most `size` outputs and one chosen expiry. A larger member stands alone."""
    part: list[Payment] = []
    outputs = 0
    for member in members:
        if part and (outputs + len(member.record.outputs) > size or member.life_ms != part[0].life_ms):
            yield part
            part, outputs = [], 0
        part.append(member)
        outputs += len(member.record.outputs)
    if part:
        yield part


def _batch_of(
    authority: Authority, members: Sequence[Payment], now_ms: int, replaces: bytes
) -> tuple[PaymentRecord, QueuedRecord]:
    first, batch_id = members[0], os.urandom(16)
    assert first.queued is not None
    payment = replace(
        first.record,
        at_ms=now_ms,
        id=batch_id,
        key="",
        outputs=tuple(output for member in members for output in member.record.outputs),
        reference=batch_id,
        note=first.record.note if len(members) == 1 else f"a batch of {len(members):,} payments",
        replaces=replaces,
        deadline_ms=min(member.deadline_ms for member in members),
        is_named_retry=False,
        new_addresses=tuple(script for member in members for script in member.record.new_addresses),
    )
    ids = tuple(member.id for member in members)
    queued = replace(first.queued.record, at_ms=now_ms, payment=batch_id, batch=False, members=ids)
    return payment, authority.sign(payment, queued)
