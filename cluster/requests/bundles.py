"""Is this bundle genuine? What both ends of a trip check before they read on."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import Header, Kind, SignedMessage
from cluster.messages.offline import MAX_QUORUMS, Bundle, BundleAnswer, Reserved
from cluster.messages.statements import read_statement
from cluster.requests.approvals import check_cluster, check_peer
from cluster.roster.roster import Roster
from curve import tagged_hash
from policy.quorum import Seat

THERE = (
    Kind.PROPOSE, Kind.PERSON_RELAY, Kind.POLICY_RELAY, Kind.KEYGEN_PROPOSE, Kind.KEYGEN_START,
    Kind.KEYGEN_COORDINATOR1, Kind.KEYGEN_INVESTIGATION, Kind.KEYGEN_CERTIFICATE, Kind.KEYGEN_FINAL,
)  # fmt: skip
"""The letters that a bundle may carry: no order, and nothing that vouches for a clock."""

BACK = (
    Kind.HEARTBEAT, Kind.POOL, Kind.POLICY_CHANGE, Kind.POLICY_CONSENT, Kind.POLICY_ENDED, Kind.POLICY_RECEIPT,
    Kind.KEYGEN_CONSENT, Kind.KEYGEN_MESSAGE1, Kind.KEYGEN_MESSAGE2, Kind.KEYGEN_FAULT, Kind.RECOVERY_ACK,
)  # fmt: skip
"""The letters that an answer may carry."""

_MOST_PARTS = 3_400
"""So many partial signatures, with their nonces, leave room in an answer for all else."""


def most_quorums(inputs: int) -> int:
    """For how many quorums a payment of so many inputs is signed in one visit."""
    return min(MAX_QUORUMS, _MOST_PARTS // inputs)


def read_bundle(
    signed: SignedMessage, roster: Roster, node: bytes | None
) -> tuple[Header, Bundle, list[Message]]:
    """A bundle of this cluster for this node (None: any), and the letters in it; BadMessage for anything else."""
    message = open_inner(signed, Kind.BUNDLE)
    header, body = message.header, message.body
    assert isinstance(body, Bundle)
    check_cluster(message, roster)
    if roster.role_of(header.sender) not in {"coordinator", "node", "client"}:  # the last two gather rescues
        raise BadMessage("bundle-stranger", "its maker is not in the roster")
    if roster.node(header.addressee) is None:
        raise BadMessage("bundle-addressee", "it is for no node of this cluster")
    if node not in {None, header.addressee}:
        raise BadMessage("bundle-addressee", f"it is for {roster.name_of(header.addressee)}")
    return header, body, _inside(header, body.letters, THERE)


def read_answer(signed: SignedMessage, roster: Roster) -> tuple[Header, BundleAnswer, list[Message]]:
    """A node's answer, and the letters in it; BadMessage for anything else."""
    message = open_inner(signed, Kind.BUNDLE_ANSWER)
    header, body = message.header, message.body
    assert isinstance(body, BundleAnswer)
    check_cluster(message, roster)
    if roster.node(header.sender) is None:
        raise BadMessage("answer-stranger", "it is from no node of this cluster")
    for verdict in _inside(header, [] if body.verdict is None else [body.verdict], (Kind.VERDICT,)):
        if verdict.header.request_id != header.request_id:
            raise BadMessage("bundle-mixed", "its verdict is about another request")
    return header, body, _inside(header, body.letters, BACK)


def _inside(outer: Header, messages: Iterable[SignedMessage], kinds: tuple[Kind, ...]) -> list[Message]:
    opened = [open_inner(one, *kinds) for one in messages]
    ends = (outer.cluster_id, outer.sender, outer.addressee)
    if any((one.header.cluster_id, one.header.sender, one.header.addressee) != ends for one in opened):
        raise BadMessage("bundle-mixed", "a letter in it belongs to another bundle")
    return opened


def read_reserved(
    signed: SignedMessage, roster: Roster, node: bytes, request_id: bytes
) -> tuple[bytes, Reserved]:
    """Which other node says what to this offline one, about this request; BadMessage for anything else."""
    message = open_inner(signed, Kind.RESERVED)
    body = message.body
    assert isinstance(body, Reserved)
    check_peer(message, node, roster, "reserved-stranger")
    if (body.node, message.header.request_id) != (node, request_id):
        raise BadMessage("bundle-mixed", "a node's word in it belongs to another bundle")
    if body.statement is not None and read_statement(body.statement, roster.cluster_id).node != node:
        raise BadMessage("head-stranger", "a node hands back a letter that this one did not write")
    for seen in body.changes:
        if seen.consent is not None:
            open_inner(seen.consent, Kind.POLICY_CONSENT)
    return message.header.sender, body


def pool_digest(pubnonces: Iterable[bytes]) -> bytes:
    """What a pool is called."""
    return tagged_hash("assent/pool", *pubnonces)


def seat_of(roster: Roster, identity: bytes, policy_digest: bytes) -> Seat:
    """A node as the conditions on a quorum see it."""
    node = roster.node(identity)
    return Seat("" if node is None else node.role, policy_digest)
