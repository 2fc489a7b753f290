"""Audit rule N6: every signature traces back to genuine approvals of exactly that request.

A final transaction must verify. In a node's log,
each signing record must come after the client's signed request and after the node's approval under its then active
policy. The coordinator's signing order must hold a genuine, unexpired verdict from every signer, and those
signers must form a quorum that meets the node's policy conditions. `cluster.features.audit.members` checks who was a
member.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.features.audit.budgets.budget_model import layers
from cluster.features.audit.budgets.tiers import ways_to_approve
from cluster.features.audit.losses import missing_records
from cluster.features.audit.members import check_members
from cluster.features.audit.nonces import signed_subject
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.replies import Replies
from cluster.features.audit.report import UNVERIFIED_WALLET, Finding, Result
from cluster.features.audit.run import Run
from cluster.features.audit.signers import check_finals
from cluster.protocol.board.statements import check_signed, may_write, parse
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import BadMessage, header_of, open_inner
from cluster.protocol.messages.kinds import Decision, Kind, Order, SignedMessage, Verdict
from cluster.protocol.records.journal import (
    ApproverReplyRecord,
    JudgedRecord,
    PolicyRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.rejections import RejectionRecord
from cluster.protocol.requests.approvals import check_person_about, conditions_of, read_approval, read_person
from cluster.protocol.requests.subject import Subject
from policy.profile.later_nodes import with_later_roles
from policy.quorum import Conditions, Seat


@dataclass(slots=True)
class _State:
    """The requests, policy decisions and active policies found so far while replaying one node's record log."""

    replies: Replies
    requests: set[bytes] = field(default_factory=set)
    judged: dict[bytes, JudgedRecord] = field(default_factory=dict)
    policies: dict[bytes, PolicyRecord] = field(default_factory=dict)


def every_approval(run: Run) -> Result:
    """Check rule N6: every signature has genuine approvals."""
    result = Result("N6", "signatures and approvals")
    unseen = 0
    for chain in run.of_role("node"):
        state = _State(Replies(run, chain.identity))
        for entry in run.paced(f"N6, records of {chain.name}", chain.entries):
            if isinstance(entry.body, SignedRecord):
                unseen += not _check_signing_record(run, chain, entry, entry.body, state, result)
            _apply_entry(run, chain, entry, state, result)
    check_finals(run, result)
    _check_verdicts(run, result)
    check_members(run, result)
    if unseen:
        result.need_transcripts.append(
            f"{unseen:_} signing records cite a signing order that is in no transcript"
        )
    result.gaps += missing_records(run, "node")
    return result


def _apply_entry(run: Run, chain: RecordLog, entry: Entry, state: _State, result: Result) -> None:
    state.replies.apply(entry)
    match entry.body:
        case RequestRecord(request=request):
            request_id, fault = _request_fault(run, request)
            if fault and run.lacks_wallet(request_id):
                result.gaps.append(UNVERIFIED_WALLET)
            elif fault:
                text = f"stored a request that no client signed: {fault}"
                result.findings.append(Finding(chain.name, chain.file, text, entry.height, request_id))
            else:
                state.requests.add(request_id)
        case JudgedRecord() as judged:
            state.judged[judged.request_id] = judged
        case PolicyRecord() as policy:
            state.policies[entry.wallet_id] = policy
        case ApproverReplyRecord(word=word, at_ms=at_ms):
            _check_reply(run, chain, entry, word.letter, at_ms, result)
        case RejectionRecord() as rejection:
            if fault := _rejection_fault(run, rejection):
                text = f"stored an invalid rejection by an approver: {fault}"
                result.findings.append(Finding(chain.name, chain.file, text, entry.height))
        case _:
            pass


def _request_fault(run: Run, request: SignedMessage) -> tuple[bytes, str]:
    """Verify a client's stored signing request. Return (request id, error text), where "" means that it is valid."""
    try:
        message = open_inner(request, Kind.REQUEST)
    except BadMessage as bad:
        return b"", str(bad)
    subject = run.subject(message.header.request_id)
    if isinstance(subject, str):
        return message.header.request_id, subject
    wrong_sender = message.header.sender != subject.client
    return subject.request_id, "the sender is not the request's client" if wrong_sender else ""


def _rejection_fault(run: Run, record: RejectionRecord) -> str:
    """Return why a stored rejection is not one that an approver of this cluster has signed, or ""."""
    try:
        statement, _ = parse(record.signed)
        check_signed(record.signed, statement)
    except BadMessage as bad:
        return str(bad)
    is_rejection = (statement.kind, statement.cluster_id) == (StatementKind.REJECTION, run.roster.cluster_id)
    is_valid = is_rejection and may_write(run.roster, statement.author, statement.kind)
    return "" if is_valid else "it is not the rejection of an approver of this cluster"


def _check_reply(
    run: Run, chain: RecordLog, entry: Entry, message: bytes, at_ms: int, result: Result
) -> None:
    """Check that an approver really signed this stored approval or rejection, and for the request that it names."""
    assert isinstance(entry.body, ApproverReplyRecord)
    request_id = b""
    try:
        request_id = header_of(message).request_id
        reply = read_person(entry.body.word, run.roster, at_ms)
        subject = run.subject(request_id)
        if run.lacks_wallet(request_id):
            return
        if isinstance(subject, str):
            raise BadMessage("person-request", subject)
        check_person_about(
            reply,
            request_id=request_id,
            wallet_id=subject.wallet.wallet_id,
            spend_id=subject.spend_id,
        )
    except BadMessage as bad:
        text = f"stored an invalid reply from an approver: {bad}"
        result.findings.append(Finding(chain.name, chain.file, text, entry.height, request_id))


