"""Checks, for rule N4, that a node left a spend out of its allowances only if the spend was approved."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.features.audit.budget_model import layers
from cluster.features.audit.record_logs import RecordLog
from cluster.features.audit.replies import Replies
from cluster.features.audit.report import Finding
from cluster.features.audit.run import Run
from cluster.protocol.records.channel_payments import PaymentBooked
from cluster.protocol.records.journal import (
    PolicyRecord,
    SignedRecord,
)
from cluster.protocol.records.log import NO_WALLET
from policy.judging.asked import has_allowance, spares_allowance
from policy.profile.profile import Profile


def false_marks(run: Run, chain: RecordLog) -> Iterator[Finding]:
    """Yield a finding for each booking that is marked as asked without the approvals that some tier asks for."""
    policies: dict[bytes, PolicyRecord] = {}
    replies = Replies(run, chain.identity)
    for entry in chain.entries:
        replies.apply(entry)
        match body := entry.body:
            case PolicyRecord():
                policies[entry.wallet_id] = body
            case SignedRecord() | PaymentBooked() if body.asked:
                policy = policies.get(entry.wallet_id) or policies.get(NO_WALLET)
                profile = None if policy is None or body.grant else run.profile(policy)
                if not _was_asked(profile, replies, body.spend_id):
                    text = "left a spend out of its allowance without the approval that its policy asks for"
                    yield Finding(chain.name, chain.file, text, entry.height, body.request_id)
            case _:
                pass


def _was_asked(profile: Profile | None, replies: Replies, spend_id: bytes) -> bool:
    files = [] if profile is None else [layer for layer in layers(profile) if has_allowance(layer)]
    asks = ([tier.then.ask for tier in layer.tiers if spares_allowance(tier)] for layer in files)
    by_owner = spend_id in replies.with_passphrase
    return bool(files) and all(
        any(ask and replies.meet(ask, spend_id, by_owner=by_owner) for ask in each) for each in asks
    )
