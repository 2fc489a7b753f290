# tier: quick
"""Web Push and the `tell` command: who is notified, how often, and what is never revealed."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from websockets.exceptions import ConnectionClosed
from worlds.phones import COORDINATOR, HOME, PHONE, STRANGER, enter, until
from worlds.push_service import PushService, push_service
from worlds.waiting import PATIENCE_S

from cluster.errors import StateError
from cluster.features.pairing.protocol.gateway import DONE, FLOODED, NOT_DONE, NOT_KNOWN
from cluster.features.phone.gateway.calls import CallEndpoint
from cluster.features.phone.gateway.messages import Members
from cluster.features.phone.gateway.push import SERVICES, Push
from cluster.features.phone.gateway.push_notifier import GRACE_S, MIN_INTERVAL_S, PushNotifier
from cluster.features.phone.gateway.server import GatewayServer

NAMES = {HOME.public: "home", PHONE.public: "phone"}
ONE, TWO, THREE = b"1" * 32, b"2" * 32, b"3" * 32


@pytest.fixture
def service() -> Iterator[PushService]:
    with push_service() as found:
        yield found


@pytest.fixture
def push(tmp_path: Path, service: PushService) -> Push:
    return Push(tmp_path / "push.json", "https://wallet.example", [service.origin])


def subscribed(push: Push, service: PushService, path: str = "/send/abc?token=x%2F") -> str:
    return push.subscribe(
        PHONE.public, json.dumps({"endpoint": service.origin + path, "keys": {"auth": "x"}})
    )


def said_to(port: int, key, text: str | bytes) -> bytes | int:
    """Return the gateway's reply, or its close code."""

    def said():
        with enter(port, key, "/push") as line:
            try:
                line.send(text)
                return line.recv(timeout=PATIENCE_S)
            except ConnectionClosed as closed:
                return closed.rcvd.code

    return next(found for found in (said() for _ in range(1_000)) if found != FLOODED)


def test_a_phone_subscribes_and_is_rung(push: Push, service: PushService, tmp_path: Path) -> None:
    handlers, kept = (
        {"/push": CallEndpoint(Members(COORDINATOR, NAMES), push.answer)},
        DONE + push.key.encode(),
    )
    with GatewayServer("127.0.0.1", 0, handlers=handlers) as gateway:
        assert said_to(gateway.port, PHONE, b"") == kept
        text = json.dumps(
            {"endpoint": f"{service.origin}/abc", "expirationTime": None, "keys": {"p256dh": "x"}}
        )
        assert said_to(gateway.port, STRANGER, text) == NOT_KNOWN
        assert said_to(gateway.port, PHONE, text) == kept
        assert push.notify(PHONE.public)
        assert not push.notify(HOME.public)
        [(path, headers)] = service.rung
        assert path == "/abc"
        assert push.key in headers["authorization"]
        assert headers["ttl"] == "43200"
        assert "topic" not in headers
        for other in ("{}", "[]", b"\xff", text.replace("abc", "a" * 10_000), '{"endpoint": 7}', "\ud7ff"):
            assert said_to(gateway.port, PHONE, other).startswith(NOT_DONE)
        assert push.knows(PHONE.public)
        assert said_to(gateway.port, PHONE, "null") == kept
        assert not push.knows(PHONE.public)


def test_only_push_services_are_connected(push: Push) -> None:
    known = [name.removeprefix(".") for name in SERVICES]
    one, apple = known[0], known[2]
    for endpoint in (
        "http://127.0.0.1:1/",
        "https://127.0.0.1/x",
        "https://evil.example/?" + one,
        f"https://{one}.evil.example/x",
        f"https://{one}@evil.example/",
        f"https://{one}:22/x",
        f"http://{one}/x",
        f"https://not{apple}/x",
        f"https://x.{apple}/a b",
        f"https://x.{apple}/a\r\nHost: evil",
        "https:" + "//[::1/",
        "file:///etc/passwd",
        f"https://{one}/{'a' * 3_000}",
    ):
        assert "not allowed" in push.subscribe(PHONE.public, json.dumps({"endpoint": endpoint})), endpoint
    for host in (known[0], known[1], f"web.{apple}", f"db5p.{known[3]}"):
        assert push.subscribe(PHONE.public, json.dumps({"endpoint": f"https://{host}/a?b=c"})) == ""


def test_key_and_subscriptions_outlast_a_restart(push: Push, service: PushService, tmp_path: Path) -> None:
    assert subscribed(push, service) == ""
    file = tmp_path / "push.json"
    assert file.stat().st_mode & 0o077 == 0
    again = Push(file, "https://wallet.example", [service.origin])
    assert again.key == push.key
    assert again.notify(PHONE.public)
    assert service.rung[0][0] == "/send/abc?token=x%2F"
    assert not Push(file, "https://wallet.example").notify(PHONE.public), "it is not named any more"
    for text in ("{", '{"version": 7, "key": "", "public": ""}'):
        file.write_text(text)
        with pytest.raises(StateError, match=r"push\.json"):
            Push(file, "https://wallet.example")


