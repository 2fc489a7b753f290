"""Keeps messages for delivery to offline nodes, and tracks which nodes have confirmed receiving each message.

It keeps each sender's latest reply to a request, and freeze of a wallet.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind


@dataclass(slots=True)
class Mail:
    """A signed message kept for delivery to the nodes. `count` is 1 plus the number of messages that it superseded."""

    letter: Message
    count: int
    receipts: dict[bytes, Message] = field(default_factory=dict)
    backoffs: dict[bytes, Backoff] = field(default_factory=dict)


class Mailbox:
    """Messages indexed by kind, then by subject id (a request or wallet), then by sender."""

    def __init__(self) -> None:
        self._mail: dict[Kind, dict[bytes, dict[bytes, Mail]]] = {}

    def of(self, kind: Kind) -> Mapping[bytes, Mapping[bytes, Mail]]:
        """Return all messages of one kind, by subject id and sender."""
        return self._mail.get(kind, {})

    def about(self, kind: Kind, subject_id: bytes) -> Mapping[bytes, Mail]:
        """Return the messages of one kind on one subject, by sender."""
        return self.of(kind).get(subject_id, {})

    def put(self, message: Message, subject_id: bytes) -> Mail:
        """Queue a message about a request, policy change or wallet. It replaces the sender's previous such message."""
        by_sender = self._mail.setdefault(message.header.kind, {}).setdefault(subject_id, {})
        old = by_sender.get(message.header.sender)
        mail = by_sender[message.header.sender] = Mail(message, 1 if old is None else old.count + 1)
        return mail

    def drop(self, kind: Kind, subject_id: bytes, *senders: bytes) -> None:
        """Delete these senders' messages on a subject, or all of them if no sender is given."""
        subjects = self._mail.get(kind, {})
        for sender in senders:
            del subjects[subject_id][sender]
        if not senders or not subjects[subject_id]:
            subjects.pop(subject_id, None)
