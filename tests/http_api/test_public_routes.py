"""The paywall and our Lightning address over HTTP, alone and behind a real Caddy with the shipped file."""

import json
import socket
from base64 import b64decode
from contextlib import ExitStack
from hashlib import sha256
from types import SimpleNamespace

import pytest
from worlds.caddy import running_caddy
from worlds.http_api import ApiClient
from worlds.paywall import AMBIGUOUS, DEARER, SETTINGS, UNPRICED, paywall
from worlds.ports import free_port
from worlds.waiting import eventually

from assent.http.public.fair_limit import FairLimit
from cluster.errors import PeerError

TIPS = "/.well-known/lnurlp/tips"
DEFAULT_RATE = SETTINGS.replace("  invoices_per_second: 100000\n", "")


@pytest.fixture
def wall():
    with paywall() as wall:
        yield wall


@pytest.fixture
def limited(monkeypatch):
    monkeypatch.setattr("assent.http.limits.time", SimpleNamespace(monotonic=lambda: 0.0))
    with paywall(DEFAULT_RATE) as wall:
        yield wall


def test_each_challenge_has_a_new_invoice_and_is_not_cached(wall):
    first, second = wall.check(), wall.check("/paid/desk/a")
    terms = f'macaroon="{first["macaroon"]}", invoice="{first["invoice"]}"'
    assert first.headers.get_all("www-authenticate") == [f"LSAT {terms}", f"L402 {terms}"]
    assert (first.status, second.status, first.headers["cache-control"]) == (402, 402, "no-store")
    asked = [(wish.amount_msat, wish.route) for wish in wall.wishes]
    assert asked == [(100_000, "l402:/paid"), (900_000, "l402:/paid/desk")]


def test_whoever_pays_at_the_last_moment_gets_the_whole_pass(wall, monkeypatch):
    monkeypatch.setattr("time.time", lambda: 1_000)
    bought = wall.buy()
    monkeypatch.setattr("time.time", lambda: 1_000 + 600 + 3_599)
    assert wall.check("/paid/b", bought).status == 200
    monkeypatch.setattr("time.time", lambda: 1_000 + 600 + 3_600)
    assert wall.check("/paid/b", bought).status == 402


def test_a_preimage_that_was_misread_as_base64_opens_only_its_own_pass(wall):
    macaroon, preimage = wall.buy().split(":")
    texts = preimage, wall.buy()[-64:], "z" * 64, "+/" * 32, preimage[:60], preimage + "0000"
    answers = [wall.check("/paid/a", f"{macaroon}:{b64decode(text).hex()}") for text in texts]
    assert [answer.status for answer in answers] == [200] + [402] * 5


def test_a_pass_does_not_open_a_dearer_path_that_was_added_later():
    with paywall(SETTINGS) as wall:
        assert wall.check("/paid/desk/a", bought := wall.buy()).status == 200
    with paywall(SETTINGS + DEARER) as wall:
        assert [wall.check(uri, bought).status for uri in ("/paid/a", "/paid/desk/a")] == [200, 402]


def test_without_exactly_one_plain_priced_path_nothing_is_admitted_or_sold(wall):
    bought, twice = wall.buy(), {"x-forwarded-uri": "/paid/a", "X-Forwarded-Uri": "/paid/desk/a"}
    for headers in ({}, twice):
        assert wall.request("GET", "/l402", authorization=bought, **headers).status == 400
    assert [wall.check(uri, bought).status for uri in ("/paid/../x", "/x")] == [400, 403]
    assert {wall.request(method, "/l402").status for method in ("OPTIONS", "HEAD", "POST")} == {405}
    assert len(wall.wishes) == 1


@pytest.mark.parametrize(
    "error", [PeerError("attic is off", code="channel-host-unreachable"), KeyError("attic")]
)
def test_a_fault_is_logged_once_and_kept_from_strangers_while_passes_work(wall, error):
    bought, wall.error = wall.buy(), error
    for answer in (wall.check(), wall.get(TIPS, amount=100_000)):
        assert (answer.status, answer["status"], b"attic" in answer.body) == (503, "ERROR", False)
    assert (len(wall.logged), wall.check("/paid/a", bought).status) == (1, 200)


