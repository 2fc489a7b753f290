"""The coordinator's mailbox: each sender's newest word about a thing, and which nodes have given a receipt for it.

People's words about requests, their consents to changes of policy, and freezes wait here for nodes that are away.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.messages.codec import Message
from cluster.messages.kinds import Kind


@dataclass(slots=True)
class Mail:
    """One signed word; `count` says how many its sender has said about the thing."""

    letter: Message
    count: int
    receipts: dict[bytes, Message] = field(default_factory=dict)
    told_at_ms: dict[bytes, int] = field(default_factory=dict)


class Mailbox:
    """Mail by its kind, by the id of what it is about (a request, a change, a wallet), and by its sender."""

    def __init__(self) -> None:
        self._mail: dict[Kind, dict[bytes, dict[bytes, Mail]]] = {}

    def of(self, kind: Kind) -> Mapping[bytes, Mapping[bytes, Mail]]:
        """All of one kind, by what it is about."""
        return self._mail.get(kind, {})

    def about(self, kind: Kind, thing: bytes) -> Mapping[bytes, Mail]:
        """What was said about one thing, by sender."""
        return self.of(kind).get(thing, {})

    def put(self, message: Message, thing: bytes) -> Mail:
        """Keep a word in place of its sender's older one. No node has it yet."""
        said = self._mail.setdefault(message.header.kind, {}).setdefault(thing, {})
        old = said.get(message.header.sender)
        mail = said[message.header.sender] = Mail(message, 1 if old is None else old.count + 1)
        return mail

    def drop(self, kind: Kind, thing: bytes, *senders: bytes) -> None:
        """Forget what these said about a thing, or what anybody did."""
        things = self._mail.get(kind, {})
        for sender in senders:
            del things[thing][sender]
        if not senders or not things[thing]:
            things.pop(thing, None)
