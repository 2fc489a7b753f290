"""The pages that a browser gets from the paywall and from an address, and the cookies that keep its pass."""

import gc
import time
import tracemalloc
from html import unescape
from types import SimpleNamespace
from urllib.parse import quote

import pytest
from worlds.paywall import SETTINGS, Reader, attribute, link_on, paywall, polling

from cluster.errors import PeerError, Refused
from cluster.features.channels.protocol.clients.receivable import Shortfall
from cluster.protocol.inputs.lnurl import read_lnurl

TIPS = "/.well-known/lnurlp/tips"
MARKUP = "\"'><script>alert(1)</script>{0}"


@pytest.fixture
def wall():
    with paywall() as wall:
        yield wall


@pytest.fixture
def reader(wall):
    return Reader(wall)


def test_a_browser_pays_and_is_sent_on_with_a_pass_that_needs_no_lookup(wall, reader):
    page = reader.open("/paid/a?b=c")
    assert (page.status, page.headers["content-type"]) == (402, "text/html; charset=utf-8")
    assert all(part in page.body for part in (b"Pay 100 sat", b"/paid for 1 hour", b"<svg"))
    assert link_on(page) in page.headers["www-authenticate"]
    assert (reader.poll(page), len(wall.wishes)) == (402, 1)
    wall.pay(link_on(page))
    onward = reader.open("/paid/a?b=c")
    assert (onward.status, onward.headers["location"]) == (307, "/paid/a?b=c")
    [cookie] = reader.cookies.values()
    assert (cookie["httponly"], cookie["secure"], cookie["samesite"], cookie["path"]) == (
        True,
        True,
        "lax",
        "/paid",
    )
    assert int(cookie["max-age"]) > 3_600
    wall.error = KeyError()
    assert (reader.open("/paid/b").status, reader.poll(page)) == (200, 307)


@pytest.mark.parametrize("accept", ["*/*", "application/json", "text/html, image/gif, image/jpeg, *; q=.2"])
def test_programs_get_json_and_no_cookie(reader, accept):
    assert (reader.open(accept=accept)["price_sats"], reader.cookies) == (100, {})
    assert reader.get(TIPS, accept=accept)["tag"] == "payRequest"
    assert reader.get(f"{TIPS}?amount=21000")["routes"] == []


def test_only_the_browser_that_asked_gets_the_pass(wall, reader):
    page, onlooker = reader.open(), Reader(wall)
    [ticket] = reader.cookies.values()
    assert ticket.value[:40].encode() not in page.body
    wall.pay(link_on(page))
    assert onlooker.poll(page) == 409
    own = onlooker.open()
    assert (own.status, onlooker.poll(page), onlooker.poll(own)) == (402, 409, 402)
    forged = ticket.value[:-10] + "A" * 10
    assert reader.open(cookie=f"{ticket.key}={forged}", **polling(page)).status == 409
    assert reader.poll(page) == 307


def test_a_ticket_opens_nothing_unpaid_elsewhere_or_late(wall, reader, monkeypatch):
    page = reader.open()
    [ticket] = reader.cookies.values()
    assert reader.open(cookie=f"{ticket.key.rpartition('-')[0]}={ticket.value}", accept="").status == 402
    wall.pay(link_on(page))
    dearer = Reader(wall)
    dearer.open("/paid/desk/a")
    [slot] = dearer.cookies
    assert dearer.open("/paid/desk/a", cookie=f"{slot}={ticket.value}").status == 402
    late_s = time.time() + 600 + 3_600
    monkeypatch.setattr("time.time", lambda: late_s)
    assert reader.open().status == 402


def test_the_first_of_several_pages_can_be_paid_and_opens_all(wall, reader):
    pages = [reader.open() for _ in range(12)]
    assert {reader.poll(page) for page in pages} == {402}
    wall.pay(link_on(pages[0]))
    assert {reader.poll(page) for page in reversed(pages)} == {307}


def test_many_pages_leave_few_cookies_and_a_page_learns_that_its_own_is_gone(reader, monkeypatch):
    now_s, pages = time.time(), []
    for number in range(15):
        monkeypatch.setattr("time.time", lambda at_s=now_s + number: at_s)
        pages.append(reader.open())
    assert (len(reader.cookies), [reader.poll(page) for page in pages]) == (12, [409] * 3 + [402] * 12)


def test_a_ticket_survives_a_restart_of_the_service(wall, reader):
    page = reader.open()
    with paywall() as reader.wall:
        reader.wall.pay(link_on(page))
        assert [reader.open().status for _ in range(2)] == [307, 200]


def test_nobody_is_asked_to_pay_again_while_payments_cannot_be_checked(wall, reader):
    page = reader.open()
    wall.pay(link_on(page))
    wall.error = PeerError("attic is off", code="channel-host-unreachable")
    refusal = reader.open()
    assert (refusal.status, b"attic" in refusal.body, b"Try again" in refusal.body) == (503, False, True)
    wall.error = None
    assert (len(wall.wishes), reader.open().status) == (1, 307)


