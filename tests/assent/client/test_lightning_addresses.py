"""Reading Lightning addresses and LNURLs, and fetching their invoices."""

import json
import threading
import time

import pytest
from worlds import swaps
from worlds.lnurl_server import WELL_KNOWN, encoded, lnurl_server
from worlds.pairings import raises_code
from worlds.socks import proxy
from worlds.stub_internet import DOMAIN, PUBLIC, mainnet_invoice, stub_internet

from assent._client.lightning import lnurl_fetching
from cluster.errors import PeerError, UsageError
from cluster.process.service_router import ANSWER_S
from cluster.protocol.inputs.lnurl import is_lnurl, read_lnurl

URL, ONION = "https://shop.example/Pay?id=SECRET", "b" * 56 + ".onion"
LNURL = encoded(URL)


@pytest.fixture
def net(monkeypatch, tmp_path):
    with stub_internet(monkeypatch, tmp_path) as stub:
        yield stub


def failure(net, **terms):
    with pytest.raises(PeerError) as caught:
        net.fetch(**{"text": LNURL, **terms})
    line = str(caught.value)
    assert caught.value.code == "no-invoice"
    assert line.isprintable() and len(line) < 400 and "SECRET" not in line
    return line


def test_all_spellings_have_one_text():
    place = f"{DOMAIN}{WELL_KNOWN}"
    addresses = " Shop@Shop.Example\n", "LIGHTNING:shop@shop.example.:443", f"lnurlp://{place}"
    for typed in (*addresses, encoded(f"https://{place}"), "lnurlp://shop@shop.example"):
        assert is_lnurl(typed)
        assert (read_lnurl(typed).text, read_lnurl(typed).url) == (f"shop@{DOMAIN}", f"https://{place}")
    links = f"lightning://{LNURL}", f"https://other.example/?a=1&lightning={LNURL.upper()}&b=2"
    for typed in (*links, LNURL.upper(), f"{LNURL[:40]}\n {LNURL[40:]}", f"lnurlp{URL[5:]}#top"):
        assert is_lnurl(typed)
        assert (read_lnurl(typed).text, read_lnurl(typed).url) == (LNURL, URL)
    assert "SECRET" not in f"{read_lnurl(LNURL)} {read_lnurl(LNURL).shown}"


@pytest.mark.parametrize("typed", ["alice", URL, "bitcoin:bc1qxyz?label=a@shop.example", "lnbc1" + "q" * 99])
def test_other_payees_are_left_to_other_parsers(typed):
    assert not is_lnurl(typed)


@pytest.mark.parametrize(
    "typed",
    [
        *("shop@sh\u043ep.example", "\u212aim@shop.example", "a\uff20shop.example", "a\u200b@shop.example"),
        *("..@shop.example", "a/b@shop.example", "a@b@shop.example", "a@shop..example", "a@shop.example/b"),
        *(LNURL[:-1], "LN" + LNURL[2:], encoded("ftp://shop.example/"), encoded("https://a@shop.example/")),
        *(
            encoded(URL + "\r\nA: b"),
            encoded(URL + "&tag=login"),
            "lnurlw://shop.example/",
            "keyauth://a.example",
        ),
    ],
)
def test_look_alikes_damaged_texts_and_other_kinds_are_refused(typed):
    assert is_lnurl(typed)
    with raises_code(UsageError, "invalid-lnurl"):
        read_lnurl(typed)


def test_an_amount_must_be_in_range_and_only_a_fixed_price_needs_none(net):
    net.server.terms |= {"minSendable": 2_000, "maxSendable": 5_000}
    for msat in (None, 1_999, 5_001):
        with raises_code(UsageError, "invalid-amount"):
            net.fetch(msat)
    assert not net.server.invoices
    assert [net.fetch(msat).text for msat in (2_000, 5_000)] == net.server.invoices
    net.server.terms["minSendable"] = 5_000
    assert net.fetch(None).amount_msat == 5_000


def test_loose_replies_are_understood(net):
    terms = {"tag": "payRequest", "minSendable": "0", "maxSendable": 1e11, "callback": "/callback?to=a b#c"}
    net.server.replies[WELL_KNOWN] = 201, {}, json.dumps(terms | {"status": "OK"}).encode("utf-8-sig")
    net.server.make_invoice = lambda msat: {"pr": mainnet_invoice(msat).upper(), "successAction": None}
    assert net.fetch().amount_msat == 21_000
    assert net.server.asked[-1] == "/callback?to=a%20b&amount=21000"


