"""Answers the payers of one of our Lightning addresses: wallets (LUD-06, LUD-12, LUD-16), and browsers."""

from __future__ import annotations

import json
import re
import time
from hashlib import sha256
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response

from assent._client.channels.invoices.unstored import UnstoredWish
from assent._client.channels.receivable import shortfall_error
from assent._client.settings.public_config import OwnAddress, PublicConfig
from assent.http.public.checkout import Checkout
from assent.http.public.pages import POLL_HEADER, Pages, TipForm, is_browser, unpaid_reply
from assent.http.public.passes import macaroon, read_macaroon, url_safe
from cluster.errors import ClusterError, StateError, UsageError
from cluster.features.channels.protocol.clients.receivable import Shortfall
from cluster.features.channels.protocol.unstored import MAX_COMMENT_CHARS
from taproot.lightning import bolt11
from taproot.spend import Invoice

__all__ = ["PAGES", "WELL_KNOWN", "Address"]

WELL_KNOWN = "/.well-known/lnurlp/"
PAGES = "/tip/"
"""The start of a shorter path for the same answers."""

_THANKS_S = 86_400
_MOST_TICKETS = 8
"""A page that is loaded again has a new invoice. Its URL keeps the earlier tickets, since one may yet be paid."""

_MISTAKES = "invalid-amount", "invalid-note", "amount-too-large", "amount-too-small"


class Address:
    """One address. `key` signs the tickets with which a tip's page asks whether it is paid."""

    def __init__(
        self, config: PublicConfig, own: OwnAddress, key: bytes, checkout: Checkout, pages: Pages
    ) -> None:
        self._own = own
        self._key = key
        self._checkout = checkout
        self._pages = pages
        self._text = f"{own.name}@{config.domain}"
        self._callback = config.url + WELL_KNOWN + own.name
        entries = [["text/plain", own.description], ["text/identifier", self._text]]
        self._metadata = json.dumps(entries, ensure_ascii=False, separators=(",", ":"))

    async def answer(self, request: Request) -> Response:
        """Return the terms or an invoice, as JSON or as a page."""
        if "amount" in request.query_params:
            invoice = await self._invoice(request, "amount", "msat")
            return JSONResponse({"pr": invoice.text, "routes": []})
        if POLL_HEADER in request.headers:
            if await self._is_paid(request):
                return RedirectResponse(f"?{request.url.query}")
            return unpaid_reply(has_ticket=True)
        return await self._page(request) if is_browser(request) else self._terms()

    def _most_sats(self) -> int:
        """Return the largest tip. The room is rounded down to 1, 2 or 5 times a power of ten, to hide the balance."""
        own, room_msat = self._own, self._checkout.room_msat()
        if room_msat is None or (room_sats := room_msat // 1000) >= own.max_sats:
            return own.max_sats
        power: int = 10 ** (len(str(room_sats)) - 1)
        return max([own.min_sats, *(step * power for step in (1, 2, 5) if step * power <= room_sats)])

    def _terms(self) -> Response:
        terms = {
            "tag": "payRequest",
            "minSendable": 1000 * self._own.min_sats,
            "maxSendable": 1000 * self._most_sats(),
            "metadata": self._metadata,
            "callback": self._callback,
            "commentAllowed": MAX_COMMENT_CHARS,
        }
        return JSONResponse(terms)

    async def _page(self, request: Request) -> Response:
        if await self._is_paid(request):
            return self._pages.thanks(self._text)
        if "sats" not in request.query_params:
            if self._checkout.room_msat() == 0:  # or the visitor would write a comment in vain
                raise StateError("no payment can be received now; try again later", code="service-busy")
            return await self._form(request)
        try:
            invoice = await self._invoice(request, "sats", "sat")
        except ClusterError as error:
            if error.code not in _MISTAKES:
                raise
            return await self._form(request, str(error))
        comment = _comment(request)
        ticket = macaroon(self._key, invoice.payment_hash, self._own.route, invoice.expires_s + _THANKS_S)
        tickets = [*self._tickets(request).values(), url_safe(ticket)][-_MOST_TICKETS:]
        query = {"sats": request.query_params["sats"], "comment": comment, "ticket": tickets}
        return await self._pages.tip_offer(self._text, comment, invoice, f"?{urlencode(query, doseq=True)}")

    async def _form(self, request: Request, problem: str = "") -> Response:
        form = TipForm(
            address=self._text,
            description=self._own.description,
            lnurl=bolt11.encode("lnurl", "", self._callback.encode()),
            least_sats=self._own.min_sats,
            most_sats=self._most_sats(),
            sats=request.query_params.get("sats", ""),
            comment=request.query_params.get("comment", ""),
            problem=problem,
        )
        return await self._pages.tip_form(form)

    async def _is_paid(self, request: Request) -> bool:
        return bool(await self._checkout.preimages(request, self._own.route, list(self._tickets(request))))

    def _tickets(self, request: Request) -> dict[bytes, str]:
        """Return the query's valid tickets by payment hash, oldest first."""
        tickets = {}
        for text in request.query_params.getlist("ticket")[-_MOST_TICKETS:]:
            if terms := read_macaroon(self._key, text, self._own.route, time.time()):
                tickets[terms.payment_hash] = text
        return tickets

    async def _invoice(self, request: Request, field: str, unit: str) -> Invoice:
        """Return an invoice for the amount in one field of the query, which counts `msat` or `sat`."""
        unit_msat = 1000 if unit == "sat" else 1
        least_msat = 1000 * self._own.min_sats
        most_msat = 1000 * self._own.max_sats
        typed = ",".join(request.query_params.getlist(field))
        msat = unit_msat * int(typed) if re.fullmatch("[0-9]{1,15}", typed) else 0
        if not least_msat <= msat <= most_msat:
            largest = 1000 * self._most_sats() // unit_msat
            raise UsageError(
                f"give one amount from {least_msat // unit_msat:,} to {largest:,} {unit}",
                code="invalid-amount",
            )
        if self._checkout.room_msat() and msat > 1000 * self._most_sats():
            raise shortfall_error(Shortfall.TOO_LARGE)  # the host's answers would give the balance away
        hashed = sha256(self._metadata.encode()).digest()
        wish = UnstoredWish(msat, self._own.route, "", hashed, _comment(request))
        choices = {Shortfall.TOO_LARGE: msat > least_msat, Shortfall.TOO_SMALL: msat < most_msat}
        curable = [lacking for lacking, is_open in choices.items() if is_open]
        return await self._checkout.invoice(request, wish, curable)


def _comment(request: Request) -> str:
    """Return the payer's comment as one line of printable characters."""
    line = " ".join(request.query_params.get("comment", "").split())
    comment = "".join(filter(str.isprintable, line)).strip()
    if len(comment) > MAX_COMMENT_CHARS:
        raise UsageError(
            f"the comment has {len(comment):,} characters; shorten it to {MAX_COMMENT_CHARS}",
            code="invalid-note",
        )
    return comment
