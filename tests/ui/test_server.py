"""Only the page that opened a one-time link reaches the dashboard's acts."""

import os
import socket
import stat
import threading
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest
from worlds.desks import call
from worlds.waiting import PATIENCE_S, eventually

from assent.ui.access import LINK_LIFE_S, SESSION_IDLE_S, Access
from assent.ui.opening import Opener
from assent.ui.server import MAX_BODY_BYTES, DashboardServer, page_files
from cluster.errors import ConfigError, StateError


class Served:
    """A server whose acts are only recorded, and a session of it."""

    def __init__(self, server, acts):
        self.server, self.port, self.acts = server, server.port, acts
        self.session = self.exchange(self.token())[1]["session"]

    def token(self):
        return self.server.new_link().partition("#t=")[2]

    def exchange(self, token, **headers):
        return call(self.port, "/session", {"token": token}, **headers)

    def act(self, body=b'{"act": "state"}', **headers):
        return call(self.port, "/act", body, **{"Authorization": f"Bearer {self.session}", **headers})


@pytest.fixture
def served():
    acts = []
    with DashboardServer(0, page_files(), lambda body: acts.append(body) or {"reply": {}}) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield Served(server, acts)
        finally:
            server.shutdown()


def test_it_listens_on_loopback_and_answers_its_own_page(served):
    assert served.server.socket.getsockname()[0] == "127.0.0.1"
    assert served.act()[:2] == (200, {"reply": {}})
    assert served.acts == [{"act": "state"}]


def test_a_forwarded_port_works(served):
    assert served.act(Host="localhost:9000", Origin="http://localhost:9000")[0] == 200


@pytest.mark.parametrize(
    ("headers", "code"),
    [
        ({"Host": "rebound.example:80", "Origin": "http://rebound.example:80"}, "wrong-host"),
        ({"Host": "localhost.example", "Origin": "http://localhost.example"}, "wrong-host"),
        ({"Host": None, "Origin": "http://"}, "wrong-host"),
        ({"Origin": "https://elsewhere.example"}, "wrong-origin"),
        ({"Origin": "http://127.0.0.1:1"}, "wrong-origin"),
        ({"Origin": "null"}, "wrong-origin"),
        ({"Origin": None}, "wrong-origin"),
        ({"Authorization": None}, "session-ended"),
        ({"Authorization": "Bearer "}, "session-ended"),
        ({"Authorization": "Bearer guessed"}, "session-ended"),
        ({"Content_Type": "text/plain"}, "malformed-request"),
        ({"Content_Type": None}, "malformed-request"),
        ({"Content_Length": str(MAX_BODY_BYTES + 1)}, "malformed-request"),
        ({"Content_Length": "-1"}, "malformed-request"),
    ],
)
def test_an_act_with_a_wrong_header_is_not_run(served, headers, code):
    status, said, _ = served.act(**headers)
    assert (status >= 400, said["code"], served.acts) == (True, code, [])


@pytest.mark.parametrize("body", [b"[]", b"{", b"\xff", b'{"a": "\\ud800"}', b'{"a": NaN}', b"[" * 100_000])
def test_a_body_that_is_no_json_object_is_not_run(served, body):
    assert (served.act(body)[0], served.acts) == (400, [])


def test_a_link_works_once_and_is_no_session(served):
    token = served.token()
    assert served.act(Authorization=f"Bearer {token}")[0] == 401
    assert served.exchange(token, Origin="https://elsewhere.example")[0] == 403
    assert served.exchange(token)[0] == 200
    assert served.exchange(token)[1]["code"] == "link-used"
    assert served.exchange(served.session)[0] == served.exchange(None)[0] == 401


def test_a_new_link_ends_the_old_one_but_no_session(served):
    old, new = served.token(), served.token()
    assert (served.exchange(old)[0], served.exchange(new)[0], served.act()[0]) == (401, 200, 200)


def test_links_and_idle_sessions_expire():
    now = [1.0]
    access = Access(lambda: now[0])
    session, token = access.exchange(access.new_token()), access.new_token()
    now[0] += LINK_LIFE_S + 1
    assert access.exchange(token) is None
    assert access.admits(session)
    now[0] += SESSION_IDLE_S + 1
    assert not access.admits(session)


