"""What the relay keeps for one connection, in memory: its sockets, its requests' ids and its recent responses."""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Sequence

from assent._client.tokens.connections import Connection
from assent.http.nwc.nostr import WINDOW_S, Conversation, Filter, NostrEvent
from assent.http.nwc.sockets import Pace, Socket

__all__ = ["Mailbox"]

_INFO, _RESPONSE, _NOTIFICATION_04, _NOTIFICATION_44 = 13194, 23195, 23196, 23197
_REQUESTS_PER_SECOND, _MOST_SUBSCRIPTIONS = 50, 256
_KEPT_RESPONSES, _KEPT_BYTES = 128, 2**18


class Mailbox:
    """`sockets` and `answering` have the oldest first."""

    def __init__(
        self, connection: Connection, methods: Sequence[str], notifications: Sequence[str], now_s: int
    ) -> None:
        self.connection, self.pace = connection, Pace(_REQUESTS_PER_SECOND)
        self.keys = Conversation(connection.wallet_key, connection.app_key)
        self.sockets: list[Socket] = []
        self.answering: list[asyncio.Task[None]] = []
        self._seen, self._responses = OrderedDict[str, int](), deque[NostrEvent](maxlen=_KEPT_RESPONSES)
        tags = [["encryption", "nip44_v2 nip04"]]
        if notifications:
            methods = [*methods, "notifications"]
            tags.append(["notifications", " ".join(notifications)])
        self._info = self.keys.sign(_INFO, now_s, " ".join(methods), *tags)

    def note_new(self, request: NostrEvent, now_s: int) -> bool:
        """Return False for a repeat. An id is kept until its event is too old, so `pace` bounds their number."""
        while self._seen and next(iter(self._seen.values())) + WINDOW_S < now_s:
            self._seen.popitem(last=False)
        is_new = request.id not in self._seen
        self._seen[request.id] = request.created_at
        return is_new

    def subscribe(self, socket: Socket, name: str, filters: list[Filter]) -> None:
        """Add or replace a subscription, and send it the kept events, the newest first."""
        subscriptions, events = socket.subscriptions, dict[str, NostrEvent]()
        subscriptions[name] = filters
        if len(subscriptions) > _MOST_SUBSCRIPTIONS:
            # The oldest for one response ends without CLOSED, which an app could take for a failed payment.
            del subscriptions[min(subscriptions, key=lambda each: not subscriptions[each][0].requests)]
        for wanted in filters:
            socket.knows_key |= self.keys.ours in (wanted.authors or ())
            socket.knows_key |= self.keys.theirs in (wanted.readers or ())
            matching = list(filter(wanted.matches, (*self._responses, self._info)))
            events |= {event.id: event for event in matching[: wanted.limit]}
        for event in events.values():
            socket.send("EVENT", name, event)
        socket.send("EOSE", name)

    def respond(self, request: NostrEvent, content: str, now_s: int) -> None:
        """Send and keep a response. It is never dated before its request, since apps subscribe from that time."""
        response = self.keys.sign(_RESPONSE, max(now_s, request.created_at), content, ["e", request.id])
        self._responses.appendleft(response)
        while sum(len(kept.content) for kept in self._responses) > _KEPT_BYTES:
            self._responses.pop()
        self._publish(response)

    def notify(self, plain: bytes, now_s: int) -> None:
        """Send a notification in both ciphers. It is not kept: an app that subscribes again could count it twice."""
        for kind in (_NOTIFICATION_04, _NOTIFICATION_44):
            content = self.keys.encrypt(plain, is_nip44=kind == _NOTIFICATION_44)
            self._publish(self.keys.sign(kind, now_s, content))

    def drop(self, socket: Socket) -> None:
        """Close a socket. Its requests go on."""
        socket.transport.abort()
        self.sockets = [other for other in self.sockets if other is not socket]

    def close(self) -> None:
        """Close the sockets, and answer no request."""
        for socket in self.sockets:
            self.drop(socket)
        for task in self.answering:
            task.cancel()

    def _publish(self, event: NostrEvent) -> None:
        for socket in self.sockets:
            for name, filters in socket.subscriptions.items():
                if any(wanted.matches(event) for wanted in filters):
                    socket.send("EVENT", name, event)
