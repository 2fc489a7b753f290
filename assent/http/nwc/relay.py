"""The wallet service's own Nostr relay. Each connection has a secret URL, so a stranger never gets a socket.

Nothing that an app has signed gets `OK false`, since apps show that as a failed payment.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from time import time
from typing import Any

import msgspec

from assent._client.store_gate import StoreGate
from assent._client.tokens.connections import Connection, Connections
from assent.events import Progress
from assent.http.failures import RequestFailed
from assent.http.nwc.methods import Methods
from assent.http.nwc.nostr import WINDOW_S, Conversation, Filter, NostrEvent
from assent.http.nwc.sockets import Pace, Socket
from assent.http.store_waits import confirmed
from assent.http.threads import in_own_thread
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import ConnectionKeys

__all__ = ["Relay"]

_REQUEST = 23194
_MOST_SOCKETS, _SOCKETS_OF_ONE, _MOST_HANDSHAKES, _MOST_ANSWERING = 128, 32, 256, 64
_SUBSCRIPTION_BYTES, _MOST_FILTERS, _MOST_NOTIFICATIONS = 2_048, 8, 4_096
_RETRY_S = 5.0

_INFO, _RESPONSE, _NOTIFICATION_04, _NOTIFICATION_44 = 13194, 23195, 23196, 23197
_REQUESTS_PER_SECOND, _MOST_SUBSCRIPTIONS = 50, 256
_KEPT_RESPONSES, _KEPT_BYTES = 128, 2**18


class Relay:
    """Use it in one event loop, which also awaits `run`."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: ConnectionKeys, methods: Methods) -> None:
        self._progress, self._connections, self._methods = progress, Connections(datadir, keys), methods
        self._store = StoreGate(datadir)
        self._mailboxes: dict[str, Mailbox] = {}
        self._loading, self._handshakes = asyncio.Lock(), asyncio.Semaphore(_MOST_HANDSHAKES)
        self._notifications = asyncio.Queue[tuple[str, bytes]](_MOST_NOTIFICATIONS)
        self._reported: RequestFailed | None = None

    async def run(self, listening: Awaitable[None]) -> None:
        """Send notifications for as long as the listener runs."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._watch())
            tasks.create_task(self._send_notifications())
            await listening

    async def route(
        self, others: Callable[..., Awaitable[None]], scope: Mapping[str, Any], *asgi: object
    ) -> None:
        """Serve a socket at a live connection's path. Pass any other request to the ASGI application `others`."""
        (folder, _, ticket), mailbox = scope["path"].rstrip("/").rpartition("/"), None
        may_wait = ticket in self._mailboxes or not self._handshakes.locked()
        if folder == "/nwc" and b"upgrade" in dict(scope["headers"]) and may_wait:
            async with self._handshakes:  # they wait only while the tokens are read
                with self._reporting():
                    mailbox = await self._live(ticket)
        if mailbox is None:
            await others(scope, *asgi)
            return
        socket = Socket(*scope["state"]["connection"].upgrade())
        if not socket.transport.is_closing():
            self._add(mailbox, socket)
            try:
                with self._reporting():
                    await socket.serve(partial(self._take, mailbox, socket))
            finally:
                mailbox.drop(socket)

    def _add(self, mailbox: Mailbox, socket: Socket) -> None:
        """Make space at the cost of this connection, or of the one with the most sockets."""
        fullest = max(mailbox, *self._mailboxes.values(), key=lambda each: len(each.sockets))
        total = sum(len(each.sockets) for each in self._mailboxes.values())
        if len(mailbox.sockets) >= _SOCKETS_OF_ONE or total >= _MOST_SOCKETS:
            fullest.drop(min(fullest.sockets, key=lambda each: each.knows_key))
        mailbox.sockets.append(socket)

    async def _take(self, mailbox: Mailbox, socket: Socket, message: bytes) -> None:
        if not await self._live(mailbox.connection.ticket):
            return
        try:
            match msgspec.json.decode(message):
                case ["EVENT", fields]:
                    await self._take_event(mailbox, socket, msgspec.convert(fields, NostrEvent))
                case ["REQ", str(name), *filters] if 0 < len(name) <= 64:
                    _subscribe(mailbox, socket, name, filters if len(message) <= _SUBSCRIPTION_BYTES else [])
                case ["CLOSE", str(name)]:
                    socket.subscriptions.pop(name, None)
                case _:
                    socket.send("NOTICE", "invalid: this relay takes only EVENT, REQ and CLOSE")
        except (ValueError, RecursionError):
            socket.send("NOTICE", "invalid: the message is malformed, or cannot be decrypted")

    async def _take_event(self, mailbox: Mailbox, socket: Socket, event: NostrEvent) -> None:
        if not event.is_current(now_s := int(time())):
            return
        if not event.is_signed_by(mailbox.keys.theirs):
            socket.send("OK", event.id, False, "restricted: this connection's app has not signed it")
            return
        if event.kind != _REQUEST or mailbox.keys.ours not in event.tagged("p"):
            socket.send("NOTICE", "restricted: this relay takes only requests to its wallet")
            return
        plain, is_nip44 = mailbox.keys.decrypt(event.content)
        if not mailbox.note_new(event, now_s):
            socket.send("OK", event.id, True, "duplicate: this request is not carried out again")
            return
        socket.knows_key = True
        socket.send("OK", event.id, True, "")
        await mailbox.pace.wait()
        if await self._live(mailbox.connection.ticket) and event.is_current(int(time())):
            mailbox.answering = [task for task in mailbox.answering if not task.done()]
            if len(mailbox.answering) >= _MOST_ANSWERING:
                mailbox.answering.pop(0).cancel()  # pending payments must not block their own lookups
            mailbox.answering.append(asyncio.create_task(self._answer(mailbox, event, plain, is_nip44)))

    async def _answer(self, mailbox: Mailbox, request: NostrEvent, plain: bytes, is_nip44: bool) -> None:
        with self._reporting():
            reply = await self._methods.answer(mailbox.connection, bytes.fromhex(request.id), plain)
            if reply is not None and await self._live(mailbox.connection.ticket):
                mailbox.respond(request, mailbox.keys.encrypt(reply, is_nip44=is_nip44), int(time()))

    async def _live(self, ticket: str) -> Mailbox | None:
        """Close what is revoked or has expired, and return the ticket's mailbox. Raise if the tokens are unreadable."""
        await confirmed(self._store.started())  # an old copy of the log may lack a revocation
        async with self._loading:
            while (live := self._connections.live_at_once()) is None:
                await in_own_thread(self._connections.live)
                self._reported = None
        for ended in self._mailboxes.keys() - live.keys():
            self._mailboxes.pop(ended).close()
        if ticket not in self._mailboxes and (new := live.get(ticket)):
            offered = self._methods.methods(new), self._methods.notifications(new)
            self._mailboxes[ticket] = Mailbox(new, *offered, int(time()))
        return self._mailboxes.get(ticket)

    async def _watch(self) -> None:
        while True:  # a failure must not end the listener
            with self._reporting():
                await self._methods.watch(self._known, self._queue_notification)
            await asyncio.sleep(_RETRY_S)

    async def _send_notifications(self) -> None:
        while True:
            ticket, plain = await self._notifications.get()
            with self._reporting():
                if mailbox := await self._live(ticket):
                    mailbox.notify(plain, int(time()))

    def _known(self) -> list[Connection]:
        return [mailbox.connection for mailbox in self._mailboxes.values()]

    def _queue_notification(self, connection: Connection, plain: bytes) -> None:
        if not self._notifications.full():
            self._notifications.put_nowait((connection.ticket, plain))

    @contextmanager
    def _reporting(self) -> Iterator[None]:
        """Log a failure unless it repeats the last one, and tell the app nothing."""
        try:
            yield
        except Exception as error:
            if (failure := RequestFailed.of(error)) != self._reported:
                self._progress(failure)
            self._reported = failure


def _subscribe(mailbox: Mailbox, socket: Socket, name: str, fields: list[object]) -> None:
    socket.subscriptions.pop(name, None)
    try:
        filters = msgspec.convert(fields, list[Filter])
    except ValueError:
        filters = []
    if 0 < len(filters) <= _MOST_FILTERS:
        mailbox.subscribe(socket, name, filters)
    else:
        limits = f"1 to {_MOST_FILTERS} filters in {_SUBSCRIPTION_BYTES:,} bytes"
        socket.send("CLOSED", name, f"invalid: send {limits}, with no tags but #p and #e")


# What the relay keeps for one connection, in memory: its sockets, its requests' ids and its recent responses.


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
