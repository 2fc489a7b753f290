"""Answers a reverse proxy's forward authentication: with L402 for programs, and with a page for browsers."""

from __future__ import annotations

import math
import secrets
import time
from base64 import b64encode
from collections.abc import Iterable, Mapping
from hashlib import sha256
from typing import NamedTuple

from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response

from assent._client.channels.invoices.unstored import UnstoredWish
from assent._client.settings.public_config import Price, PublicConfig
from assent.http.public.checkout import Checkout
from assent.http.public.pages import POLL_HEADER, Pages, is_browser, unpaid_reply
from assent.http.public.passes import admits, has_prices_below, macaroon, price_of, read_macaroon, url_safe
from cluster.errors import UsageError

__all__ = ["Paywall"]

_SLOTS = 12
"""Each open page needs its own ticket. Fixed names bound the cookies, which could otherwise outgrow a request."""


class Paywall:
    """Checks passes and sells them. `key` signs their macaroons."""

    def __init__(self, config: PublicConfig, key: bytes, checkout: Checkout, pages: Pages) -> None:
        self._config = config
        self._key = key
        self._checkout = checkout
        self._pages = pages

    async def answer(self, request: Request) -> Response:
        """Return 200 if the proxy may serve the path. The proxy sends any other response to the visitor."""
        if len(uris := request.headers.getlist("x-forwarded-uri")) != 1:
            raise UsageError("the proxy must send exactly one header X-Forwarded-Uri", code="ambiguous-path")
        uri = uris[0]
        price = price_of(self._config.paywall, uri)
        shown = request.headers.getlist("authorization")[:2]  # a client may send one for each scheme
        cookies = PassCookies(request.cookies, price.path, is_secure=self._config.url.startswith("https:"))
        polled = request.headers.get(POLL_HEADER)
        now_s = time.time()
        if any(admits(self._key, each, price.path, now_s, uri) for each in (*shown, cookies.credential)):
            return RedirectResponse(uri) if polled else Response()  # a poll must not download the page
        tickets = cookies.tickets(self._key, now_s, uri)
        paid = await self._checkout.preimages(request, price.route, list(tickets))
        if paid:
            ticket = max((tickets[payment_hash] for payment_hash in paid), key=lambda each: each.until_s)
            response = RedirectResponse(uri)  # a proxy passes on no cookie with a 200
            cookies.keep_pass(response, ticket, paid[ticket.payment_hash], now_s)
            return response
        if polled:
            return unpaid_reply(has_ticket=polled in map(bytes.hex, tickets))
        offer, token, until_s = await self._offer(request, price)
        if is_browser(request):
            cookies.keep_ticket(offer, token, until_s, tickets.values(), now_s)
        return offer

    async def _offer(self, request: Request, price: Price) -> tuple[Response, bytes, int]:
        """Return a 402 with a new invoice, its macaroon, and the end of the pass."""
        words = f"Pass for {self._config.domain}{price.path}"
        invoice = await self._checkout.invoice(request, UnstoredWish(1000 * price.sats, price.route, words))
        # A check cannot know when the invoice was paid, so the pass counts from the last moment for that.
        until_s = invoice.expires_s + price.pass_s
        token = macaroon(self._key, invoice.payment_hash, price.path, until_s)
        text = b64encode(token).decode()
        if is_browser(request):
            has_exceptions = has_prices_below(self._config.paywall, price)
            response = await self._pages.pass_offer(price, invoice, has_exceptions=has_exceptions)
        else:
            terms = {"path": price.path, "price_sats": price.sats, "valid_until": until_s}
            response = JSONResponse({**terms, "macaroon": text, "invoice": invoice.text}, 402)
        for scheme in ("LSAT", "L402"):  # clients that know only the older name read only the first
            response.headers.append(
                "www-authenticate", f'{scheme} macaroon="{text}", invoice="{invoice.text}"'
            )
        return response, token, until_s


# Keeps a browser's pass, and the tickets of its unpaid invoices, in cookies.
#
# A ticket is the macaroon of a pass. Once its invoice is paid, the paywall adds the preimage, which makes it the pass.
# Whoever sees only the invoice, as on a screen or along its route, has no ticket.


class Ticket(NamedTuple):
    """A valid macaroon, and the name of the cookie that has it."""

    cookie: str
    payment_hash: bytes
    until_s: int


class PassCookies:
    """One request's cookies for the price at `path`."""

    def __init__(self, cookies: Mapping[str, str], path: str, *, is_secure: bool) -> None:
        self._cookies = cookies
        self._path = path
        self._is_secure = is_secure
        # A browser also sends the cookies of the prices above this one.
        self._name = f"assent-{sha256(path.encode()).hexdigest()[:8]}"
        self._slots = [f"{self._name}-{number}" for number in range(_SLOTS)]

    @property
    def credential(self) -> str:
        """The pass, in the form of an Authorization header."""
        return f"L402 {self._cookies.get(self._name, '')}"

    def tickets(self, key: bytes, now_s: float, uri: str) -> dict[bytes, Ticket]:
        """Return, by payment hash, the tickets that would open `uri` if they were paid."""
        tickets = {}
        for name in self._slots:
            if terms := read_macaroon(key, self._cookies.get(name, ""), self._path, now_s, uri):
                tickets[terms.payment_hash] = Ticket(name, *terms)
        return tickets

    def keep_ticket(
        self, response: Response, macaroon: bytes, until_s: int, held: Iterable[Ticket], now_s: float
    ) -> None:
        """Put a ticket into a free cookie, or else in place of the oldest that is held, which must be unpaid."""
        used = [ticket.cookie for ticket in sorted(held, key=lambda ticket: ticket.until_s)]
        free = [name for name in self._slots if name not in used]
        name = secrets.choice(free) if free else used[0]  # pages that load at once see the same free ones
        self._set(response, name, url_safe(macaroon), until_s - now_s)

    def keep_pass(self, response: Response, ticket: Ticket, preimage: bytes, now_s: float) -> None:
        """Replace a paid ticket by its pass."""
        credential = f"{self._cookies[ticket.cookie]}:{preimage.hex()}"
        self._set(response, self._name, credential, ticket.until_s - now_s)
        self._set(response, ticket.cookie, "", 0)

    def _set(self, response: Response, name: str, value: str, life_s: float) -> None:
        response.set_cookie(
            name, value, math.ceil(life_s), path=self._path, secure=self._is_secure, httponly=True
        )
