"""Answers a reverse proxy's forward authentication: with L402 for programs, and with a page for browsers."""

from __future__ import annotations

import time
from base64 import b64encode

from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response

from assent._client.channels.invoices.unstored import UnstoredWish
from assent._client.settings.public_config import Price, PublicConfig
from assent.http.public.checkout import Checkout
from assent.http.public.cookies import PassCookies
from assent.http.public.pages import POLL_HEADER, Pages, is_browser, unpaid_reply
from assent.http.public.passes import admits, has_prices_below, macaroon, price_of
from cluster.errors import UsageError

__all__ = ["Paywall"]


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