@pytest.mark.parametrize(("status", "stays"), [(404, False), (410, False), (429, True), (500, True)])
def test_who_has_gone_is_forgotten(push: Push, service: PushService, status: int, stays: bool) -> None:
    subscribed(push, service)
    service.status = status
    assert not push.notify(PHONE.public)
    assert push.knows(PHONE.public) is stays


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (b'{"reason": "BadJwtToken"}', "“BadJwtToken”"),
        (b'{"code": 403, "errno": 109, "message": "Invalid token"}', "“Invalid token”"),
        (b"the key does not match\n", "“the key does not match”"),
        (b'{"reason": 7}', '“{"reason": 7}”'),
        (b'{"reason": "a\\u001b[2J\\nb\\u202e"}', "“a\\x1b[2J b\\u202e”"),
        (b"\x1b" * 60_000, "“" + "\\x1b" * 50 + "”"),
        (b"\xff", "“\ufffd”"),
        (b"", "no reason given"),
    ],
    ids=["reason", "message", "text", "other JSON", "escapes", "long", "not UTF-8", "empty"],
)
def test_a_refusal_has_its_status_and_reason(push: Push, service: PushService, body, reason) -> None:
    subscribed(push, service)
    service.status, service.body = 403, body
    assert not push.notify(PHONE.public)
    assert push.failure(PHONE.public) == f"127.0.0.1 answered HTTP 403: {reason}"
    service.status = 201
    assert push.notify(PHONE.public)
    assert push.failure(PHONE.public) == ""


class Waiting:
    """A push notifier with a manual clock and a set of open requests."""

    def __init__(self, **more) -> None:
        self.now = 0.0
        self.push_notifier = PushNotifier(NAMES, clock=lambda: self.now, **more)

    def look(self, after_s: float, *things: bytes) -> None:
        """Advance the clock, then report that the requests wait for these parties."""
        self.now += after_s
        self.push_notifier.attend({thing: frozenset(NAMES) for thing in things})


def test_everybody_is_rung_once_for_each_thing_and_not_too_often(push: Push, service: PushService) -> None:
    subscribed(push, service)
    at = Waiting(push=push)
    at.look(0, ONE)
    at.look(GRACE_S - 1, ONE)
    at.look(1, ONE)
    until(lambda: len(service.rung) == 1)
    at.look(MIN_INTERVAL_S, ONE)
    at.look(1, ONE, TWO)
    at.look(GRACE_S, ONE, TWO)
    until(lambda: len(service.rung) == 2)
    at.look(1, ONE, TWO, THREE)
    at.look(GRACE_S, ONE, TWO, THREE)
    at.look(MIN_INTERVAL_S, ONE, TWO, THREE)
    until(lambda: len(service.rung) == 3)
    at.look(MIN_INTERVAL_S, ONE, TWO, THREE)
    at.push_notifier.close()
    assert len(service.rung) == 3


def test_nobody_is_rung_for_what_machines_decide_alone(push: Push, service: PushService) -> None:
    subscribed(push, service)
    at = Waiting(push=push)
    for i in range(20):
        at.look(GRACE_S - 1, bytes([i]))
    at.push_notifier.close()
    assert service.rung == []


def test_the_owners_command_gets_names_and_nothing_else(tmp_path: Path) -> None:
    out = tmp_path / "told"
    script = (
        "import os, sys; open(sys.argv[1], 'w').write(repr((sys.argv[2:], os.environ['ASSENT_AWAITED'])))"
    )
    words = ("something waits", "$(touch evil)", "; touch evil", "`id`")
    troubles: list[str] = []
    at = Waiting(tell=(sys.executable, "-c", script, str(out), *words), on_trouble=troubles.append)
    at.look(0, ONE)
    at.look(GRACE_S, ONE)
    until(lambda: out.exists() and out.read_text())
    assert out.read_text() == repr((list(words), "home phone"))
    at.push_notifier.close()
    assert troubles == []


@pytest.mark.parametrize(
    ("command", "said"),
    [(("/no/such/program",), "no such file"), ((sys.executable, "-c", "exit(3)"), "exited with code 3")],
)
def test_a_command_that_fails_is_said_and_stops_nothing(
    push: Push, service: PushService, command: tuple[str, ...], said: str
) -> None:
    subscribed(push, service)
    service.status = 500
    troubles: list[str] = []
    at = Waiting(push=push, tell=command, on_trouble=troubles.append)
    at.look(0, ONE)
    at.look(GRACE_S, ONE)
    until(lambda: len(troubles) == 2)
    assert "'s phone: 127.0.0.1 answered HTTP 500" in troubles[0]
    assert said in troubles[1]
    at.push_notifier.close()