def test_every_reply_forbids_frames_caches_and_other_origins(served):
    replies = call(served.port, "/"), served.act(), served.act(Origin=None), served.exchange(served.token())
    for _, _, headers in replies:
        assert "frame-ancestors 'none'" in headers["Content-Security-Policy"]
        assert "default-src 'none'" in headers["Content-Security-Policy"]
        assert (headers["Cache-Control"], headers["X-Content-Type-Options"]) == ("no-store", "nosniff")
        assert "Set-Cookie" not in headers and "Access-Control-Allow-Origin" not in headers


def test_only_the_files_of_the_page_are_served(served):
    assert b"/desk/main.mjs" in call(served.port, "/")[1]
    assert call(served.port, "/desk/main.mjs")[2]["Content-Type"].startswith("text/javascript")
    assert call(served.port, "/", Host="rebound.example")[0] == 403
    for path in ("/../../pyproject.toml", "/ACTS.md", "/index.html", "/desk/", "/act"):
        assert call(served.port, path)[0] == 404


def test_a_port_in_use_gets_one_line(served):
    with pytest.raises(StateError) as raised:
        DashboardServer(served.port, {}, dict)
    assert raised.value.code == "port-unavailable"


def test_the_browser_gets_the_link_in_a_private_file_and_not_as_an_argument(tmp_path, monkeypatch):
    browser, arguments = tmp_path / "browser", tmp_path / "arguments"
    browser.write_text(f'#!/bin/sh\necho "$@" > {arguments}\n')
    browser.chmod(0o700)
    monkeypatch.setenv("BROWSER", str(browser))
    opener = Opener()
    assert opener.open("http://127.0.0.1:1/#t=one-time")
    given = eventually(lambda: arguments.exists() and arguments.read_text().strip())
    file = Path(urlsplit(given).path)
    assert "one-time" not in given and "#t=one-time" in file.read_text()
    assert [stat.S_IMODE(os.stat(path).st_mode) for path in (file, file.parent)] == [0o600, 0o700]
    opener.clear()
    assert not file.parent.exists()


def test_a_session_counts_only_as_a_bearer_and_only_for_acts(served):
    assert served.act(Authorization=f"Basic {served.session}")[0] == 401
    assert call(served.port, "/other", {}, Authorization=f"Bearer {served.session}")[0] == 404
    assert served.acts == []


def test_a_repeated_header_counts_as_missing(served):
    assert served.act(origin=f"http://127.0.0.1:{served.port}")[1]["code"] == "wrong-origin"


def test_without_a_session_only_a_short_body_is_read(served):
    assert served.exchange("x" * 300)[0] == 413
    assert served.exchange(["a list"])[0] == 401


def test_only_a_link_that_works_is_reported_as_opened(served):
    opened = []
    served.server.on_opened = lambda: opened.append(True)
    served.exchange("guessed")
    assert not opened
    served.exchange(served.token())
    assert opened


def test_a_session_lasts_while_it_is_used_and_only_the_newest_are_kept():
    now = [1.0]
    access = Access(lambda: now[0])
    first = access.exchange(access.new_token())
    for _ in range(2):
        now[0] += SESSION_IDLE_S - 1
        assert access.admits(first)
    now[0] += 1
    later = [access.exchange(access.new_token()) for _ in range(16)]
    assert not access.admits(first) and all(map(access.admits, later))


def test_other_pages_get_no_handle_resource_or_referrer(served):
    headers = call(served.port, "/")[2]
    for name in ("Cross-Origin-Opener-Policy", "Cross-Origin-Resource-Policy", "Referrer-Policy"):
        assert headers[name] == "same-origin"
    policy = headers["Content-Security-Policy"].split("; ")
    assert {"script-src 'self'", "connect-src 'self'", "form-action 'none'", "base-uri 'none'"} <= {*policy}
    assert "require-trusted-types-for 'script'" in policy


def test_at_the_cap_an_idle_connection_is_closed_but_none_that_is_being_served(monkeypatch):
    monkeypatch.setattr("assent._device.http_server.MAX_CONNECTIONS", 1)
    with DashboardServer(0, {}, dict) as server, ExitStack() as stack:
        idle, its_client = map(stack.enter_context, socket.socketpair())
        busy, late = map(stack.enter_context, socket.socketpair())
        assert server.verify_request(idle, None) and server.verify_request(busy, None)
        its_client.settimeout(PATIENCE_S)
        assert its_client.recv(1) == b""
        with pytest.raises(ConnectionError):
            server.set_waiting(idle, is_waiting=False)
        server.set_waiting(busy, is_waiting=False)
        assert not server.verify_request(late, None)
        server.shutdown_request(busy)
        assert server.verify_request(late, None)


