"""What a payment waits for, as a command reports it while another process or device drives the payment."""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.signing.events import (
    ActsAwaited,
    ApprovalAwaited,
    NodeDelays,
    NodeHolds,
    NodeRefused,
    NodeReported,
    NumberNeeded,
    RequestIdentified,
)
from assent._client.signing.verdict_words import decided, wait_left
from assent.events import Event
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.client.payment_terms import Status
from cluster.protocol.requests.service.payment_results import PaymentInfo
from policy.judging.tags import needs_owner

__all__ = ["waits_of"]


def waits_of(payment: PaymentInfo) -> Iterator[Event]:
    """Yield an event for each node that holds up the open request, and what an owner needs to approve it."""
    if payment.request_id is None:
        return
    request_id = bytes.fromhex(payment.request_id)
    if any(said.decision not in (None, "approve") for said in payment.approvals):
        yield from _objections(payment, request_id)
    for said in payment.approvals:
        if said.decision == "approve" and (wait := wait_left(said.wait_left_s)):
            yield NodeReported(said.node, wait)


def _objections(payment: PaymentInfo, request_id: bytes) -> Iterator[Event]:
    yield RequestIdentified(request_id)
    awaited = payment.explanation if payment.status is Status.AWAITING_APPROVAL else ""
    for said in payment.approvals:
        if said.decision == "ask" and awaited and not needs_owner(said.codes):
            yield NodeHolds(said.node, decided(Decision.ASK, said.codes))
        elif said.decision == "ask":
            yield ApprovalAwaited(said.node, said.codes, request_id)
        elif said.decision == "wait":
            yield NodeDelays(said.node, said.codes, request_id)
        elif said.decision == "refuse":
            yield NodeRefused(said.node, said.codes)
    if awaited:
        yield ActsAwaited(awaited, payment.deadline_ms)
    if payment.number is not None and any(
        "owner" in said.wait_kinds or (said.decision == "ask" and needs_owner(said.codes))
        for said in payment.approvals
    ):
        yield NumberNeeded(request_id, is_certain=False)
