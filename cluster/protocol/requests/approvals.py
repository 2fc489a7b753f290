"""Verification of the approvals, consents and other signed messages that a coordinator relays."""

from __future__ import annotations

from collections.abc import Set

from msgspec import Struct

from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, open_inner
from cluster.protocol.messages.kinds import (
    NO_ID,
    ApproverReply,
    Body,
    ClockRelay,
    Decision,
    FreezeRelay,
    HeadRelay,
    KeygenConsent,
    Kind,
    Nonces,
    OrderEntry,
    SignedMessage,
    Verdict,
)
from cluster.protocol.messages.spending.signing import verdict_limit
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter
from policy.quorum import Conditions

VERDICT_LIFE_MS = 15 * 60_000
"""The longest lifetime of an approving verdict. A node renews the verdict for as long as its policy approves."""

NONCE_LIFE_MS = 60_000
"""The lifetime of nonces."""

NONCE_MARGIN_MS = 15_000
"""Nonces and verdicts that expire within this time are not used for a new signing session."""

PERSON_LIFE_MS = 7 * 24 * 3_600_000
"""The longest lifetime of an approver's reply."""

CLOCK_SKEW_MS = 2 * 60_000
"""The largest expected difference between two honest clocks."""


class Approval(Struct, frozen=True):
    """One node's verified approval and nonces, taken from a coordinator's request for partial signatures.

    An air-gapped signer has already used its nonces, and `signed` is the id of that signing session. For online
    nodes, `signed` is zeros.
    """

    participant: int
    identity: bytes
    verdict: Verdict
    pubnonces: tuple[bytes, ...]
    nonces_boot_id: bytes
    nonces_bytes: bytes
    verdict_message: Message
    signed: bytes


def conditions_of(verdict: Verdict) -> Conditions:
    """Return the conditions that a verdict sets on its co-signers, such as their number and roles."""
    return Conditions(
        verdict.need_nodes,
        verdict.roles,
        tuple(frozenset(roles) for roles in verdict.never_only),
        tuple((role, frozenset(digests)) for role, digests in verdict.policies),
    )


def consent_fault(
    consents: tuple[SignedMessage, ...], charter: Charter, charter_digest: bytes, wall_ms: int
) -> str | None:
    """Check that every member consented to creating the wallet. Return the first problem, or None if there is none."""
    if len(consents) != charter.n:
        return f"{len(consents)} consents for {charter.n} members"
    faults = (
        member_consent_fault(signed, index, charter, charter_digest, wall_ms)
        for index, signed in enumerate(consents)
    )
    return next((fault for fault in faults if fault is not None), None)


def member_consent_fault(
    signed: SignedMessage, index: int, charter: Charter, charter_digest: bytes, wall_ms: int
) -> str | None:
    """Return what is wrong with one member's consent, or None if it is authentic, unexpired and for this charter."""
    try:
        message = open_inner(signed, Kind.KEYGEN_CONSENT)
    except BadMessage as bad:
        return f"consent of member {index}: {bad}"
    header = message.header
    assert isinstance(message.body, KeygenConsent)
    if header.sender != charter.members[index].identity:
        return f"consent {index} is not from that member"
    if (header.cluster_id, header.wallet_id) != (charter.cluster_id, charter.wallet_id):
        return f"consent of member {index} is for another wallet"
    if message.body.charter_digest != charter_digest or header.request_id != charter_digest:
        return f"consent of member {index} is for another charter"
    if header.expires_at_ms < wall_ms:
        return f"consent of member {index} has expired"
    return None


def read_verdict(
    signed: SignedMessage,
    charter: Charter,
    request_id: bytes,
    wall_ms: int,
    *,
    skew_ms: int = 2 * CLOCK_SKEW_MS,
) -> Message:
    """Verify and return a wallet member's verdict on a request, even if it has expired. Raises BadMessage.

    `skew_ms` is how far the local clock may lag the sender's. The default is twice the usual tolerance, because
    the verdict passes through a coordinator with its own clock.
    """
    message = check_verdict_about(signed, charter, request_id)
    assert isinstance(message.body, Verdict)
    if message.body.expires_at_ms > wall_ms + VERDICT_LIFE_MS + skew_ms:
        raise BadMessage("approval-life", "the verdict is valid for more than 15 minutes")
    return message


def check_verdict_about(signed: SignedMessage, charter: Charter, request_id: bytes) -> Message:
    """Verify and return a wallet member's verdict on a request, whatever its date. Raises BadMessage."""
    message = _check_subject(open_inner(signed, Kind.VERDICT), charter, request_id)
    assert isinstance(message.body, Verdict)
    if len(signed.letter) > verdict_limit(message.body.decision, charter.n):
        raise BadMessage("letter-oversize", f"a verdict of {len(signed.letter)} bytes exceeds its size limit")
    return message


