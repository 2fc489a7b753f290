"""The public listener's real application and connections, with invoices that need no cluster."""

import asyncio
import os
import re
import time
from contextlib import closing, contextmanager
from hashlib import sha256
from html import unescape
from http.cookies import SimpleCookie
from types import SimpleNamespace

from worlds.http_api import ApiClient

from assent._client.settings.service_config import parse_service_config
from assent.http.connections import Connections
from assent.http.public.app import PublicApp
from assent.http.public.checkout import Checkout
from assent.http.server import listening_socket, running

SETTINGS = """
public:
  url: https://news.example
  invoices_per_second: 100000
  addresses:
    - {name: tips, description: 'Thé "tips"'}
  paywall:
    - {path: /paid, price: 100sat, pass: 1h}
"""
ACCEPT = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
DEARER = "    - {path: /paid/desk, price: 900sat}\n"

AMBIGUOUS = (
    *(
        f"/paid/x/{up}/desk/a"
        for up in ("..", "%2e%2e", ".%2E", "%252e%252e", "..;", "%c0%ae%c0%ae", "%E2%80%A5")
    ),
    *(f"/paid/desk{slash}a" for slash in ("%2f", "%2F", "\\", "%5c", "%EF%BC%8F", "%252f")),
    *(f"/paid/desk{end}/a" for end in (";x", "%3bx", ".", "%20", "%00", "%0a", "#", "%3f", "%")),
    *("/paid//desk/a", "//paid/desk/a", "/paid/./desk/a", "/paid/..", "/x/../paid/desk/a", "/../paid/desk/a"),
    "/paid/" + "a" * 2_000,
)
UNPRICED = ("/", "/paidx", "/x?/paid", "/PAID/desk/a", "/paid/DESK/a", "/paid/des%E2%84%AA/a")


class Paywall(ApiClient):
    """An invoice's text is its preimage. Making one raises `error` if that is set, and never ends if `hangs`."""

    def __init__(self, port):
        super().__init__(port)
        self.wishes, self.logged, self.error, self.hangs = [], [], None, False
        self.paid, self.lookups = {}, 0
        self.room = None

    def room_msat(self):
        return self.room

    async def issue(self, wish):
        self.wishes.append(wish)
        if self.hangs:
            await asyncio.Future()
        if self.error:
            raise self.error
        preimage, expires_s = os.urandom(32), int(time.time()) + 600
        return SimpleNamespace(
            text=preimage.hex(),
            payment_hash=sha256(preimage).digest(),
            expires_s=expires_s,
            amount_msat=wish.amount_msat,
        )

    async def preimages(self, hashes):
        self.lookups += 1
        if self.error:
            raise self.error
        return {payment_hash: self.paid[payment_hash] for payment_hash in hashes if payment_hash in self.paid}

    def pay(self, invoice):
        self.paid[sha256(bytes.fromhex(invoice)).digest()] = bytes.fromhex(invoice)

    def check(self, uri="/paid/a", authorization="", caller=""):
        headers = {"x-forwarded-uri": uri, "authorization": authorization, "x-forwarded-for": caller}
        return self.request("GET", "/l402", **headers)

    def buy(self, uri="/paid/a"):
        offer = self.check(uri)
        return f"L402 {offer['macaroon']}:{offer['invoice']}"


class Reader:
    """A browser that sends every cookie to every path."""

    def __init__(self, wall):
        self.wall, self.cookies = wall, {}

    def get(self, path, **headers):
        cookie = "; ".join(f"{name}={morsel.value}" for name, morsel in self.cookies.items())
        answer = self.wall.request("GET", path, **{"accept": ACCEPT, "cookie": cookie, **headers})
        for header in answer.headers.get_all("set-cookie", ()):
            self.cookies |= SimpleCookie(header)
        self.cookies = {name: morsel for name, morsel in self.cookies.items() if int(morsel["max-age"]) > 0}
        return answer

    def open(self, uri="/paid/a", **headers):
        return self.get("/l402", **{"x-forwarded-uri": uri, **headers})

    def poll(self, page, uri="/paid/a"):
        return self.open(uri, **polling(page)).status


def polling(page):
    return {"accept": "*/*", "x-assent-invoice": attribute(page, "data-hash")}


def attribute(page, name):
    return unescape(re.search(f' {name}="(.*?)"', page.body.decode())[1])


def link_on(page):
    return re.search('href="lightning:(.*?)"', page.body.decode())[1]


@contextmanager
def paywall(settings=SETTINGS + DEARER):
    with listening_socket("test", "127.0.0.1", 0) as listener:
        wall = Paywall(listener.getsockname()[1])
        config = parse_service_config(settings, "").public
        app = PublicApp(config, bytes(32), Checkout(wall.logged.append, wall, config.invoices_per_second))
        with closing(app), running(wall.logged.append, "public", Connections(app, None).accept(listener)):
            yield wall
