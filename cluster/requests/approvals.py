"""Is this approval genuine? What a node may believe of letters that the coordinator passes on."""

from __future__ import annotations

from collections.abc import Set

from msgspec import Struct

from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import (
    NO_ID,
    Body,
    ClockRelay,
    Decision,
    FreezeRelay,
    HeadRelay,
    KeygenConsent,
    Kind,
    Nonces,
    OrderEntry,
    PersonSays,
    PolicyRelay,
    SignedMessage,
    Verdict,
)
from cluster.roster.roster import Roster
from cluster.wallets.charter import Charter
from policy.quorum import Conditions

VERDICT_LIFE_MS = 15 * 60_000
"""An approval counts for at most this long; its maker renews it while it stands."""

NONCE_LIFE_MS = 60_000
"""Nonces are good for this long."""

PERSON_LIFE_MS = 7 * 24 * 3_600_000
"""What a person says of a request counts for at most this long."""

CLOCK_SKEW_MS = 2 * 60_000
"""How far two honest clocks may differ."""


class Approval(Struct, frozen=True):
    """One signer of an order: a genuine approval and the nonces it goes with.

    `signed` is the session that an offline node has signed with them already; zeros for any other node.
    """

    participant: int
    identity: bytes
    verdict: Verdict
    pubnonces: tuple[bytes, ...]
    nonces_boot_id: bytes
    nonces_letter: bytes
    verdict_letter: Message
    signed: bytes


def conditions_of(verdict: Verdict) -> Conditions:
    """What an approval demands of the quorum."""
    return Conditions(
        verdict.need_nodes,
        verdict.roles,
        tuple(frozenset(roles) for roles in verdict.never_only),
        tuple((role, frozenset(digests)) for role, digests in verdict.policies),
    )


def consent_fault(
    consents: tuple[SignedMessage, ...], charter: Charter, charter_digest: bytes, wall_ms: int
) -> str | None:
    """What is wrong with a set of consents, in words; None when every member's is genuine and for this charter."""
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
    """What is wrong with one member's consent, in words; None when it is genuine, in force, and for this charter."""
    try:
        message = open_inner(signed, Kind.KEYGEN_CONSENT)
    except BadMessage as bad:
        return f"consent of member {index}: {bad}"
    header = message.header
    assert isinstance(message.body, KeygenConsent)
    if header.sender != charter.members[index].identity:
        return f"consent {index} is not from that member"
    if (header.cluster_id, header.wallet_id) != (charter.cluster_id, charter.wallet_id):
        return f"consent of member {index} is about another wallet"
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
    """A member's verdict on this request, in force now; BadMessage says what is wrong with any other.

    Args:
        skew_ms: how far our clock may be behind its maker's; that of the party that passes it on lies between.
    """
    message = _about(open_inner(signed, Kind.VERDICT), charter, request_id)
    assert isinstance(message.body, Verdict)
    if message.body.expires_at_ms > wall_ms + VERDICT_LIFE_MS + skew_ms:
        raise BadMessage("approval-life", "a verdict that claims to count for more than 15 minutes")
    return message


def read_approval(
    entry: OrderEntry, charter: Charter, request_id: bytes, spend_id: bytes, count: int, wall_ms: int
) -> Approval:
    """One entry of an order, checked alone; BadMessage when it proves no approval with `count` nonces of now."""
    verdict_message = read_verdict(entry.verdict, charter, request_id, wall_ms)
    verdict = verdict_message.body
    assert isinstance(verdict, Verdict)
    if verdict.decision is not Decision.APPROVE or verdict.spend_id != spend_id:
        raise BadMessage("approval-missing", "a signer's verdict does not approve this spend")
    nonces_message = _about(open_inner(entry.nonces, Kind.NONCES), charter, request_id)
    signed = nonces_message.header.session_id
    # An offline node cannot renew its approval, nor take back what it has signed: its nonces say how long that counts.
    if verdict.expires_at_ms < wall_ms and signed == NO_ID:
        raise BadMessage("approval-expired", "a signer's approval has expired")
    nonces = nonces_message.body
    assert isinstance(nonces, Nonces)
    if nonces_message.header.sender != verdict_message.header.sender:
        raise BadMessage("order-nonces", "nonces and verdict are from different signers")
    if len(nonces.pubnonces) != count:
        raise BadMessage("order-nonces", f"{len(nonces.pubnonces)} nonces for {count} signing tasks")
    if nonces.expires_at_ms < wall_ms:
        raise BadMessage("order-nonces-expired", "a signer's nonces have expired")
    participant = charter.participant(verdict_message.header.sender)
    assert participant is not None  # _about checked it
    return Approval(
        participant,
        verdict_message.header.sender,
        verdict,
        nonces.pubnonces,
        nonces_message.header.boot_id,
        entry.nonces.letter,
        verdict_message,
        signed,
    )


