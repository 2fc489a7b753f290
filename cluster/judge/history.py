"""A node's past requests as events that a draft can be tried on, from its own records.

Nothing is remembered or booked here: the records are read again, in their order, by a judge that nobody else knows.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from cluster.judge.judgement import NOTHING_SAID
from cluster.judge.policy_judge import PolicyJudge
from cluster.machine.restoring import sense_made_of
from cluster.machine.step import Now
from cluster.messages.codec import Message, open_inner
from cluster.messages.kinds import Kind
from cluster.records.journal import (
    FrozenRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
    ThawedRecord,
    read,
)
from cluster.records.log import Record
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import understand
from cluster.wallets.wallet import Wallet
from policy.trying.simulate import Event
from policy.verdict import Outcome

__all__ = ["history_of"]


@dataclass(frozen=True, slots=True)
class _Request:
    """One request as it came: its letter, when, and whether the wallet was frozen then."""

    letter: Message
    at_ms: int
    frozen: str


def history_of(
    records: Iterable[Record], wallet: Wallet, judge: PolicyJudge, newest: int | None = None
) -> tuple[Event, ...]:
    """The requests of one wallet that were judged, oldest first; only the `newest` so many, or all.

    `judge` is a fresh one. ValueError when a record makes no sense.
    """
    requests: deque[_Request] = deque(maxlen=newest)
    said: dict[bytes, Outcome] = {}
    signed: set[bytes] = set()
    for height, record in enumerate(records):
        with sense_made_of(record, height):
            entry = read(record)
            judge.apply(entry, record.wallet_id)
            if record.wallet_id != wallet.wallet_id:
                continue
            match entry:
                case RequestRecord(request=request):
                    message = open_inner(request, Kind.REQUEST)
                    requests.append(_Request(message, entry.at_ms, judge.frozen(wallet.wallet_id)))
                case JudgedRecord(request_id=request_id, decision=decision):
                    said.setdefault(request_id, Outcome(decision))
                case SignedRecord(request_id=request_id):
                    signed.add(request_id)
                case _:
                    pass
    events: list[Event] = []
    for one in requests:
        if (request_id := one.letter.header.request_id) in said:
            with suppress(BadRequest):  # an earlier release read it, and no policy of today would see it
                events.append(_event(one, wallet, judge, said[request_id], signed=request_id in signed))
    return tuple(events)


def _event(one: _Request, wallet: Wallet, judge: PolicyJudge, said: Outcome, *, signed: bool) -> Event:
    subject = understand(wallet, one.letter)
    # A wallet that is frozen now was not always; what it was then counts.
    was = FrozenRecord(one.at_ms, one.frozen) if one.frozen else ThawedRecord(one.at_ms)
    judge.apply(was, wallet.wallet_id)
    facts = judge.facts(subject, NOTHING_SAID, Now(one.at_ms, one.at_ms))
    return Event(subject.request_id.hex(), one.at_ms, facts, said, signed)
