"""Checks, for rule N4, that a node left a spend out of its allowances only if the spend was approved."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress

from cluster.features.audit.budget_model import layers
from cluster.features.audit.record_logs import RecordLog
from cluster.features.audit.report import Finding
from cluster.features.audit.run import Run
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import ApproverReply
from cluster.protocol.messages.tails import PAYMENT_ASKED, SIGNED_ASKED
from cluster.protocol.records.channel_payments import PaymentBooked
from cluster.protocol.records.journal import (
    AnswerRecord,
    ApproverReplyRecord,
    PolicyRecord,
    SignedRecord,
    UnlockedAnswerRecord,
)
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.approvals import read_person
from policy.judging.asked import has_allowance, spares_allowance
from policy.profile.actions import Ask
from policy.profile.profile import Profile

_People = dict[bytes, tuple[str, ...]]
"""The roles of each approver who approved a spend, by identity key."""


def false_marks(run: Run, chain: RecordLog) -> Iterator[Finding]:
    """Yield a finding for each booking that is marked as asked without the approvals that some tier asks for."""
    policies: dict[bytes, PolicyRecord] = {}
    by_owner: set[bytes] = set()
    people: defaultdict[bytes, _People] = defaultdict(dict)
    for entry in chain.entries:
        match body := entry.body:
            case PolicyRecord():
                policies[entry.wallet_id] = body
            case AnswerRecord(yes=True) if not isinstance(body, UnlockedAnswerRecord):
                by_owner.add(body.spend_id)
            case ApproverReplyRecord():
                _note_reply(run, body, people)
            case SignedRecord() | PaymentBooked() if SIGNED_ASKED.get(body) or PAYMENT_ASKED.get(body):
                policy = policies.get(entry.wallet_id) or policies.get(NO_WALLET)
                profile = None if policy is None or body.grant else run.profile(policy)
                if not _was_asked(profile, people[body.spend_id], by_owner=body.spend_id in by_owner):
                    text = "left a spend out of its allowance without the approval that its policy asks for"
                    yield Finding(chain.name, chain.file, text, entry.height, body.request_id)
            case _:
                pass


def _note_reply(run: Run, record: ApproverReplyRecord, people: defaultdict[bytes, _People]) -> None:
    with suppress(BadMessage):  # N6 reports it
        message = read_person(record.word, run.roster, record.at_ms)
        reply, person = message.body, run.roster.person(message.header.sender)
        if isinstance(reply, ApproverReply) and reply.yes and person is not None:
            people[reply.spend_id][person.identity] = person.roles


def _was_asked(profile: Profile | None, people: _People, *, by_owner: bool) -> bool:
    files = [] if profile is None else [layer for layer in layers(profile) if has_allowance(layer)]
    asks = ([tier.then.ask for tier in layer.tiers if spares_allowance(tier)] for layer in files)
    return bool(files) and all(
        any(ask and _is_met(ask, people, by_owner=by_owner) for ask in each) for each in asks
    )


def _is_met(ask: Ask, people: _People, *, by_owner: bool) -> bool:
    return (
        (by_owner or not ask.owner)
        and len(people) >= ask.distinct
        and all(sum(role in roles for roles in people.values()) >= need for role, need in ask.people.groups)
    )