def read_person(signed: SignedMessage, roster: Roster, wall_ms: int) -> Message:
    """What a person of the roster says of a request, good now; BadMessage says what is wrong with any other."""
    message = open_inner(signed, Kind.PERSON_SAYS)
    header, body = message.header, message.body
    assert isinstance(body, PersonSays)
    if roster.person(header.sender) is None:
        raise BadMessage("person-stranger", "it is not from a person of the roster")
    if header.cluster_id != roster.cluster_id:
        raise BadMessage("person-cluster", "it is about another cluster")
    if not body.said_at_ms < header.expires_at_ms <= body.said_at_ms + PERSON_LIFE_MS:
        raise BadMessage(
            "person-life", "a word that claims to count for more than a week, or for no time at all"
        )
    if header.expires_at_ms < wall_ms:
        raise BadMessage("person-expired", "it expired before it came")
    if body.said_at_ms > wall_ms + CLOCK_SKEW_MS:
        raise BadMessage("person-clock", "it was said in the future; compare the clocks")
    return message


def check_person_about(message: Message, *, request_id: bytes, wallet_id: bytes, spend_id: bytes) -> None:
    """Raises BadMessage unless a person's word is about exactly this request, its wallet and its spend."""
    header, body = message.header, message.body
    assert isinstance(body, PersonSays)
    if header.request_id != request_id:
        raise BadMessage("person-request", "it is about another request")
    if header.wallet_id != wallet_id:
        raise BadMessage("person-wallet", "it is about another wallet")
    if body.spend_id != spend_id:
        raise BadMessage("person-spend", "it is about another spend")


def _about(message: Message, charter: Charter, request_id: bytes) -> Message:
    header = message.header
    if charter.participant(header.sender) is None:
        raise BadMessage("approval-stranger", "it is not from a member of this wallet")
    if (header.cluster_id, header.wallet_id) != (charter.cluster_id, charter.wallet_id):
        raise BadMessage("approval-wallet", "it is about another wallet")
    if header.request_id != request_id:
        raise BadMessage("approval-request", "it is about another request")
    return message


def open_carried(relay: Body, kinds: Set[Kind], what: str) -> Message:
    """The letter inside, its signature verified; BadMessage where it is of none of these kinds."""
    if isinstance(relay, ClockRelay | FreezeRelay | HeadRelay | PolicyRelay) and relay.kind in kinds:
        return open_inner(relay.letter, Kind(relay.kind))
    raise BadMessage("letter-kind", f"it carries nothing {what}")


def check_peer(inner: Message, me: bytes, roster: Roster, code: str) -> None:
    """BadMessage, with this code, unless another node of the roster than `me` wrote it, and for this cluster."""
    sender = inner.header.sender
    if sender == me or roster.node(sender) is None:
        raise BadMessage(code, "it is not from another node of the roster")
    check_cluster(inner, roster)


def check_cluster(inner: Message, roster: Roster) -> None:
    """BadMessage for a letter that was written for another cluster."""
    if inner.header.cluster_id != roster.cluster_id:
        raise BadMessage("letter-cluster", "it is about another cluster")