def read_approval(
    entry: OrderEntry, charter: Charter, request_id: bytes, spend_id: bytes, count: int, wall_ms: int
) -> Approval:
    """Verify and return one signer's approval and `count` nonces, as relayed by the coordinator. Raises BadMessage."""
    opened_verdict = read_verdict(entry.verdict, charter, request_id, wall_ms)
    verdict = opened_verdict.body
    assert isinstance(verdict, Verdict)
    if verdict.decision is not Decision.APPROVE or verdict.spend_id != spend_id:
        raise BadMessage("approval-missing", "a signer's verdict does not approve this spend")
    nonces_message = _check_subject(open_inner(entry.nonces, Kind.NONCES), charter, request_id)
    signed = nonces_message.header.session_id
    # An air-gapped signer can neither renew its approval nor withdraw its signature, so the expiry of its
    # nonces applies instead.
    if verdict.expires_at_ms < wall_ms and signed == NO_ID:
        raise BadMessage("approval-expired", "a signer's approval has expired")
    nonces = nonces_message.body
    assert isinstance(nonces, Nonces)
    if nonces_message.header.sender != opened_verdict.header.sender:
        raise BadMessage("order-nonces", "nonces and verdict are from different signers")
    if len(nonces.pubnonces) != count:
        raise BadMessage("order-nonces", f"expected {count} nonces, got {len(nonces.pubnonces)}")
    if nonces.expires_at_ms < wall_ms:
        raise BadMessage("order-nonces-expired", "a signer's nonces have expired")
    participant = charter.participant(opened_verdict.header.sender)
    assert participant is not None  # checked by _check_subject
    return Approval(
        participant,
        opened_verdict.header.sender,
        verdict,
        nonces.pubnonces,
        nonces_message.header.boot_id,
        entry.nonces.letter,
        opened_verdict,
        signed,
    )


def read_person(signed: SignedMessage, roster: Roster, wall_ms: int) -> Message:
    """Verify and return an approver's unexpired reply. Raises BadMessage if it is invalid."""
    message = open_inner(signed, Kind.PERSON_SAYS)
    header, body = message.header, message.body
    assert isinstance(body, ApproverReply)
    if roster.person(header.sender) is None:
        raise BadMessage("person-stranger", "the reply is not from an approver in the roster")
    if header.cluster_id != roster.cluster_id:
        raise BadMessage("person-cluster", "the reply belongs to another cluster")
    if not body.said_at_ms < header.expires_at_ms <= body.said_at_ms + PERSON_LIFE_MS:
        raise BadMessage("person-life", "the reply's lifetime must be positive and at most a week")
    if header.expires_at_ms < wall_ms:
        raise BadMessage("person-expired", "the reply expired before it arrived")
    if body.said_at_ms > wall_ms + CLOCK_SKEW_MS:
        raise BadMessage("person-clock", "the reply is dated in the future; check both clocks")
    return message


def read_approval_by_person(signed: SignedMessage, roster: Roster, wall_ms: int) -> Message:
    """Like `read_person`, for a reply that has just arrived. Only stored ones can be rejections."""
    message = read_person(signed, roster, wall_ms)
    assert isinstance(message.body, ApproverReply)
    if not message.body.yes:
        raise BadMessage("letter-kind", "a rejection must be a statement on the board")
    return message


def check_person_about(message: Message, *, request_id: bytes, wallet_id: bytes, spend_id: bytes) -> None:
    """Raise BadMessage unless an approver's reply refers to exactly this request, wallet and spend."""
    header, body = message.header, message.body
    assert isinstance(body, ApproverReply)
    if header.request_id != request_id:
        raise BadMessage("person-request", "the reply is for another request")
    if header.wallet_id != wallet_id:
        raise BadMessage("person-wallet", "the reply is for another wallet")
    if body.spend_id != spend_id:
        raise BadMessage("person-spend", "the reply is for another spend")


def _check_subject(message: Message, charter: Charter, request_id: bytes) -> Message:
    header = message.header
    if charter.participant(header.sender) is None:
        raise BadMessage("approval-stranger", "the message is not from a member of this wallet")
    if (header.cluster_id, header.wallet_id) != (charter.cluster_id, charter.wallet_id):
        raise BadMessage("approval-wallet", "the message is for another wallet")
    if header.request_id != request_id:
        raise BadMessage("approval-request", "the message is for another request")
    return message


def open_relayed(relay: Body, kinds: Set[Kind], what: str) -> Message:
    """Unwrap and verify a message that a coordinator forwarded. Raises BadMessage if its kind is not in `kinds`."""
    if isinstance(relay, ClockRelay | FreezeRelay | HeadRelay) and relay.kind in kinds:
        return open_inner(relay.letter, Kind(relay.kind))
    raise BadMessage("letter-kind", f"the relayed message is not {what}")


def check_peer(inner: Message, me: bytes, roster: Roster, code: str) -> None:
    """Raise BadMessage unless another node of this cluster sent `inner`. `code` is the error code for a bad sender."""
    sender = inner.header.sender
    if sender == me or roster.node(sender) is None:
        raise WrongParty(code, "the message is not from another node in the roster", sender)
    check_cluster(inner, roster)


def check_cluster(inner: Message, roster: Roster) -> None:
    """Raise BadMessage if the message belongs to another cluster."""
    if inner.header.cluster_id != roster.cluster_id:
        raise BadMessage("letter-cluster", "the message belongs to another cluster")