@pytest.mark.parametrize(
    "crawler", ["192.0.2.1", "::ffff:192.0.2.1", "2001:db8:1:{}::1", "10.0.0.{}, 192.0.2.1", "x{}"]
)
def test_a_crawler_shuts_out_no_other_buyer(limited, crawler):
    assert [limited.check(caller=crawler.format(n)).status for n in range(50)] == [402] * 4 + [429] * 46
    for other in ("192.0.2.2", "::ffff:192.0.2.3", "2001:db8:2::1"):
        assert limited.check(caller=other).status == 402


def test_many_callers_use_up_only_their_route(limited):
    bought = limited.buy()
    assert [limited.check(caller=f"198.18.{n}.1").status for n in range(41)] == [402] * 39 + [429] * 2
    assert (limited.check("/paid/a", bought).status, limited.get(TIPS, amount=100_000).status) == (200, 200)


@pytest.mark.parametrize(
    ("crawlers", "count"),
    [("198.18.{}.1", 10), ("198.18.{}.1", 60), ("192.0.2.{}", 256), ("2001:db8:{}::1", 999)],
)
def test_a_quiet_buyer_goes_before_many_crawlers(limited, monkeypatch, crawlers, count):
    for number in range(300):
        monkeypatch.setattr("assent.http.limits.time.monotonic", lambda now_s=number // 50: now_s)
        limited.check(caller=crawlers.format(number % count))
    assert [limited.check(caller=buyer).status for buyer in ("203.0.113.1", "3fff::1")] == [402, 402]
    assert len(limited.wishes) <= 40 + 5 * 20


def test_callers_are_forgotten():
    limit = FairLimit(100_000)
    for number in range(20_000):
        limit.count("route", f"3fff:{number:x}::1")
    assert len(limit._had) < 10_000


def test_idle_connections_and_a_silent_host_leave_space_for_passes(monkeypatch):
    monkeypatch.setattr("assent.http.connections._MOST_CONNECTIONS", 16)
    with paywall() as wall, ExitStack() as stack:
        bought, wall.hangs = wall.buy(), True
        for number in range(40):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", wall.port)))
            if number < 6:
                connection.sendall(b"GET /l402 HTTP/1.1\r\nhost: a\r\nx-forwarded-uri: /paid\r\n\r\n")
            else:
                eventually(lambda: len(wall.wishes) == 7)
        wall.hangs = False
        assert (wall.check().status, wall.check("/paid/a", bought).status) == (503, 200)


def test_an_address_names_the_configured_url_and_commits_to_its_metadata(wall):
    terms = wall.request("GET", TIPS, **{"host": "evil.example", "x-forwarded-host": "evil.example"})
    assert (terms["tag"], terms["callback"]) == ("payRequest", f"https://news.example{TIPS}")
    assert dict(json.loads(terms["metadata"])) == {
        "text/plain": 'Thé "tips"',
        "text/identifier": "tips@news.example",
    }
    assert (terms["minSendable"], terms["maxSendable"], wall.wishes) == (21_000, 10**9, [])
    for msat in (21_000, 10**9):
        answer, wish = wall.get(TIPS, amount=msat, comment="=1+1"), wall.wishes.pop()
        assert (answer["routes"], answer.headers["cache-control"]) == ([], "no-store")
        assert (wish.amount_msat, wish.route, wish.description) == (msat, "address:tips", "")
        assert (wish.comment, terms["commentAllowed"]) == ("=1+1", 100)
        assert wish.description_hash == sha256(terms["metadata"].encode()).digest()
    for reply in (terms, answer, wall.request("OPTIONS", TIPS)):
        assert reply.headers["access-control-allow-origin"] == "*"


def test_a_bad_amount_or_name_gets_an_error_that_wallets_can_read(wall):
    amounts = ("", 0, 20_999, 10**9 + 1, -100_000, "1e6", "100_000", "%ff", "9" * 5_000, "100000&amount=1")
    for path, status in {f"{TIPS}x": 404, **{f"{TIPS}?amount={amount}": 400 for amount in amounts}}.items():
        answer = wall.get(path)
        assert (answer.status, answer["status"], bool(answer["reason"])) == (status, "ERROR", True)
        assert answer.headers["access-control-allow-origin"] == "*"
    assert wall.wishes == []


@pytest.mark.parametrize(
    ("typed", "kept"),
    [(" a\r\nb\tc ", "a b c"), ("\x1b[2J\u202ea\0\u2028b", "[2Ja b"), ("\N{GRINNING FACE}" * 100,) * 2],
)
def test_a_comment_becomes_one_printable_line(wall, typed, kept):
    assert wall.get(TIPS, amount=21_000, comment=typed).status == 200
    assert wall.wishes[0].comment == kept


def test_a_long_comment_is_refused_and_not_cut(wall):
    assert (wall.get(TIPS, amount=21_000, comment="a" * 101)["code"], wall.wishes) == ("invalid-note", [])


def behind_caddy(stack, root, wall):
    for name, text in {"free/a": "free", "paid/a": "cheap", "paid/desk/a": "dear", "paidx": "dear"}.items():
        (root / "www" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "www" / name).write_text(text)
    stack.enter_context(running_caddy(root, port := free_port(), wall.port, root / "www"))
    return ApiClient(port)


def test_caddy_serves_only_the_path_that_was_judged(tmp_path):
    with ExitStack() as stack:
        with paywall() as wall:
            site, cheap = behind_caddy(stack, tmp_path, wall), {"authorization": wall.buy()}
            assert (site.get("/a").body, site.get(TIPS).status, site.get("/l402").status) == (
                b"free",
                200,
                404,
            )
            page, challenge = site.request("GET", "/paid/a?b", **cheap), site.get("/paid/a")
            assert (page.body, page.headers["cache-control"]) == (b"cheap", "private, no-store")
            assert (challenge.status, "no-store" in challenge.headers["cache-control"]) == (402, True)
            assert site.request("GET", "/paid/desk/a", authorization=wall.buy("/paid/desk")).body == b"dear"
            lie = cheap | {"x-forwarded-uri": "/paid/a"}
            upgrade = {"connection": "upgrade", "upgrade": "websocket"}
            for headers in ({}, cheap, lie, lie | {"connection": "x-forwarded-uri"}, upgrade):
                for uri in (
                    *AMBIGUOUS,
                    *UNPRICED,
                    "/paid/desk/a",
                    "/paid/%64esk/a?/paid/a",
                    "/paid/{x}desk/a",
                ):
                    for method in ("GET", "OPTIONS"):
                        answer = site.request(method, uri, **headers)
                        assert 400 <= answer.status < 500, (uri, headers, answer)
        assert (site.request("GET", "/paid/a", **cheap).status, site.get("/nwc/ticket").status) == (502, 502)
        eventually(lambda: "/nwc/" in (tmp_path / "caddy.log").read_text())
    assert not any(
        secret in (tmp_path / "caddy.log").read_text() for secret in ("ticket", cheap["authorization"])
    )


def test_a_dead_link_sells_nothing(wall, tmp_path):
    for name in ("paid/story/index.html", "paid/text/index.txt", "paid/a b.html", "paid/[1].html"):
        (tmp_path / "www" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "www" / name).write_text("sold")
    dead = (
        "/paid",
        "/paid/",
        "/paid/b",
        "/paid/desk",
        "/paid/desk/",
        "/paid/*",
        "/paid/st*/",
        "/paid/%5Ba%5D",
    )
    alive = ("/paid/story/", "/paid/text/", "/paid/a%20b.html", "/paid/%5B1%5D.html", "/paid/story/?a=b")
    with ExitStack() as stack:
        site = behind_caddy(stack, tmp_path, wall)
        assert ([site.get(uri).status for uri in dead], wall.wishes) == ([404] * len(dead), [])
        assert [site.get(uri).status for uri in (*alive, "/paid/story")] == [402] * 6
        bought = wall.buy()
        assert {site.request("GET", uri, authorization=bought).body for uri in alive} == {b"sold"}


def test_behind_caddy_a_crawler_cannot_name_its_own_address(limited, tmp_path):
    with ExitStack() as stack:
        site = behind_caddy(stack, tmp_path, limited)
        answers = [site.request("GET", "/paid/a", **{"x-forwarded-for": f"192.0.2.{n}"}) for n in range(5)]
    assert [answer.status for answer in answers] == [402] * 4 + [429]
    assert limited.check().status == 402
