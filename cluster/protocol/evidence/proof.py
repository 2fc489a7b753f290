"""Verifies evidence: signed messages that prove to anyone, offline, who broke the protocol.

Every proof rests on the culprit's own signature. Everything else is recomputed: the wallet from its recovery
data, the request from its PSBT, and the session from all the nonces. A missing, late or expired message proves
nothing. Only the first roster is taken from the file on trust, so users must compare its fingerprint with their
own. Signed roster links name those who joined later, and a member answers for its messages even after leaving.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.evidence.dealing import DealingEvidence, prove_lie
from cluster.protocol.evidence.everybody import all_time_roster
from cluster.protocol.evidence.finding import Finding, NotProven
from cluster.protocol.evidence.orders import order_fault
from cluster.protocol.members.copies import history_of, wallets_ever, with_joined
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import (
    Code,
    Final,
    Kind,
    Nonces,
    Order,
    PartialSignatures,
    Request,
    SignedMessage,
)
from cluster.protocol.messages.statements import read_statement
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Signed, Subject, parse_request
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup import Backup, BackupError
from cluster.protocol.wallets.scheme import Blame, Signer
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["MAX_INDEX", "MAX_MESSAGES", "Evidence", "Finding", "NotProven", "prove"]

MAX_MESSAGES = 272
"""The most messages in one piece of evidence: a verdict and nonces from each of 128 signers, and 16 others."""

MAX_INDEX = 1_000_000
"""The highest used address index that an evidence file may claim."""

MAX_TRIES = 64
"""The maximum number of combinations of external signers to try when identifying a session."""

FORKED = "records-forked"
"""The evidence kind for a node with two conflicting log heads: its disk was rolled back, or it runs twice."""


class _OtherEpoch(NotProven):
    """The messages do not belong to the share epoch in which they were checked."""


class Evidence(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An accusation (`kind`), the wallet that it concerns, and the signed messages that support it."""

    kind: Code
    wallet: Backup
    next_receive: Annotated[int, Meta(ge=0, le=MAX_INDEX)]
    next_change: Annotated[int, Meta(ge=0, le=MAX_INDEX)]
    letters: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_MESSAGES)]

    @property
    def roster(self) -> bytes:
        """The encoded first roster."""
        return self.wallet.roster


@dataclass(frozen=True, slots=True)
class _Case:
    """Parsed evidence: the roster, wallet, request and messages, with all signatures verified.

    `epochs` has the wallet in each share epoch that the links show.
    """

    roster: Roster
    wallet: Wallet
    subject: Subject
    letters: tuple[Message, ...]
    epochs: tuple[Wallet, ...]

    def in_each_epoch(self) -> Iterator[_Case]:
        """Yield this case in each share epoch."""
        return (
            replace(self, wallet=wallet, subject=self.subject.with_wallet(wallet)) for wallet in self.epochs
        )

    def of(self, kind: Kind) -> list[Message]:
        """Return the messages of one kind that belong to this wallet and request."""
        ids = (self.roster.cluster_id, self.wallet.wallet_id, self.subject.request_id)
        headers = ((message, message.header) for message in self.letters if message.header.kind is kind)
        return [message for message, h in headers if (h.cluster_id, h.wallet_id, h.request_id) == ids]

    def one(self, kind: Kind) -> Message:
        """Return the only message of this kind. Raise NotProven unless there is exactly one."""
        matches = self.of(kind)
        if len(matches) != 1:
            raise NotProven(f"expected exactly one {kind.name} message for this request")
        return matches[0]

    def member(self, message: Message) -> int:
        """Return the participant index of a message's sender. Raise NotProven if it is not a member."""
        participant = self.wallet.charter.participant(message.header.sender)
        if participant is None:
            raise _OtherEpoch("the message's signer is not a member of this wallet")
        return participant

    def found(self, message: Message, why: str) -> Finding:
        """Return a `Finding` that names the sender of `message` as the culprit, with `why` as the explanation."""
        who = message.header.sender
        return Finding(who, self.roster.name_of(who), self.roster.role_of(who), why)


def prove(evidence: Evidence | DealingEvidence) -> Finding:
    """Verify evidence and return the finding. Raise NotProven, with the reason, if it does not prove its claim."""
    if isinstance(evidence, DealingEvidence):
        return prove_lie(evidence)
    if evidence.kind == FORKED:
        return _records_forked(evidence)
    judge = _KINDS.get(evidence.kind)
    if judge is None:
        known = ", ".join((*_KINDS, FORKED))
        raise NotProven(f"unknown evidence kind {evidence.kind}; this program supports {known}")
    # Only the session id ties a partial signature to public shares, and it covers the share epoch.
    *earlier, newest = _read(evidence).in_each_epoch()
    for case in earlier:
        with suppress(_OtherEpoch):
            return judge(case)
    return judge(newest)


