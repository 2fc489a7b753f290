"""What a node has said of its own record chain, in letters that only it can sign: heartbeats and verdicts.

Its holder can prove that the chain had come so far; so a node that lost records can be told, and cannot deny.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import Heartbeat, Kind, SignedMessage, Verdict

KINDS_OF_STATEMENTS = (Kind.HEARTBEAT, Kind.VERDICT)
"""The kinds of letters that say where their maker's chain stands."""


class Statement(Struct, frozen=True):
    """Where a node's chain stood as it said so: the `height`-th record had hash `head`, in this `lineage`.

    `deeds` is None where the letter does not tell.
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
        """What orders the statements of one node: lineage, then height."""
        return self.lineage, self.height


def statement_of(message: Message) -> Statement | None:
    """What a letter, opened already, says of its sender's chain; None when it says nothing."""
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
    """A node's own heartbeat, passed on by others; BadMessage for any other letter."""
    message = open_inner(signed, Kind.HEARTBEAT)
    if (message.header.sender, message.header.cluster_id) != (node, cluster_id):
        raise BadMessage("beat-stranger", "it is another's heartbeat")
    assert isinstance(message.body, Heartbeat)
    return message.body


def read_statement(signed: SignedMessage, cluster_id: bytes) -> Statement:
    """Open somebody's statement; BadMessage when it is none, not genuine, or of another cluster with the same keys."""
    message = open_inner(signed, *KINDS_OF_STATEMENTS)
    if message.header.cluster_id != cluster_id:
        raise BadMessage("letter-cluster", "it is about another cluster")
    statement = statement_of(message)
    assert statement is not None  # letters of these kinds make one
    return statement
