"""The judge of a node that is visited."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.judge.judgement import Words
from cluster.judge.policy_judge import PolicyJudge
from cluster.machine.step import Now
from cluster.requests.subject import Subject
from policy.judging.facts import Facts


class OfflineJudge(PolicyJudge):
    """Judges by the policy, and counts blocks by the lock times that it signs."""

    def facts(self, subject: Subject, words: Words, now: Now) -> Facts:
        """All that a judgement of this moment rests on."""
        return replace(super().facts(subject, words, now), is_offline=True)