def _read(evidence: Evidence) -> _Case:
    try:
        history = history_of(evidence.wallet)
        roster, wallet = all_time_roster(history), with_joined(evidence.wallet, history).read_wallet()
    except BackupError as error:
        raise NotProven(str(error)) from None
    if not wallet.acknowledged(evidence.wallet.acks):
        raise NotProven("the wallet's members have not acknowledged this charter and recovery data")
    messages = tuple(_opened(number, signed) for number, signed in enumerate(evidence.letters, 1))
    requests = [message for message in messages if isinstance(message.body, Request)]
    if len(requests) != 1:
        raise NotProven("expected exactly one request")
    [request] = requests
    header = request.header
    is_ours = header.cluster_id == roster.cluster_id
    if not is_ours or roster.role_of(header.sender) not in {"client", "node"}:  # a node may request a rescue
        raise NotProven("the request is not from a client of this roster")
    if header.wallet_id != wallet.wallet_id:
        raise NotProven("the request is for a different wallet")
    used = wallet.with_acks().with_used(evidence.next_receive, evidence.next_change)
    try:
        subject = parse_request(used, request)
    except BadRequest as bad:
        raise NotProven(f"the request is invalid ({bad})") from None
    return _Case(roster, used, subject, messages, wallets_ever(history, used))


def _opened(number: int, signed: SignedMessage) -> Message:
    try:
        return open_inner(signed, *Kind)
    except BadMessage as bad:
        raise NotProven(f"message {number} is invalid ({bad})") from None


# One verifier for each kind of evidence.


def _psig_invalid(case: _Case) -> Finding:
    """Prove that a node sent partial signatures that fail verification in the signing session that it named."""
    message = case.one(Kind.PARTIAL_SIGNATURES)
    me = case.member(message)
    body = message.body
    assert isinstance(body, PartialSignatures)
    signers = _session_of(case, message)
    participants = frozenset(signer.participant for signer in signers)
    if me not in participants or len(body.psigs) != case.subject.count:
        raise NotProven("the partial signatures have the wrong count, or their sender is not in this session")
    try:
        case.subject.route.group.check(signers, {me: body.psigs}, case.subject.tasks(participants))
    except Blame as blame:
        if me in blame.culprits:
            return case.found(
                message, "its partial signatures are invalid for the session that it sent them for"
            )
    except ValueError as error:
        raise NotProven(f"the session is invalid ({error})") from None
    raise NotProven("the partial signatures are valid")


def _session_of(case: _Case, message: Message) -> tuple[Signer, ...]:
    """Return the signers and nonces of `message`'s signing session, rebuilt from the evidence's nonce messages."""
    inside: dict[int, Signer] = {}
    for given in case.of(Kind.NONCES):
        assert isinstance(given.body, Nonces)
        inside[case.member(given)] = Signer(case.member(given), given.body.pubnonces)
    nodes = frozenset(inside)
    if not all(len(signer.pubnonces) == case.subject.nonce_count for signer in inside.values()):
        raise NotProven("expected one nonce per input")
    for outsiders in _outsider_sets(case.subject, nodes):
        signers = (*(inside[i] for i in sorted(inside)), *case.subject.outside(nodes | outsiders))
        if _is_session(case.subject, signers, message.header.session_id):
            return signers
    raise _OtherEpoch("the nonces do not match the session that the reply names")


def _outsider_sets(subject: Subject, nodes: frozenset[int]) -> Iterator[frozenset[int]]:
    """Yield the sets of external signers (participants that are not nodes) that complete a quorum with these nodes."""
    if subject.quorums is None:
        yield frozenset()
        return
    inside = subject.route.nodes
    fitting = (quorum - inside for quorum in subject.quorums if quorum & inside == nodes)
    yield from (outsiders for outsiders, _ in zip(fitting, range(MAX_TRIES), strict=False))


def _is_session(subject: Subject, signers: Sequence[Signer], session_id: bytes) -> bool:
    try:
        return subject.session_id(signers) == session_id
    except (BadRequest, ValueError):
        return False


