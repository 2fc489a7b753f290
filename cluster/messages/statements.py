"""A node's signed statements about the head of its record log, taken from its heartbeats and verdicts.

A statement proves that the log once reached that height, so a rollback can be detected and cannot be denied.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import Heartbeat, Kind, SignedMessage, Verdict

KINDS_OF_STATEMENTS = (Kind.HEARTBEAT, Kind.VERDICT)
"""The kinds of message that contain their sender's log head."""


class Statement(Struct, frozen=True):
    """A node's signed claim that its record log had `height` records and the hash `head`.

    `lineage` rises each time the owner accepts a rollback of the log. `deeds` counts the records other than
    those that store peers' log hashes, and is None if the message does not include that count.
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
        """The (log generation, height) pair, which orders one node's statements from oldest to newest."""
        return self.lineage, self.height


def statement_of(message: Message) -> Statement | None:
    """Return the sender's log head from a verified heartbeat or verdict, or None for any other message."""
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
    """Verify a heartbeat or verdict and return its log head. Raises BadMessage if invalid or for another cluster."""
    message = open_inner(signed, *KINDS_OF_STATEMENTS)
    if message.header.cluster_id != cluster_id:
        raise BadMessage("letter-cluster", "the message belongs to another cluster")
    statement = statement_of(message)
    assert statement is not None  # both kinds contain a statement
    return statement
