"""Extraction of a node's past requests from its record log, so that a draft policy can be tested on them.

The records are replayed through a separate `PolicyJudge`, so nothing is stored or charged to the real budgets.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace

from cluster.protocol.machine.restoring import replaying
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import Message, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.channel.channels import PaymentBooked, PaymentsEnded
from cluster.protocol.records.journal import (
    FrozenRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
    ThawedRecord,
)
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.subject import parse_request
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import NO_REPLIES
from cluster.signer.judge.policy_judge import PolicyJudge
from policy.judging.tags import awaits_news
from policy.trying.simulate import Event
from policy.verdict import Outcome

__all__ = ["history_of"]


@dataclass(frozen=True, slots=True)
class _Request:
    """A past request: its message, its arrival time, and why the wallet was frozen then ("" if it was not)."""

    message: Message
    at_ms: int
    frozen: str


def history_of(
    records: Iterable[Record], wallet: Wallet, judge: PolicyJudge, newest: int | None = None
) -> tuple[Event, ...]:
    """Rebuild a wallet's past requests from the log, oldest first, so that a policy can be tested on them.

    `newest` limits the result to that many recent requests. `judge` must be unused, because the records are
    replayed into it. Raise ValueError if a record is invalid.
    """
    judge.removed_payees = lambda *_: frozenset()  # a draft is judged by its own lists alone
    requests: deque[_Request] = deque(maxlen=newest)
    outcomes: dict[bytes, Outcome] = {}
    waiting: dict[bytes, Outcome] = {}
    signed, failed = set[bytes](), set[bytes]()
    for height, record in enumerate(records):
        with replaying(record, height):
            entry = read(record)
            judge.apply(entry, record.wallet_id)
            if record.wallet_id != wallet.wallet_id:
                continue
            match entry:
                case RequestRecord(request=request):
                    message = open_inner(request, Kind.REQUEST)
                    if not carries_proof(message):
                        requests.append(_Request(message, entry.at_ms, judge.frozen(wallet.wallet_id)))
                case JudgedRecord(request_id=request_id, decision=decision, codes=codes):
                    # With oracles, the first verdict often only waits for their answers.
                    (waiting if awaits_news(codes) else outcomes).setdefault(request_id, Outcome(decision))
                case SignedRecord(request_id=request_id) | PaymentBooked(request_id=request_id):
                    signed.add(request_id)
                case PaymentsEnded(ends=ends):
                    failed.update(request_id for request_id, _, sats in ends if sats is None)
                case _:
                    pass
    outcomes = waiting | outcomes
    events: list[Event] = []
    for past in requests:
        if (request_id := past.message.header.request_id) in outcomes:
            # a stored request may now be rejected before any policy sees it
            with suppress(BadRequest):
                event = _event(past, wallet, judge, outcomes[request_id], signed=request_id in signed)
                events.append(replace(event, has_failed=request_id in failed))
    return tuple(events)


def _event(request: _Request, wallet: Wallet, judge: PolicyJudge, outcome: Outcome, *, signed: bool) -> Event:
    subject = parse_request(wallet, request.message)
    # Restore the freeze state that the wallet had when the request arrived.
    freeze_state = (
        FrozenRecord(request.at_ms, request.frozen) if request.frozen else ThawedRecord(request.at_ms)
    )
    judge.apply(freeze_state, wallet.wallet_id)
    facts = judge.facts(subject, NO_REPLIES, Now(request.at_ms, request.at_ms))
    return Event(subject.request_id.hex(), request.at_ms, facts, outcome, signed)
