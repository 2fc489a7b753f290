"""Collects what a host says about a channel wallet's payments. The news is opaque here, and not yet verified."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field

from cluster.devices.client_views import SigningView
from cluster.devices.following import Polling
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind, Status, StatusQuery
from cluster.protocol.messages.spending.activity import Activity
from cluster.protocol.roster.roster import Roster

_MOST_KEPT = 256
"""The most unread messages. What a flood pushes out is asked for again."""


@dataclass(slots=True)
class HostNews:
    """The payloads that `host` has sent about one wallet, asked for or not.

    `undecided` has the requests that wait for people or a delay, by id. Only their signed verdicts are of use.
    """

    wallet_id: bytes
    host: bytes
    payloads: deque[bytes] = field(default_factory=lambda: deque(maxlen=_MOST_KEPT))
    undecided: dict[bytes, SigningView] = field(default_factory=dict)
    has_verdicts: bool = False
    """True if a view in `undecided` has been updated since the reader cleared this."""
    polling: Polling = field(default_factory=Polling)
    reconnections: int = 0
    """How often a coordinator has returned, so that news may have been lost."""

    def ask(self, turn: Turn) -> None:
        """Ask for the verdicts on the requests whose turn it is."""
        for request_id in self.polling.choose(list(self.undecided), turn.now.monotonic_ms):
            turn.send_about(
                Topic(self.wallet_id, request_id), Kind.STATUS_QUERY, self.host, StatusQuery("state")
            )

    def receive(self, message: Message, roster: Roster, wall_ms: int) -> None:
        """Keep the host's news and verdicts, and ignore any other message. Raise BadMessage for a forged verdict."""
        header, view = message.header, self.undecided.get(message.header.request_id)
        if (header.sender, header.wallet_id) != (self.host, self.wallet_id):
            return
        match message.body:
            case ChannelPayload(payload=payload) if header.kind is Kind.CHANNEL_NEWS:
                self.payloads.append(payload)
            case Status() as status if view is not None:
                view.receive(status, wall_ms)
                self.has_verdicts = True
            case Activity(entries=[entry]) if view is not None:
                view.votes.add(entry, view.subject, roster, wall_ms)
                self.has_verdicts = True
            case _:
                pass
