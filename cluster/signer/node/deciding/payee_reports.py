"""What a node's verdict says about a request's payees."""

from __future__ import annotations

from itertools import accumulate

from msgspec.structs import replace

from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.spending.payee_facts import NAME_LISTED
from cluster.protocol.messages.spending.signing import (
    MAX_TOLD_OUTPUTS,
    Decision,
    Report,
    Verdict,
    verdict_limit,
)
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.judgement import Judgement
from cluster.signer.node.requests.known_payees import KnownPayees

_HEADER_BYTES = 512
_MAX_IN_APPROVAL = 8
"""An approval says who is paid only for so many outputs. Few requests that one node approves wait for a person."""


def with_payees(verdict: Verdict, subject: Subject, payees: KnownPayees) -> Verdict:
    """Add what this node knows about the payees, as far as it fits. An approver's device needs that from two nodes."""
    if verdict.decision is Decision.APPROVE and len(subject.spend.outputs_to_others) > _MAX_IN_APPROVAL:
        return verdict
    known = payees.recognise(subject)
    room = verdict_limit(verdict.decision, subject.wallet.charter.n) - len(encode(verdict)) - _HEADER_BYTES
    fitting = sum(size <= room for size in accumulate(len(encode(row)) for row in known))
    return replace(verdict, report=replace(verdict.report, payees=tuple(known[:fitting])))


def misnamed_refusal(judgement: Judgement, outputs: list[int]) -> Judgement:
    """Refuse a request in which these outputs have a listed payee's name on another address."""
    if judgement.decision is Decision.REFUSE:
        return judgement
    reason = f"{NAME_LISTED}: it gives a listed payee's name to another address, without saying that this has changed"
    report = Report(forbidden=tuple(outputs[:MAX_TOLD_OUTPUTS]))
    return Judgement(
        Decision.REFUSE,
        (NAME_LISTED,),
        judgement.policy_digest,
        (reason,),
        notices=judgement.notices,
        report=report,
    )
