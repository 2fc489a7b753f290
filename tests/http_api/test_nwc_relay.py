"""The relay on the real public listener, with real tokens. A recorder stands for the wallet's methods."""

from __future__ import annotations

import asyncio
import json
import os
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from typing import Any

import msgspec
import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.frames import Frame, Opcode
from websockets.sync.client import connect
from worlds.homely import Home
from worlds.nwc import INFO, NOTIFICATION_44, REQUEST, RESPONSE, NwcApp
from worlds.paper_money import a_home
from worlds.stored_clients import Faults, copy_of, turn_on
from worlds.waiting import PATIENCE_S, eventually

from assent._client.keeping import keep_all
from assent._client.settings.public_config import PublicConfig
from assent._client.takeover.starting import begin
from assent._client.tokens import tokens
from assent._client.tokens.connections import AppLimits, Connections, create_connection
from assent._client.tokens.tokens import TokenOrder, revoke_token
from assent.http import connections
from assent.http.nwc import relay, sockets
from assent.http.nwc.nostr import Conversation
from assent.http.public import server
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.records.client.tokens import Scope

Patch = pytest.MonkeyPatch


class Recorder:
    """Echoes requests. `wait` is answered after `release`, `notify` also notifies, and `fail` raises."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        self.released, self.waiting = asyncio.Event(), 0

    async def answer(self, connection: object, request_id: bytes, plain: bytes) -> bytes:
        self.asked.append(method := json.loads(plain)["method"])
        self.last = connection
        if method == "wait":
            self.waiting += 1
            try:
                await self.released.wait()
            finally:
                self.waiting -= 1
        elif method == "release":
            self.released.set()
        elif method == "notify":
            self.notify(connection, plain)
        elif method == "fail":
            raise KeyError("a secret")
        return plain

    async def watch(self, live: object, notify: Any) -> None:
        self.notify, self.loop = notify, asyncio.get_running_loop()
        await asyncio.Future()

    def methods(self, connection: object) -> list[str]:
        return ["get_info", "pay_invoice"]

    def notifications(self, connection: object) -> list[str]:
        return ["payment_sent"]

    def close(self) -> None:
        pass


class Site(ExitStack):
    def __init__(self, home: Home, patch: Patch) -> None:
        super().__init__()
        self.datadir = DataDir(home.datadir.root.parent / "client", "regtest")
        self.keys, self.wallet, self.logged, self.names = home.world.keys["client"], Recorder(), [], {}
        patch.setattr(server, "Methods", lambda *_: self.wallet)
        config = PublicConfig("http://127.0.0.1", "127.0.0.1", 0, None, 20, (), ())
        serving = server.serving_public(self.logged.append, self.datadir, self.keys, config, None)
        self.port = self.enter_context(serving)
        self.logged.clear()

    def link(self, **terms: Any) -> str:
        order = TokenOrder(f"app-{os.urandom(4).hex()}", [Scope.READ], **terms)
        with opened(self.datadir, "client") as party:
            new = create_connection(party, self.keys, order, AppLimits(), f"ws://127.0.0.1:{self.port}/nwc")
        self.names[new.text] = order.name
        return new.text

    def app(self, link: str = "", **options: Any) -> NwcApp:
        return self.enter_context(NwcApp(link or self.link(), **options))

    def revoke(self, link: str) -> None:
        revoke_token(self.datadir, self.names[link])

    def raw(self, app: NwcApp) -> socket.socket:
        """Return an upgraded socket that reads nothing by itself."""
        line = self.enter_context(socket.create_connection(("127.0.0.1", self.port), PATIENCE_S))
        line.sendall(
            f"GET /nwc/{app.url[-32:]} HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n"
            f"sec-websocket-version: 13\r\nsec-websocket-key: {'A' * 22}==\r\n\r\n".encode()
        )
        assert line.recv(4096).startswith(b"HTTP/1.1 101")
        return line


@pytest.fixture
def site(home: Home, monkeypatch: Patch) -> Iterator[Site]:
    with Site(home, monkeypatch) as site:
        yield site
    assert not site.logged


def is_open(app: NwcApp) -> bool:
    with suppress(ConnectionClosed):
        return app.stored({}) == []
    return False


def status_at(url: str) -> int:
    try:
        with connect(url, proxy=None):
            return 101
    except InvalidStatus as refusal:
        return refusal.response.status_code


def read_to_end(line: socket.socket) -> bytes:
    with suppress(ConnectionError):
        return b"".join(iter(lambda: line.recv(65536), b""))
    return b""


@pytest.mark.parametrize("nip44", [True, False])
def test_an_app_is_answered_and_notified_in_its_cipher(site: Site, nip44: bool) -> None:
    app, other = site.app(nip44=nip44), site.app()
    assert (
        app.call("notify", text="é\n")
        == app.notification()
        == {"method": "notify", "params": {"text": "é\n"}}
    )
    assert not app.stored({"kinds": [NOTIFICATION_44], "#p": [app.keys.ours]})
    assert is_open(other) and not other.unread


def test_the_info_event_names_methods_ciphers_and_notifications(site: Site) -> None:
    app = site.app()
    (info,) = app.stored({"kinds": [INFO], "authors": [app.keys.theirs], "limit": 1})
    assert info["content"] == "get_info pay_invoice notifications"
    assert info["tags"][1:] == [["encryption", "nip44_v2 nip04"], ["notifications", "payment_sent"]]


def test_filters_select_the_kept_responses(site: Site) -> None:
    app, now_s = site.app(), int(time.time())
    first, second = app.request("first"), app.request("second", at_s=now_s + 500)
    for request in (first, second):
        app.publish(request)
        app.reply(request.id)
    ours = {"kinds": [RESPONSE], "authors": [app.keys.theirs]}
    for filters, methods in [
        ([ours, ours], ["second", "first"]),
        ([ours | {"limit": 1, "ids": None}], ["second"]),
        ([ours | {"limit": 0}], []),
        ([ours | {"since": second.created_at}], ["second"]),
        ([ours | {"until": now_s + 499}], ["first"]),
        ([{"#e": [first.id]}, {"ids": ["a" * 64]}], ["first"]),
        ([ours | {"#p": ["a" * 64]}, ours | {"authors": ["a" * 64]}], []),
    ]:
        assert [app.opened(event)["method"] for event in app.stored(*filters)] == methods


def test_a_replayed_event_is_not_carried_out_and_not_called_a_failure(site: Site) -> None:
    app = site.app(link := site.link())
    app.publish(request := app.request("wait"))
    assert app.publish(request) == (True, "duplicate")
    app.close()
    site.app().call("release")
    again = site.app(link)
    signed_again = again.keys.sign(REQUEST, request.created_at, request.content, *request.tags[1:])
    assert again.publish(request) == again.publish(signed_again) == (True, "duplicate")
    assert again.reply(request.id)["method"] == "wait"
    assert site.wallet.asked == ["wait", "release"]


def test_an_id_is_kept_for_as_long_as_its_event_is_current(site: Site, monkeypatch: Patch) -> None:
    app, now_s = site.app(), int(time.time())
    app.publish(request := app.request("early", at_s=now_s + 599))
    monkeypatch.setattr(relay, "time", lambda: now_s + 1198)
    assert app.publish(request) == (True, "duplicate")


def test_an_expired_or_misdated_event_gets_no_answer(site: Site, monkeypatch: Patch) -> None:
    app, now_s = site.app(), int(time.time())
    monkeypatch.setattr(relay, "time", lambda: now_s)
    for off_s in (-600, 600):
        app.write("EVENT", app.request("misdated", at_s=now_s + off_s))
    for end in (str(now_s), "soon", "-1", "9" * 5000):
        app.write("EVENT", app.request("expired", {}, ["expiration", end]))
    app.publish(good := app.request("good", {}, ["expiration", str(now_s + 1)], at_s=now_s - 599))
    app.reply(good.id)
    assert site.wallet.asked == ["good"] and not app.unread


def test_a_forgery_is_not_decrypted_and_does_not_block_the_true_event(site: Site, monkeypatch: Patch) -> None:
    app, other = site.app(nip44=False), site.app()
    true, second = app.request("true"), app.request("second")
    changes = [{"sig": second.sig}, {"content": second.content}, {"id": second.id}]
    with monkeypatch.context() as patch:
        patch.delattr(Conversation, "decrypt")
        for forged in (other.request("foreign"), *(replace(true, **change) for change in changes)):
            assert app.publish(forged) == (False, "restricted")
    assert app.publish(true) == (True, "")


def test_a_signed_event_that_is_no_request_gets_only_a_notice(site: Site) -> None:
    app, now_s = site.app(), int(time.time())
    content = app.request("never").content
    app.write("EVENT", app.keys.sign(4, now_s, content))
    app.write("EVENT", app.keys.sign(REQUEST, now_s, content[4:]))
    app.keys.theirs = "a" * 64
    app.write("EVENT", app.keys.sign(REQUEST, now_s, content))
    assert is_open(app) and [message[0] for message in app.unread] == ["NOTICE"] * 3
    assert not site.wallet.asked


@pytest.mark.parametrize("cause", ["request", "subscription", "response", "notification"])
def test_a_revoked_connection_gets_nothing_more(site: Site, cause: str) -> None:
    other, app, wallet = site.app(), site.app(link := site.link()), site.wallet
    app.send("wait")
    eventually(lambda: wallet.waiting)
    site.revoke(link)
    {
        "request": lambda: app.write("EVENT", app.request("late")),
        "subscription": lambda: app.write("REQ", "late", {"#p": [app.keys.ours]}),
        "response": lambda: wallet.loop.call_soon_threadsafe(wallet.released.set),
        "notification": lambda: wallet.loop.call_soon_threadsafe(wallet.notify, wallet.last, b"{}"),
    }[cause]()
    with pytest.raises(ConnectionClosed):
        app.take(bool)
    assert status_at(app.url) == 404
    assert other.call("other") and wallet.asked == ["wait", "other"] and not wallet.waiting


def test_an_expired_connection_is_closed(site: Site, monkeypatch: Patch) -> None:
    app = site.app(site.link(life_s=3600))
    monkeypatch.setattr(tokens, "_now_ms", lambda: 1000 * (int(time.time()) + 3601))
    assert not is_open(app) and status_at(app.url) == 404


def test_unreadable_tokens_admit_nobody_and_forget_no_request(site: Site, monkeypatch: Patch) -> None:
    def fail(_: object) -> None:
        raise StateError("damaged", code="log-damaged")

    app = site.app(link := site.link())
    app.publish(request := app.request("once"))
    with monkeypatch.context() as patch:
        patch.setattr(Connections, "_load", fail)
        site.link()
        assert not is_open(app) and status_at(app.url) == status_at(app.url) == 404
    assert site.logged.pop().code == "log-damaged"
    assert site.app(link).publish(request) == (True, "duplicate")


def test_a_failing_method_is_silent_and_logs_no_text(site: Site) -> None:
    app = site.app()
    failed = app.send("fail")
    assert app.call("next") and not app.has_reply(failed)
    assert "secret" not in site.logged.pop().describe()


def test_nobody_lists_connections_or_traffic(site: Site) -> None:
    app, other = site.app(), site.app()
    other.write("REQ", "foreign", {"#p": [app.keys.ours]}, {"authors": [app.keys.theirs]})
    app.call("notify")
    assert not app.stored({}, {"kinds": [INFO, REQUEST, RESPONSE]}, {"authors": []})
    assert not other.stored({"authors": [app.keys.theirs]}) and other.unread == [["EOSE", "foreign"]]
    for end in ("", "/", "/" + "0" * 32, f"/{app.keys.theirs}"):
        assert status_at(app.url[:-33] + end) == 404


def test_strangers_take_no_place_of_an_app(home: Home, monkeypatch: Patch) -> None:
    monkeypatch.setattr(connections.resource, "getrlimit", lambda _: (32, 32))
    with Site(home, monkeypatch) as site:
        app = site.app(link := site.link())
        lines = [site.enter_context(socket.create_connection(("127.0.0.1", site.port))) for _ in range(40)]
        read_to_end(lines[0])
        with_url = [site.raw(app) for _ in range(40)]
        assert read_to_end(with_url[0]) == b""
        assert app.call("still") and site.app(link).call("also")


def test_the_connection_with_most_sockets_gives_way(site: Site, monkeypatch: Patch) -> None:
    monkeypatch.setattr(relay, "_MOST_SOCKETS", 3)
    link = site.link()
    apps = [site.app(), site.app(link), site.app(link), site.app()]
    assert [is_open(app) for app in apps] == [True, False, True, True]


def test_only_new_requests_count_against_an_apps_rate(site: Site, monkeypatch: Patch) -> None:
    turns = []

    class Counting(sockets.Pace):
        async def wait(self) -> None:
            turns.append(self)

    monkeypatch.setattr(relay, "Pace", Counting)
    app = site.app()
    request = app.request("once")
    for event in (request, request, replace(request, id="0" * 64)):
        app.publish(event)
    assert len(turns) == 1


def test_a_rate_is_kept_by_delay(monkeypatch: Patch) -> None:
    delays = []

    async def note(delay_s: float) -> None:
        delays.append(delay_s)

    async def hurry() -> None:
        monkeypatch.setattr(asyncio.get_running_loop(), "time", lambda: 100.0)
        pace = sockets.Pace(2)
        for _ in range(6):
            await pace.wait()

    monkeypatch.setattr(asyncio, "sleep", note)
    asyncio.run(hurry())
    assert delays[3:] == [0, 0.5, 1]


def test_many_pending_requests_get_no_refusal_and_block_no_lookup(site: Site) -> None:
    app = site.app()
    for _ in range(70):
        app.send("wait")
    assert app.call("lookup") and site.wallet.waiting == 63 and not app.unread


def test_too_many_subscriptions_end_the_oldest_for_a_response(site: Site) -> None:
    app = site.app()
    request = app.request("notify")
    for number in range(260):
        app.write("REQ", str(number), {"#e": [request.id]})
    app.publish(request)
    assert app.notification() and is_open(app)
    served = {message[1] for message in app.unread if message[0] != "EOSE"}
    assert served == {"responses", *map(str, range(6, 260))}
    for filters in ([], [{}] * 9, [{"ids": ["a" * 64] * 40}], [{"authors": ["ab"]}], [{"search": ""}]):
        app.write("REQ", "bad", *filters)
        assert app.take(lambda message: message[1] == "bad")[0] == "CLOSED"


@pytest.mark.parametrize("pieces", [1, 20])
def test_an_oversized_event_ends_only_its_socket(site: Site, pieces: int) -> None:
    app, twin = site.app(link := site.link()), site.app(link)

    def send(size: int) -> str:
        request = app.request(str(size), {"text": "a" * size})
        text = msgspec.json.encode(["EVENT", request]).decode()
        step = len(text) // pieces
        app.socket.send(text[at : at + step] for at in range(0, len(text), step))
        return request.id

    app.reply(send(40_000))
    with pytest.raises(ConnectionClosed):
        app.reply(send(50_000))
    assert twin.call("small") and site.wallet.asked == ["40000", "small"]


def test_few_responses_are_kept_and_a_slow_reader_is_dropped(site: Site) -> None:
    app = site.app()
    for _ in range(6):
        app.call("large", text="a" * 40_000)
    wanted = {"kinds": [RESPONSE], "#p": [app.keys.ours]}
    assert len(app.stored(wanted)) == 4
    line, frame = site.raw(app), Frame(Opcode.TEXT, json.dumps(["REQ", "all", wanted]).encode())
    with pytest.raises(ConnectionError):  # noqa: PT012
        for _ in range(300):
            line.sendall(frame.serialize(mask=True))
            assert is_open(app)


def test_a_socket_that_answers_no_ping_is_closed(site: Site, monkeypatch: Patch) -> None:
    (app := site.app()).close()
    monkeypatch.setattr(sockets, "_PING_S", 0.01)
    assert read_to_end(site.raw(app)) in (b"\x89\0", b"")


_WORDS = st.sampled_from(
    ["EVENT", "REQ", "CLOSE", "ids", "#e", "#p", "kinds", "limit", "expiration", "a" * 64]
)
_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=4) | _WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(_WORDS, inner, max_size=3),
    max_leaves=6,
)
_CHANGES = st.dictionaries(
    st.sampled_from(["id", "pubkey", "created_at", "kind", "tags", "content", "sig"]),
    _JSON,
    min_size=1,
    max_size=2,
)
_PAYLOADS = st.binary() | st.tuples(_WORDS, _JSON, _JSON).map(lambda message: json.dumps(message).encode())
_FRAMES = st.lists(st.tuples(st.just(0x81) | st.integers(0, 255), _PAYLOADS), max_size=4)


def test_hostile_frames_reach_no_method_and_disturb_no_app(site: Site) -> None:
    app = site.app()
    fields = msgspec.to_builtins(app.request("altered"))

    @settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
    @given(_CHANGES, _FRAMES, st.binary())
    @example({"content": "\ud800"}, [(0x81, b"[" * 60_000), (0x81, b"9" * 9_000), (0x81, b'"\xff"')], b"")
    @example({"id": fields["id"] + "\n"}, [(0x01, b"["), (0x89, b""), (0x00, b""), (0x88, b"")], b"")
    def check(changes: dict[str, object], frames: list[tuple[int, bytes]], rest: bytes) -> None:
        with site.raw(app) as line, suppress(OSError):
            for first, payload in [(0x81, json.dumps(["EVENT", fields | changes]).encode()), *frames]:
                line.sendall(bytes([first]) + Frame(Opcode.TEXT, payload).serialize(mask=True)[1:])
            line.sendall(rest)
            line.shutdown(socket.SHUT_WR)
            read_to_end(line)
        assert is_open(app) and not (site.wallet.asked or site.logged or app.unread)

    check()


def test_no_link_works_before_the_store_has_answered(tmp_path, monkeypatch: Patch) -> None:
    home, faults = a_home(tmp_path), Faults().install(monkeypatch)
    with Site(home, monkeypatch) as site:
        link = site.link()
        turn_on(site.datadir, site.keys, home.world.roster.cluster_id, tmp_path / "store")
        faults.is_down = True
        with pytest.raises(InvalidStatus):
            site.app(link)
        faults.is_down = False
        assert site.app(link).call("get_info")


def test_a_restored_folder_does_not_revive_a_link(tmp_path, monkeypatch: Patch) -> None:
    home = a_home(tmp_path)
    with Site(home, monkeypatch) as site:
        revoked, valid = site.link(), site.link()
        tickets = [site.app(link).url[-32:] for link in (revoked, valid)]
        turn_on(site.datadir, site.keys, home.world.roster.cluster_id, tmp_path / "store")
        backup = copy_of(site.datadir, site.keys, tmp_path / "backup")
        site.revoke(revoked)
        keep_all(site.datadir)

    def accepted() -> list[bool]:
        with Site(home, monkeypatch) as restored:
            return [status_at(f"ws://127.0.0.1:{restored.port}/nwc/{ticket}") == 101 for ticket in tickets]

    copy_of(backup, site.keys, site.datadir.root)
    assert accepted() == [False, False]
    begin(site.datadir)
    assert accepted() == [False, True]
