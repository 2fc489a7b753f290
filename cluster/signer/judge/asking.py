"""Turns a policy's approval into a question for the node's owner."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.messages.kinds import Decision
from cluster.signer.judge.judgement import Judgement
from policy.judging import tags


def asking(judgement: Judgement, question: str) -> Judgement:
    """Turn an approval into a question for the owner."""
    waits = () if judgement.role_wait is None else judgement.reasons
    return replace(
        judgement,
        decision=Decision.ASK,
        codes=(tags.ASK,),
        reasons=(question, *waits),
        question=(question,),
        asks_owner=True,
    )
