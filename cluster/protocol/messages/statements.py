"""Extracts from a node's signed heartbeats and verdicts how many records the node had at the time.

If the node later has fewer, the signed message proves that its data was restored from an old copy.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Heartbeat, Kind, SignedMessage, Verdict
from cluster.protocol.messages.spending.signing import SMALL_VERDICT_BYTES

KINDS_OF_STATEMENTS = (Kind.HEARTBEAT, Kind.VERDICT)
"""The kinds of message that contain their sender's log head."""


class Statement(Struct, frozen=True):
    """A node's signed claim that its log had `height` records, the last of which had the hash `head`.

    `lineage` rises each time the owner accepts a restore from an old copy. `deeds` is the record count without
    the records that only track peers, or None if the message lacks it.
    """

    node: bytes
    boot_id: bytes
    sequence: int
    lineage: int
    height: int
    head: bytes
    deeds: int | None
    letter: SignedMessage

    @property
    def place(self) -> tuple[int, int]:
        """The sort key of one node's statements, oldest first: (log generation number, record count)."""
        return self.lineage, self.height


def statement_of(message: Message) -> Statement | None:
    """Return the record count and log hash stated in a verified heartbeat or verdict. Other messages give None."""
    body, header = message.body, message.header
    if not isinstance(body, Heartbeat | Verdict):
        return None
    return Statement(
        header.sender,
        header.boot_id,
        header.sequence,
        body.lineage,
        body.chain_height,
        body.chain_head,
        body.deeds if isinstance(body, Heartbeat) else None,
        message.signed,
    )


def read_beat(signed: SignedMessage, node: bytes, cluster_id: bytes) -> Heartbeat:
    """Verify a relayed heartbeat. Raises BadMessage unless it is from `node` in this cluster."""
    message = open_inner(signed, Kind.HEARTBEAT)
    if (message.header.sender, message.header.cluster_id) != (node, cluster_id):
        raise BadMessage("beat-stranger", "the heartbeat is from another node or cluster")
    assert isinstance(message.body, Heartbeat)
    return message.body


def read_statement(signed: SignedMessage, cluster_id: bytes) -> Statement:
    """Verify a heartbeat or verdict and return the record count and log hash that it states. Raises BadMessage."""
    message = open_inner(signed, *KINDS_OF_STATEMENTS)
    if message.header.cluster_id != cluster_id:
        raise BadMessage("letter-cluster", "the message belongs to another cluster")
    if isinstance(message.body, Verdict) and len(signed.letter) > SMALL_VERDICT_BYTES:
        raise BadMessage("letter-oversize", "the verdict is too large to be stored as a log head")
    statement = statement_of(message)
    assert statement is not None  # both kinds contain a statement
    return statement