@contextmanager
def with_one_place(monkeypatch):
    monkeypatch.setattr("assent._device.http_server.MAX_CONNECTIONS", 1)
    with DashboardServer(0, {}, dict) as server:
        yield server


def connected(server, request):
    """Send a request, and let the server accept its connection."""
    client = socket.create_connection(("127.0.0.1", server.port), PATIENCE_S)
    client.sendall(request)
    server.handle_request()
    return client


def is_answered(server):
    with connected(server, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n") as client, suppress(ConnectionError):
        return client.recv(12, socket.MSG_WAITALL) == b"HTTP/1.1 404"
    return False


def test_a_thread_that_does_not_start_closes_only_its_connection(monkeypatch):
    with with_one_place(monkeypatch) as server:
        with patch.object(threading.Thread, "start", side_effect=RuntimeError("can't start new thread")):
            assert not is_answered(server)
        assert is_answered(server)


def test_the_thread_of_a_closed_connection_counts_until_it_has_ended(monkeypatch):
    monkeypatch.setattr("assent._device.http_server._THREAD_END_S", 0)
    may_end = threading.Event()
    with with_one_place(monkeypatch) as server:
        lingering = patch.object(server, "finish_request", lambda *_: may_end.wait(PATIENCE_S))
        with lingering, connected(server, b""), patch.object(threading.Thread, "start") as start:
            connected(server, b"").close()
        may_end.set()
        assert not start.called
        eventually(lambda: is_answered(server))


def test_a_caller_without_a_session_keeps_no_place_by_holding_back_its_body(monkeypatch):
    head = (
        b"POST /session HTTP/1.1\r\nHost: localhost\r\nOrigin: http://localhost\r\n"
        b"Content-Type: application/json\r\nContent-Length: 200\r\n\r\n"
    )
    with with_one_place(monkeypatch) as server:
        is_reading, read_body = threading.Event(), server.RequestHandlerClass._body
        monkeypatch.setattr(
            server.RequestHandlerClass, "_body", lambda *args: is_reading.set() or read_body(*args)
        )
        with connected(server, head):
            assert is_reading.wait(PATIENCE_S) and is_answered(server)


def test_a_connection_that_waits_too_long_is_closed(monkeypatch):
    monkeypatch.setattr("assent._device.http_server._PATIENCE_S", 0)
    with DashboardServer(0, {}, dict) as server, ExitStack() as stack:
        assert server.RequestHandlerClass.timeout
        slow, its_client = map(stack.enter_context, socket.socketpair())
        assert server.verify_request(slow, None)
        server.service_actions()
        its_client.settimeout(PATIENCE_S)
        assert its_client.recv(1) == b""


@pytest.mark.parametrize(
    "head", [b"\r\n", b"GET /\r\n", b"GET / HTTP/2.0\r\n\r\n", b"GET / HTTP/1.1\r\nHost: localhost\r\n"]
)
def test_a_malformed_or_unfinished_request_gets_an_error(served, head):
    with socket.create_connection(("127.0.0.1", served.port)) as client, client.makefile("rb") as reply:
        client.sendall(head)
        client.shutdown(socket.SHUT_WR)
        assert reply.readline().split()[1] == b"400" and b"malformed-request" in reply.read()


def test_nothing_that_a_caller_sends_reaches_the_terminal(served, capsys):
    def fail(body):
        raise RuntimeError(body)

    call(served.port, "/typed")
    served.server.act = fail
    with pytest.raises(ConnectionError):
        served.act({"passphrase": "typed"})
    assert capsys.readouterr() == ("", "")


def test_an_installation_without_the_page_gets_one_line(tmp_path, monkeypatch):
    monkeypatch.setattr("assent.ui.server.shipped", lambda name: tmp_path)
    with pytest.raises(ConfigError) as raised:
        page_files()
    assert raised.value.code == "dashboard-missing"
