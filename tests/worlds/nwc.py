"""A small app that speaks Nostr Wallet Connect over a real WebSocket."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any
from urllib.parse import parse_qs, urlsplit

import msgspec
from websockets.sync.client import connect
from worlds.waiting import PATIENCE_S

from assent.http.nwc.nostr import Conversation, NostrEvent
from curve import SecretScalar

INFO, REQUEST, RESPONSE, NOTIFICATION_04, NOTIFICATION_44 = 13194, 23194, 23195, 23196, 23197


class NwcApp(ExitStack):
    """Connects by a link, and subscribes to responses and notifications. `port` replaces the link's host."""

    def __init__(
        self, link: str, *, nip44: bool = True, port: int | None = None, listens: bool = True
    ) -> None:
        super().__init__()
        query = {name: values[0] for name, values in parse_qs(urlsplit(link).query).items()}
        secret, relay = SecretScalar.from_bytes(bytes.fromhex(query["secret"])), urlsplit(query["relay"])
        assert port or relay.hostname in ("127.0.0.1", "localhost"), "name the listener's port"
        self.keys, self.nip44 = Conversation(secret, bytes.fromhex(urlsplit(link).netloc)), nip44
        self.url = f"ws://127.0.0.1:{port or relay.port}{relay.path}"
        self.socket = self.enter_context(
            connect(self.url, proxy=None, open_timeout=PATIENCE_S, max_queue=None)
        )
        self.unread: list[list[Any]] = []
        if listens:
            self.write("REQ", "responses", {"kinds": [RESPONSE], "#p": [self.keys.ours]})
            kind = NOTIFICATION_44 if nip44 else NOTIFICATION_04
            self.write("REQ", "notifications", {"kinds": [kind], "#p": [self.keys.ours]})
            self.take(lambda message: message == ["EOSE", "responses"])
            self.take(lambda message: message == ["EOSE", "notifications"])

    def call(self, method: str, **params: object) -> Any:
        """Return the whole reply to a request."""
        return self.reply(self.send(method, **params))

    def send(self, method: str, **params: object) -> str:
        """Send a request, and return its id once the relay has taken it."""
        event = self.request(method, params)
        assert self.publish(event) == (True, "")
        return event.id

    def reply(self, request_id: str) -> Any:
        """Wait for the reply to a request."""
        return self.opened(self.take(lambda message: _answers(message, request_id))[2])

    def has_reply(self, request_id: str) -> bool:
        """Return True if the relay has sent a reply that was not yet taken."""
        self.stored({})
        return any(_answers(message, request_id) for message in self.unread)

    def notification(self) -> Any:
        """Wait for the next notification."""
        return self.opened(self.take(lambda message: message[:2] == ["EVENT", "notifications"])[2])

    def request(self, method: str, params: object = None, *tags: list[str], at_s: int = 0) -> NostrEvent:
        """Return a signed request."""
        plain = json.dumps({"method": method, "params": params or {}}).encode()
        content = self.keys.encrypt(plain, is_nip44=self.nip44)
        cipher = [["encryption", "nip44_v2"]] if self.nip44 else []
        return self.keys.sign(REQUEST, at_s or int(time.time()), content, *cipher, *tags)

    def publish(self, event: NostrEvent) -> tuple[bool, str]:
        """Send an event, and return the relay's verdict with the prefix of its reason."""
        self.write("EVENT", event)
        _, _, is_taken, reason = self.take(lambda message: message[:2] == ["OK", event.id])
        return is_taken, reason.partition(":")[0]

    def stored(self, *filters: object) -> list[Any]:
        """Return the events that the relay has for these filters."""
        self.write("REQ", "stored", *filters)
        self.write("CLOSE", "stored")
        events = []
        while (message := self.take(lambda message: message[1] == "stored"))[0] == "EVENT":
            events.append(message[2])
        return events

    def opened(self, fields: object) -> Any:
        """Verify and decrypt an event of the wallet."""
        event = msgspec.convert(fields, NostrEvent)
        assert event.is_signed_by(self.keys.theirs)
        plain, is_nip44 = self.keys.decrypt(event.content)
        assert is_nip44 == self.nip44
        return json.loads(plain)

    def write(self, *message: object) -> None:
        """Send any message."""
        self.socket.send(msgspec.json.encode(message), text=True)

    def take(self, is_wanted: Callable[[list[Any]], bool]) -> list[Any]:
        """Wait for the first wanted message, and leave the others in `unread`."""
        while (message := next(filter(is_wanted, self.unread), None)) is None:
            self.unread.append(json.loads(self.socket.recv(PATIENCE_S)))
        self.unread.remove(message)
        return message


def _answers(message: list[Any], request_id: str) -> bool:
    return message[0] == "EVENT" and ["e", request_id] in message[2]["tags"]