def _check_signing_record(
    run: Run, chain: RecordLog, entry: Entry, record: SignedRecord, state: _State, result: Result
) -> bool:
    """Check that a node approved what it signed. Return False if the coordinator's instruction to sign is missing."""
    if run.lacks_wallet(record.request_id):
        return True
    result.checked += 1

    def broken(text: str) -> None:
        result.findings.append(Finding(chain.name, chain.file, text, entry.height, record.request_id))

    judged = state.judged.get(record.request_id)
    policy = state.policies.get(entry.wallet_id) or state.policies.get(NO_WALLET)
    subject = signed_subject(run, chain, entry, record)
    if record.request_id not in state.requests or isinstance(subject, str):
        broken("signed without first storing a valid request")
        return True
    if (subject.spend_id, subject.wallet.wallet_id) != (record.spend_id, entry.wallet_id):
        broken("signed a spend that differs from the request")
    if judged is None or judged.decision != Decision.APPROVE:
        broken("signed a request that it had not approved")
    elif (judged.spend_id, judged.policy_digest) != (record.spend_id, record.policy_digest):
        broken("signed for a different spend or policy than it had approved")
    elif record.policy_digest != (b"" if policy is None else policy.digest):
        broken("signed under a policy that was not active")
    elif (profile := policy and run.profile(policy)) and not list(
        ways_to_approve(profile, run.as_judged(subject, record), record, state.replies, run.wallets)
    ):
        what = "a spend" if subject.proof is None else "a proof"
        broken(f"signed {what} without the approvals that its policy asks for")
    order = run.letters.orders.get(record.order_digest)
    if order is None:
        return False
    fault = _order_fault(run, chain, order[0], record, subject, policy)
    if fault:
        broken(fault)
    return True


def _order_fault(
    run: Run,
    chain: RecordLog,
    order: Order,
    record: SignedRecord,
    subject: Subject,
    policy: PolicyRecord | None,
) -> str:
    """Check that the coordinator's instruction to sign carried a quorum of valid approvals. Return the fault, or ""."""
    charter = subject.wallet.charter
    seats, ids, mine = [], [], None
    for entry in order.entries:
        try:
            approval = read_approval(
                entry, charter, record.request_id, record.spend_id, subject.nonce_count, record.at_ms
            )
        except BadMessage as bad:
            return f"signed although the signing order lacks a valid approval from a signer: {bad}"
        node = run.roster.node(approval.identity)
        ids.append(approval.participant)
        seats.append(Seat("" if node is None else node.role, approval.verdict.policy_digest))
        mine = approval if approval.identity == chain.identity else mine
    if ids != sorted(set(ids)) or not subject.admits(frozenset(ids), frozenset(order.outsiders)):
        return "signed although the signing order's signers are not a valid quorum"
    if mine is None:
        return "signed although the signing order does not list it as a signer"
    conditions = _with_later_roles(run, conditions_of(mine.verdict), policy)
    lacks = [text for _, text in conditions.faults(tuple(seats))]
    return f"signed although the signers do not meet its policy: {lacks[0]}" if lacks else ""


def _with_later_roles(run: Run, conditions: Conditions, policy: PolicyRecord | None) -> Conditions:
    """Add to `never_only` the roles of later nodes that the policy puts there, in case the verdict left them out."""
    roles = run.roster.later_roles
    profile = run.profile(policy) if policy and roles and conditions.never_only else None
    if profile is None:
        return conditions
    quorums = (tier.quorum for layer in layers(with_later_roles(profile, roles)) for tier in layer.tiers)
    everywhere = roles.intersection(*(never for quorum in quorums if quorum for never in quorum.never_only))
    return replace(conditions, never_only=tuple(never | everywhere for never in conditions.never_only))


def _check_verdicts(run: Run, result: Result) -> None:
    """Check that every node wrote each of its approvals to its record log before sending that approval."""
    approved: dict[bytes, list[tuple[RecordLog, dict[bytes, list[tuple[int, JudgedRecord]]]]]] = {}
    for chain in run.of_role("node"):
        judged: dict[bytes, list[tuple[int, JudgedRecord]]] = {}
        for entry, record in chain.of(JudgedRecord):
            judged.setdefault(record.request_id, []).append((entry.height, record))
        approved.setdefault(chain.identity, []).append((chain, judged))
    for stated in run.letters.heads:
        header, verdict = stated.letter.header, stated.letter.body
        if not isinstance(verdict, Verdict) or verdict.decision is not Decision.APPROVE:
            continue
        if header.sender not in approved or run.recoveries(header.sender).that_lost(stated):
            continue
        result.checked += 1
        if not any(
            _is_recorded(chain, judged.get(header.request_id, ()), verdict)
            for chain, judged in approved[header.sender]
        ):
            text = "sent an approval that is not in its record log"
            name = run.roster.name_of(header.sender)
            result.findings.append(Finding(name, stated.where, text, request_id=header.request_id))


def _is_recorded(
    chain: RecordLog, judged: list[tuple[int, JudgedRecord]] | tuple[()], verdict: Verdict
) -> bool:
    height = chain.heads.get(verdict.chain_head)
    before = [record for at, record in judged if height is not None and at < height]
    if not before:
        return False
    last = before[-1]
    return (last.decision, last.spend_id, last.policy_digest) == (
        Decision.APPROVE,
        verdict.spend_id,
        verdict.policy_digest,
    )
