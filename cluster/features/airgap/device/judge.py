"""Policy evaluation on an air-gapped signer."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.machine.step import Now
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.judgement import Replies
from cluster.signer.judge.policy_judge import PolicyJudge
from policy.judging.facts import AgeFacts, Facts


class OfflineJudge(PolicyJudge):
    """The policy evaluator of an air-gapped signer. With no chain access, it infers block height from lock times."""

    def facts(self, subject: Subject, words: Replies, now: Now) -> Facts:
        """Return the inputs for policy evaluation, marked as coming from an air-gapped signer."""
        return replace(super().facts(subject, words, now), is_offline=True)

    def _age(self, replies: Replies, now: Now) -> AgeFacts:
        """Take the lowest age that the bundle reports, since this device has no clock. With no report it is zero."""
        age_ms = min((wait.age_s * 1000 for wait in replies.peers.waits), default=0)
        return replace(super()._age(replies, now), age_ms=age_ms, is_reported=True)
