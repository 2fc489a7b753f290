# tier: quick
"""The price source, with a price server on loopback."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest
from worlds.socks import proxy

from assent._client.price import cache, current_price, fetching
from assent._client.price.fetching import price_in
from assent._client.price.source import KNOWN_URLS, source_file, source_of
from assent.cli.commands import run
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir

HEAD = "version: 1\nrole: client\nname: laptop\nnetwork: regtest\n"
ONION = "prices.onion"
ANSWERS = {
    "mempool": '{"time": 1700000000, "USD": 70000, "EUR": 61234.5}',
    "coinbase": '{"data": {"amount": "61234.501", "base": "BTC", "currency": "EUR"}}',
    "kraken": '{"error": [], "result": {"XXBTZEUR": {"a": ["9", "1"], "c": ["61234.50000", "0.1"]}}}',
    "coingecko": '{"bitcoin": {"eur": 6.12345e4}}',
    "bitstamp": '{"timestamp": "1700000000", "high": "70000", "last": "61234.50"}',
    "blockchain": '{"USD": {"last": 7}, "EUR": {"15m": 9, "last": 61234.5, "symbol": "EUR"}}',
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.asked.append(self.path)
        self.server.may_answer.wait()
        self.send_response(self.server.status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()
        self.wfile.write(self.server.body.encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.status, server.body, server.asked = 200, ANSWERS["mempool"], []
        server.url = f"http://127.0.0.1:{server.server_port}/prices?key=SECRET"
        server.may_answer, server.handle_error = threading.Event(), lambda *_: None
        server.may_answer.set()
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.may_answer.set()
        finish_renewals()
        server.shutdown()


@pytest.fixture
def client(tmp_path):
    datadir = DataDir(tmp_path / "data", "regtest")
    datadir.create()
    datadir.config_file.write_text(HEAD)
    datadir.config_file.chmod(0o600)
    return datadir


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now_s=1_800_000_000, time=lambda: clock.now_s)
    for module in (cache, fetching):
        monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture
def price(client, capsys):
    def price(*words, code=0):
        ended = run(["price", *words, "--datadir", str(client.root), "--json"])
        out, err = capsys.readouterr()
        assert ended == code, (out, err)
        assert "SECRET" not in out + err
        return json.loads(out)

    return price


def finish_renewals():
    for thread in threading.enumerate():
        if thread.name == "price":
            thread.join()


@pytest.mark.parametrize("name", KNOWN_URLS)
def test_a_known_format_is_read_and_never_taken_for_another_currency(name):
    source, body = source_of(name, "eur"), ANSWERS[name].encode()
    assert price_in(body, source) == "61234.50"
    with pytest.raises(ValueError, match="no bitcoin price in GBP"):
        price_in(body, source_of(source.url, "GBP"))


def test_a_field_finds_the_price_in_any_other_format():
    body = b'{"EUR": 1, "data": [{"p": "2"}, {"p": 3}]}'
    assert price_in(body, source_of("mempool", "EUR", "data.1.p")) == "3.00"
    with pytest.raises(ValueError, match="no number at"):
        price_in(body, source_of("mempool", "EUR", "data.2.p"))


def test_the_source_is_off_by_default_and_is_set_shown_tested_and_removed(client, server, price):
    assert current_price(client) is None
    assert price("test", code=3)["error"]["code"] == "no-price-source"
    assert price("use", server.url, "--currency", "eur")["price"]["per_btc"] == "61234.50"
    server.body = '{"EUR": 5}'
    assert price("show")["price"]["per_btc"] == current_price(client).per_btc == "61234.50"
    assert server.asked == ["/prices?key=SECRET"]
    assert price("test")["price"]["per_btc"] == current_price(client).per_btc == "5.00"
    price("remove")
    assert current_price(client) is price("show")["price"] is None


def test_a_known_source_is_chosen_by_its_name(server, price, monkeypatch):
    monkeypatch.setitem(KNOWN_URLS, "mempool", server.url)
    assert price("use", "mempool", "--currency", "EUR")["price"]["per_btc"] == "61234.50"
    assert server.asked == ["/prices?key=SECRET"]


BAD_NUMBERS = (
    "NaN",
    "Infinity",
    "-1",
    "0",
    "0.001",
    "1e99",
    "9" * 5000,
    "true",
    "null",
    '"1_0"',
    '"\\u0663"',
)
BAD_ANSWERS = [
    *((200, f'{{"EUR": {number}}}') for number in BAD_NUMBERS),
    *((200, body) for body in ("<html>SECRET", "", "[" * 100_000, '{"EUR": 5}' + " " * 300_000)),
    *((status, '{"EUR": 5}') for status in (302, 429)),
]


@pytest.mark.parametrize(("status", "body"), BAD_ANSWERS, ids=range(len(BAD_ANSWERS)))
def test_a_bad_answer_is_no_price_and_the_last_good_one_stays(client, server, price, clock, status, body):
    price("use", server.url, "--currency", "EUR")
    good = current_price(client)
    server.status, server.body = status, body
    clock.now_s += cache.FRESH_S
    assert current_price(client) == good
    finish_renewals()
    assert price("use", f"{server.url}2", "--currency", "EUR", code=7)["error"]["code"] == "no-price"
    assert current_price(client) == good
    assert len(server.asked) == 3


def test_a_silent_server_is_asked_once_and_its_late_answer_is_kept(client, server, price, clock, monkeypatch):
    price("use", server.url, "--currency", "EUR")
    good = current_price(client)
    monkeypatch.setattr(cache, "WAIT_S", 0.01)
    server.may_answer.clear()
    server.body = '{"EUR": 5}'
    clock.now_s += cache.FRESH_S
    assert [current_price(client) for _ in range(3)] == [good] * 3
    server.may_answer.set()
    finish_renewals()
    assert current_price(client) == fetching.Price("EUR", "5.00", clock.now_s)
    assert len(server.asked) == 2


def test_the_request_goes_through_the_proxy(client, server, price):
    with proxy({ONION: server.server_port}) as tor:
        client.config_file.write_text(f'{HEAD}socks: "{tor.where}"\n')
        price("use", f"http://{ONION}/", "--currency", "EUR")
    assert tor.asked == [f"{ONION}:80"]


def test_an_edited_or_damaged_file_never_gives_the_price_of_another_source(client, server, price):
    price("use", server.url, "--currency", "EUR")
    file = source_file(client)
    file.write_text(file.read_text().replace("EUR", "GBP"))
    assert current_price(client) is None
    file.write_text("url:SECRET: [")
    assert current_price(client) is None
    price("show", code=3)


@pytest.mark.parametrize(
    "words",
    [
        ("ftp://127.0.0.1/", "--currency", "EUR"),
        ("https://me:SECRET@127.0.0.1/", "--currency", "EUR"),
        ("https://127.0.0.1:99999/", "--currency", "EUR"),
        ("http://127.0.0.1:1/", "--currency", "euro"),
        ("http://127.0.0.1:1/", "--currency", "EUR", "--field", "a..b"),
    ],
)
def test_bad_input_is_a_usage_error(price, words):
    price("use", *words, code=2)


def test_plain_http_is_refused_across_a_network():
    with pytest.raises(UsageError, match="use https"):
        source_of("http://prices.example/", "EUR")