def test_polls_have_a_limit_of_their_own(monkeypatch):
    monkeypatch.setattr("assent.http.limits.time", SimpleNamespace(monotonic=lambda: 0.0))
    with paywall(SETTINGS.replace("100000", "10")) as wall:
        reader = Reader(wall)
        page = reader.open()
        assert [reader.poll(page) for _ in range(42)] == [402] * 40 + [429] * 2
        assert (wall.lookups, wall.check().status) == (40, 402)


def test_a_page_can_be_paid_while_too_many_codes_wait_to_be_drawn(monkeypatch):
    monkeypatch.setattr("assent.http.public.pages._MOST_DRAWINGS", 0)
    with paywall() as wall:
        reader = Reader(wall)
        page = reader.open()
        assert (page.status, b"<svg" in page.body) == (402, False)
        wall.pay(link_on(page))
        assert reader.poll(page) == 307


def test_a_tip_goes_from_the_form_to_the_thanks(wall, reader):
    form = reader.get("/tip/tips")
    assert (form.status, wall.wishes, read_lnurl(link_on(form)).text) == (200, [], "tips@news.example")
    assert reader.get(TIPS).body == form.body
    page = reader.get("/tip/tips?sats=21&comment=Well+done")
    assert (wall.wishes[0].amount_msat, wall.wishes[0].comment, reader.cookies) == (21_000, "Well done", {})
    thanks = "/tip/tips" + attribute(page, "data-next")
    assert reader.get(thanks, **polling(page)).status == 402
    wall.pay(link_on(page))
    assert reader.get("/tip/tips", **polling(page)).status == 402
    assert reader.get(thanks, **polling(page)).status == 307
    assert (b"Thank you" in reader.get(thanks).body, len(wall.wishes)) == (True, 1)


def test_a_tip_that_arrives_after_its_page_was_loaded_again_is_thanked_for(wall, reader):
    pages, query = [], "?sats=21&ticket=forged"
    for _ in range(10):
        pages.append(reader.get(TIPS + query))
        query = attribute(pages[-1], "data-next")
    assert (query.count("ticket="), reader.get(TIPS + query, **polling(pages[-1])).status) == (8, 402)
    wall.pay(link_on(pages[2]))
    assert reader.get(TIPS + query, **polling(pages[-1])).status == 307
    assert (b"Thank you" in reader.get(TIPS + query).body, len(wall.wishes)) == (True, 10)


def test_a_page_promises_no_part_that_has_its_own_price(reader):
    assert [b"not included" in reader.open(uri).body for uri in ("/paid/a", "/paid/desk/a")] == [True, False]


@pytest.mark.parametrize("sats", ["20", "", "1.5", "1000001", "500"])
def test_a_refused_tip_returns_the_form_with_what_was_typed(wall, reader, sats):
    wall.error = Refused("attic has 7 sat")
    wall.error.facts = {"shortfall": Shortfall.TOO_LARGE}
    form = reader.get(f"{TIPS}?sats={sats}&comment=kept")
    assert (form.status, b"attic" in form.body) == (400, False)
    assert b'role="alert"' in form.body and b'value="kept"' in form.body


def test_the_tip_form_follows_the_room(wall, reader):
    wall.room = 36_000_000
    assert attribute(reader.get(TIPS), "max") == "20000"
    assert b"from 21 to 20,000 sat" in reader.get(f"{TIPS}?sats=5").body
    wall.room = 0
    assert reader.get(TIPS).status == 503


def test_what_visitors_and_owners_write_stays_text():
    settings = SETTINGS.replace("""'Thé "tips"'""", "'" + MARKUP.replace("'", "''") + "'")
    with paywall(settings) as wall:
        reader, typed = Reader(wall), quote(MARKUP)
        pages = [reader.get(f"{TIPS}?sats={sats}&comment={typed}") for sats in (21, typed)]
        assert all(MARKUP in unescape(page.body.decode()) for page in pages)
        pages += [reader.get(TIPS), reader.get(f"/tip/{typed}"), reader.open(f"/paid/a?{MARKUP}")]
        for page in pages:
            assert b"<script>" not in page.body and b"\"'>" not in page.body
            assert page.headers["content-security-policy"].startswith("default-src 'none'; ")


def test_page_views_leave_nothing_in_memory(wall, monkeypatch):
    monkeypatch.setattr("assent.http.public.pages._qr_code", str)

    def traced_after_views():
        for number in range(100):
            reader = Reader(wall)
            reader.poll(reader.open(f"/paid/{number}"))
            reader.get(f"{TIPS}?sats=21&comment={number}")
        wall.wishes.clear()
        gc.collect()
        # What a view could keep is small. The server's thread may be holding its receive buffer of 256 KiB.
        return sum(trace.size for trace in tracemalloc.take_snapshot().traces if trace.size < 100_000)

    tracemalloc.start()
    try:
        before = traced_after_views()
        assert traced_after_views() - before < 50_000
    finally:
        tracemalloc.stop()
