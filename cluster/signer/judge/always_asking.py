"""Policy evaluation on a computer that approves nothing without its owner (`always_ask` in config.yaml)."""

from __future__ import annotations

from cluster.protocol.machine.step import Now
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.asking import asking
from cluster.signer.judge.judgement import Judgement, Replies
from cluster.signer.judge.policy_judge import PolicyJudge


class AlwaysAskingJudge(PolicyJudge):
    """Asks the owner where the policy would approve. A phone's policy relies on that, wherever it is restored."""

    def judge_by_policy(self, subject: Subject, replies: Replies, now: Now) -> Judgement:
        """Evaluate the policy, but approve only what the owner has approved."""
        judgement = super().judge_by_policy(subject, replies, now)
        if not judgement.approves or (replies.owner is not None and replies.owner.yes):
            return judgement
        return asking(judgement, "the policy allows this without approval, but this node has `always_ask`")