def test_a_dead_address_is_passed_over_and_nat64_reaches_a_public_one(net):
    net.names[DOMAIN] = ["2606:2800::1", f"64:ff9b::{PUBLIC}"]
    net.ports[f"64:ff9b::{PUBLIC}", 443] = net.server.server_port
    assert net.fetch()


def test_a_reply_of_another_kind_is_refused_before_its_callback(net):
    net.server.terms["tag"] = "withdrawRequest"
    with raises_code(UsageError, "invalid-lnurl"):
        net.fetch()
    assert net.server.asked == [WELL_KNOWN]


def test_bad_replies_give_one_short_line(net):
    terms = net.server.terms
    changes = [{"maxSendable": value} for value in (1, None, "inf", "nan", 10**999, [])]
    changes += [{"callback": url} for url in (None, "ftp://a.example", "//[", f"http://{DOMAIN}:443/")]
    for body in (b"<html>", b"[" * 99_999, b"\xff", [], {}, *(terms | change for change in changes)):
        net.server.replies["/Pay"], net.dialled = (200, {}, body), []
        assert failure(net) and net.dialled == [PUBLIC]
    net.server.replies["/Pay"] = 200, {}, terms | {"metadata": "a" * 300_000}
    assert "large" in failure(net)
    net.server.replies["/Pay"] = 404, {}, {"status": "ERROR", "reason": 'No user"\n\x1b' + "\u202e" * 999}
    assert "No user" in failure(net) and failure(net).count('"') == 2
    net.server.replies.clear()
    for text in (None, "lnbc1", "lni1qqqq", LNURL, swaps.invoice(1_000, 21)):
        net.server.replies["/callback"] = 200, {}, {"pr": text}
        assert failure(net)


def test_three_redirects_are_followed_and_no_fourth(net):
    for path, target in (("/Pay", WELL_KNOWN), (WELL_KNOWN, "/1"), ("/1", "2"), ("/2", f"//{DOMAIN}/3")):
        net.server.replies[path] = 307, {"Location": target}, b""
    assert "redirects" in failure(net) and "/3" not in net.server.asked
    assert net.fetch()


def test_a_name_must_exist_and_match_the_certificate(net):
    assert "not found" in failure(net, text="shop@other.example")
    net.names["other.example"] = [PUBLIC]
    assert "certificate" in failure(net, text="shop@other.example") and not net.server.asked


def test_all_steps_share_one_deadline(net, monkeypatch):
    clock, step_s = time.monotonic, 0.6 * lnurl_fetching.TIMEOUT_S
    monkeypatch.setattr(time, "monotonic", lambda: clock() + step_s * len(net.dialled))
    assert "in time" in failure(net)


def test_a_fetch_by_proxy_ends_before_the_relay_gives_up(net, monkeypatch):
    waits_s = []
    monkeypatch.setattr(lnurl_fetching, "get", lambda _url, _connect, s: waits_s.append(s) or (504, "", b""))
    with proxy({}) as tor:
        failure(net, socks=tor.where)
    assert waits_s[0] <= ANSWER_S - 10


def test_a_silent_resolver_is_given_up(net, monkeypatch):
    monkeypatch.setattr(lnurl_fetching, "TIMEOUT_S", 0.01)
    ended = threading.Event()
    net.names[DOMAIN] = lambda: ended.wait() and []
    assert "not found" in failure(net)
    ended.set()


def test_only_the_proxy_resolves_names_also_for_the_callback_of_an_onion_service(net, monkeypatch):
    with lnurl_server(mainnet_invoice) as hidden, proxy({}) as tor:
        socks = tor.where
        tor.leads |= {DOMAIN: net.server.server_port, ONION: hidden.server_port}
        net.allow(tor.listening.getsockname()[1], *tor.leads.values())
        monkeypatch.setattr("chain.connector.TOR", tor.where)
        hidden.terms = net.server.terms
        assert net.fetch(socks=tor.where) and net.fetch(text=f"shop@{ONION}")
        assert tor.asked == [f"{DOMAIN}:443", f"{DOMAIN}:443", f"{ONION}:80", f"{DOMAIN}:443"]
        assert "your own network" not in failure(net, text="shop@other.example", socks=tor.where)
    assert failure(net, socks=socks)
    assert not net.looked_up and PUBLIC not in net.dialled


def test_a_bip_353_name_is_called_by_its_name():
    with pytest.raises(UsageError, match="is a BIP 353 name, which this wallet cannot pay"):
        read_lnurl("₿ann@shop.example")
