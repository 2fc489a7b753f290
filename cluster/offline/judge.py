"""Policy evaluation on an air-gapped signer."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.judge.judgement import Replies
from cluster.judge.policy_judge import PolicyJudge
from cluster.machine.step import Now
from cluster.requests.subject import Subject
from policy.judging.facts import Facts


class OfflineJudge(PolicyJudge):
    """The policy evaluator of an air-gapped signer. With no chain access, it infers block height from lock times."""

    def facts(self, subject: Subject, words: Replies, now: Now) -> Facts:
        """Return the inputs for policy evaluation, marked as coming from an air-gapped signer."""
        return replace(super().facts(subject, words, now), is_offline=True)