def _psig_count(case: _Case) -> Finding:
    """Prove that a node sent a different number of partial signatures than there are inputs."""
    message = case.one(Kind.PARTIAL_SIGNATURES)
    case.member(message)
    assert isinstance(message.body, PartialSignatures)
    if len(message.body.psigs) == case.subject.count:
        raise NotProven("there is one partial signature per input")
    return case.found(
        message, f"it sent {len(message.body.psigs)} partial signatures for {case.subject.count} inputs"
    )


def _psig_twice(case: _Case) -> Finding:
    """Prove that a node sent two different partial signatures for a session, where only one value can be valid."""
    messages = case.of(Kind.PARTIAL_SIGNATURES)
    if len(messages) != 2 or not case.subject.route.group.uses_nonces:
        raise NotProven("expected two replies to one session")
    first, second = messages
    case.member(first)
    origins = [(message.header.sender, message.header.session_id) for message in messages]
    assert isinstance(first.body, PartialSignatures)
    assert isinstance(second.body, PartialSignatures)
    if origins[0] != origins[1] or first.body.psigs == second.body.psigs:
        raise NotProven("the replies are identical, or differ in signer or session")
    return case.found(
        first, "it sent conflicting partial signatures for one session; at most one set is valid"
    )


def _nonces_invalid(case: _Case) -> Finding:
    """Prove that a node's public nonces are not curve points."""
    message = case.one(Kind.NONCES)
    case.member(message)
    assert isinstance(message.body, Nonces)
    group = case.subject.route.group
    if not group.uses_nonces or group.nonces_valid(message.body.pubnonces):
        raise NotProven("the nonces are valid curve points")
    return case.found(message, "its public nonces are not valid curve points")


def _order_false(case: _Case) -> Finding:
    """Prove that a coordinator told nodes to sign using forged approvals, forged nonces or an invalid quorum."""
    message = _of_coordinator(case, Kind.ORDER)
    order = message.body
    assert isinstance(order, Order)
    subjects = [epoch.subject for epoch in case.in_each_epoch()]
    if fault := order_fault(subjects, case.roster.first, order, message.header.session_id):
        return case.found(message, fault)
    raise NotProven("every entry of the signing order is valid, or may be in a later share epoch")


def _final_false(case: _Case) -> Finding:
    """Prove that a coordinator announced a result that does not finalise the request's transaction."""
    message = _of_coordinator(case, Kind.FINAL)
    final = message.body
    assert isinstance(final, Final)
    try:
        transaction = case.subject.finalise(Signed(final.signatures, final.signers))
    except BadRequest as bad:
        return case.found(
            message, f"the signatures that it announced do not finalise the transaction ({bad})"
        )
    if transaction != final.transaction:
        return case.found(
            message, "the transaction that it announced does not match the announced signatures"
        )
    raise NotProven("the signatures finalise the transaction correctly")


def _records_forked(evidence: Evidence) -> Finding:
    """Prove that a node signed two incompatible states of its log, so it was restored from a backup or cloned."""
    try:
        roster = all_time_roster(history_of(evidence.wallet))
        if len(evidence.letters) != 2:
            raise NotProven("expected exactly two messages")
        one, two = (read_statement(signed, roster.cluster_id) for signed in evidence.letters)
    except (BackupError, BadMessage) as error:
        raise NotProven(str(error)) from None
    if one.node != two.node or roster.node(one.node) is None:
        raise NotProven("the two messages are not from the same node of this roster")
    name = roster.name_of(one.node)
    if one.place == two.place and one.head != two.head:
        why = f"it signed two different log heads at height {one.height}: it ran from two copies of its disk"
        return Finding(one.node, name, "node", why)
    first, second = sorted((one, two), key=lambda statement: statement.sequence)
    if one.boot_id == two.boot_id and first.sequence < second.sequence and first.place > second.place:
        why = "it reported within one run that its record log got shorter: two copies are running"
        return Finding(one.node, name, "node", why)
    raise NotProven("the two log heads are consistent: one may follow the other")


def _of_coordinator(case: _Case, kind: Kind) -> Message:
    message = case.one(kind)
    if case.roster.coordinator(message.header.sender) is None:
        raise NotProven("the message's signer is not a coordinator of this roster")
    return message


_KINDS: dict[str, Callable[[_Case], Finding]] = {
    "psig-invalid": _psig_invalid,
    "psig-count": _psig_count,
    "psig-twice": _psig_twice,
    "nonces-invalid": _nonces_invalid,
    "order-false": _order_false,
    "final-false": _final_false,
}
"""The verifier for each evidence kind, by its stored code."""
