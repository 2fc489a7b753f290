"""Verification of bundles (files for an air-gapped signer) and of the answer files that the signer returns."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import NO_ID, Header, Heartbeat, Kind, Nonces, SignedMessage
from cluster.protocol.messages.spending.offline import MAX_QUORUMS, Bundle, BundleAnswer, Reserved
from cluster.protocol.messages.statements import read_statement
from cluster.protocol.requests.approvals import check_cluster, check_peer
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet
from policy.quorum import Seat

BUNDLE_KINDS = (
    Kind.PROPOSE, Kind.PERSON_RELAY, Kind.KEYGEN_PROPOSE, Kind.KEYGEN_START,
    Kind.KEYGEN_COORDINATOR1, Kind.KEYGEN_INVESTIGATION, Kind.KEYGEN_CERTIFICATE, Kind.KEYGEN_FINAL,
    Kind.ACTIVITY,
)  # fmt: skip
"""The message kinds allowed in a bundle for an air-gapped signer. Order and clock messages are left out on purpose."""

ANSWER_KINDS = (
    Kind.HEARTBEAT,
    Kind.KEYGEN_CONSENT, Kind.KEYGEN_MESSAGE1, Kind.KEYGEN_MESSAGE2, Kind.KEYGEN_FAULT, Kind.RECOVERY_ACK,
)  # fmt: skip
"""The message kinds allowed in an air-gapped signer's answer."""

_MAX_PSIGS = 3_400
"""The most partial signatures, with their nonces, that fit in an air-gapped signer's answer."""


def max_quorums(inputs: int) -> int:
    """Return how many alternative sets of co-signers fit in an air-gapped signer's answer, for this many inputs."""
    return min(MAX_QUORUMS, _MAX_PSIGS // inputs)


def share_epoch(wallet: Wallet) -> bytes:
    """Return the session id of a wallet's bundles and answers: its share epoch, or zeros for the first."""
    return NO_ID if wallet.holders is None else wallet.holders.id


def read_bundle(
    signed: SignedMessage, roster: Roster, node: bytes | None
) -> tuple[Header, Bundle, list[Message]]:
    """Verify and unpack a file for the air-gapped signer `node`, or for any signer if None. Raises BadMessage."""
    message = open_inner(signed, Kind.BUNDLE)
    header, body = message.header, message.body
    assert isinstance(body, Bundle)
    check_cluster(message, roster)
    # a node or client can coordinate a rescue
    if roster.role_of(header.sender) not in {"coordinator", "node", "client"}:
        raise BadMessage("bundle-stranger", "the bundle's sender is not in the roster")
    if header.addressee not in {entry.identity for entry in (*roster.nodes, *roster.leaving)}:
        raise BadMessage("bundle-addressee", "the bundle is not addressed to a node of this cluster")
    if node not in {None, header.addressee}:
        raise BadMessage("bundle-addressee", f"the bundle is addressed to {roster.name_of(header.addressee)}")
    return header, body, _open_contents(header, body.letters, BUNDLE_KINDS)


def read_answer(signed: SignedMessage, roster: Roster) -> tuple[Header, BundleAnswer, list[Message]]:
    """Verify and unpack the file that an air-gapped signer returned. Raises BadMessage if it is invalid.

    Its sender may have been removed since. The caller must then use only the changes of members in it.
    """
    message = open_inner(signed, Kind.BUNDLE_ANSWER)
    header, body = message.header, message.body
    assert isinstance(body, BundleAnswer)
    check_cluster(message, roster)
    if roster.node_ever(header.sender) is None:
        raise BadMessage("answer-stranger", "the answer is not from a node of this cluster")
    for verdict in _open_contents(header, [] if body.verdict is None else [body.verdict], (Kind.VERDICT,)):
        if verdict.header.request_id != header.request_id:
            raise BadMessage("bundle-mixed", "the answer's verdict is for another request")
    return header, body, _open_contents(header, body.letters, ANSWER_KINDS)


def answered_date_ms(signed: SignedMessage) -> int | None:
    """Return the date of the bundle that an answer is for, which the signer took as its time. Raises BadMessage."""
    answer = open_inner(signed, Kind.BUNDLE_ANSWER)
    assert isinstance(answer.body, BundleAnswer)
    bodies = (inner.body for inner in _open_contents(answer.header, answer.body.letters, ANSWER_KINDS))
    return next((body.clock_ms for body in bodies if isinstance(body, Heartbeat)), None)


def _open_contents(
    outer: Header, messages: Iterable[SignedMessage], kinds: tuple[Kind, ...]
) -> list[Message]:
    opened = [open_inner(inner, *kinds) for inner in messages]
    ends = (outer.cluster_id, outer.sender, outer.addressee)
    if any(
        (inner.header.cluster_id, inner.header.sender, inner.header.addressee) != ends for inner in opened
    ):
        raise BadMessage("bundle-mixed", "an embedded message belongs to another bundle")
    return opened


def read_reserved(
    signed: SignedMessage, roster: Roster, node: bytes, request_id: bytes
) -> tuple[bytes, Reserved]:
    """Verify the data that an online node added to a file for the air-gapped signer `node`.

    Return the online node's identity key and the data. Raises BadMessage if invalid or for another request.
    """
    message = open_inner(signed, Kind.RESERVED)
    body = message.body
    assert isinstance(body, Reserved)
    check_peer(message, node, roster, "reserved-stranger")
    if (body.node, message.header.request_id) != (node, request_id):
        raise BadMessage("bundle-mixed", "a node's part belongs to another bundle")
    if body.statement is not None and read_statement(body.statement, roster.cluster_id).node != node:
        raise BadMessage("head-stranger", "a log head in the bundle is not signed by its recipient")
    return message.header.sender, body


def read_nonces(signed: SignedMessage, subject: Subject) -> Signer:
    """Verify and return an air-gapped signer's public nonces for a request. Raises BadMessage."""
    message = open_inner(signed, Kind.NONCES)
    header, body = message.header, message.body
    assert isinstance(body, Nonces)
    participant = subject.wallet.charter.participant(header.sender)
    if participant is None or header.request_id != subject.request_id:
        raise BadMessage("bundle-mixed", "an air-gapped signer's nonces belong to another request")
    if len(body.pubnonces) != subject.nonce_count or not subject.route.group.nonces_valid(body.pubnonces):
        raise BadMessage("order-nonces", "a signer's nonces are not valid")
    return Signer(participant, body.pubnonces)


def seat_of(roster: Roster, identity: bytes, policy_digest: bytes) -> Seat:
    """Return a node's role and policy hash, the two facts by which other nodes accept or refuse it as a co-signer."""
    node = roster.node(identity)
    return Seat("" if node is None else node.role, policy_digest)
