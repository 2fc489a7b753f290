"""Writes the pages on which a browser buys a pass or leaves a tip. They load nothing, not even from their own site."""

from __future__ import annotations

import time
from base64 import b64encode
from dataclasses import dataclass
from hashlib import sha256
from html import escape
from importlib.resources import files

import segno
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from assent._client.settings.public_config import Price
from assent.http.threads import WorkThread, stop_threads
from cluster.errors import StateError
from cluster.features.channels.protocol.unstored import MAX_COMMENT_CHARS
from policy.profile.wording import counted
from taproot.spend import Invoice

__all__ = ["POLL_HEADER", "Pages", "TipForm", "is_browser", "unpaid_reply"]

POLL_HEADER = "x-assent-invoice"
"""With this header, which has its invoice's hash, page.js asks for its own URL. A redirect means that it is paid."""

_MOST_DRAWINGS = 64


class _Html(str):
    """Markup, which `_fill` does not escape again."""

    __slots__ = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class TipForm:
    """An address, and what its visitor has typed. `problem` says why that was refused."""

    address: str
    description: str
    lnurl: str
    least_sats: int
    most_sats: int
    sats: str
    comment: str
    problem: str


def is_browser(request: Request) -> bool:
    """Return True if a browser wants to show the answer. `text/html` alone is also the default of Java's client."""
    accepted = request.headers.get("accept", "")
    return accepted.startswith("text/html") and "application/xhtml+xml" in accepted


def unpaid_reply(*, has_ticket: bool) -> Response:
    """Tell page.js to wait, or that this browser would get nothing for paying the invoice."""
    return Response(status_code=402 if has_ticket else 409)


class Pages:
    """The pages of one site."""

    def __init__(self, domain: str) -> None:
        self._domain = domain
        self._style = _Html(files(__package__).joinpath("page.css").read_text("utf-8"))
        self._script = _Html(files(__package__).joinpath("page.js").read_text("utf-8"))
        self._policy = (
            f"default-src 'none'; style-src {_source(self._style)}; script-src {_source(self._script)}; "
            "connect-src 'self'; img-src data:; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
        )
        # A QR code takes as long as dozens of checks of a pass, which must not wait for it.
        self._drawing = WorkThread("http-qr-codes", _MOST_DRAWINGS)
        self._address_codes: dict[str, _Html] = {}

    def close(self) -> None:
        """End the thread that draws."""
        stop_threads([self._drawing])

    async def pass_offer(self, price: Price, invoice: Invoice, *, has_exceptions: bool) -> Response:
        """Return the page that sells a pass, and then loads its own URL again."""
        pages = "this site" if price.path == "/" else f"everything under {price.path}"
        lead = f"This opens {pages} for {_period(price.pass_s)}, in this browser."
        if has_exceptions:
            lead += " Parts with a price of their own are not included."
        payment = await self._payment(invoice, "", "Allow cookies before you pay, since one keeps your pass.")
        return self._page(f"Pay {price.sats:,} sat to read on", _fill("<p>{}</p>{}", lead, payment), 402)

    async def tip_offer(self, address: str, comment: str, invoice: Invoice, next_url: str) -> Response:
        """Return the page with a tip's invoice. `next_url` thanks the payer once that is paid."""
        quoted = _fill("<p>Your comment: <bdi>{}</bdi></p>", comment) if comment else ""
        body = _fill("<p>To {}</p>{}{}", address, quoted, await self._payment(invoice, next_url, ""))
        return self._page(f"Send {invoice.amount_msat // 1000:,} sat", body, 200)

    async def tip_form(self, form: TipForm) -> Response:
        """Return the page that asks for an amount and a comment, and shows the address for wallets."""
        if form.lnurl not in self._address_codes:
            self._address_codes[form.lnurl] = await self._linked_code(form.lnurl)
        problem = _fill('<p role="alert">{}</p>', _sentence(form.problem)) if form.problem else ""
        body = _fill(
            _TIP_FORM,
            problem=problem,
            least=form.least_sats,
            most=form.most_sats,
            sats=form.sats or min(max(1_000, form.least_sats), form.most_sats),
            longest=MAX_COMMENT_CHARS,
            comment=form.comment,
            address=form.address,
            code=self._address_codes[form.lnurl],
            lnurl=form.lnurl,
        )
        return self._page(form.description, body, 400 if form.problem else 200)

    def thanks(self, address: str) -> Response:
        """Return the page that says that a tip has arrived."""
        return self._page("Thank you", _fill(_THANKS, address), 200)

    def refusal(self, reason: str, status: int, *, is_passing: bool) -> Response:
        """Return the page of an error. If that `is_passing`, it offers to try again."""
        again = _Html('<a class="button" href="">Try again</a>' if is_passing else "")
        title = "Please come back soon" if is_passing else "This link does not work"
        return self._page(title, _fill("<p>{}</p>{}", _sentence(reason), again), status)

    async def _payment(self, invoice: Invoice, next_url: str, warning: str) -> _Html:
        try:
            code = await self._linked_code(invoice.text)
        except StateError:  # a flood fills the queue, and must not turn away a buyer who has got an invoice
            code = _Html("<p>The site is too busy to draw a QR code. Use the link, or copy the invoice.</p>")
        return _fill(
            _PAYMENT,
            hash=invoice.payment_hash.hex(),
            life_s=int(invoice.expires_s - time.time()),  # the browser's own date may be wrong
            code=code,
            invoice=invoice.text,
            next=next_url,
            warning=warning,
            script=self._script,
        )

    async def _linked_code(self, text: str) -> _Html:
        image = await self._drawing.run(lambda: _qr_code(f"lightning:{text}"))
        return _fill('<a class="code" href="lightning:{}" aria-label="QR code">{}</a>', text, image)

    def _page(self, title: str, body: _Html, status: int) -> Response:
        text = _fill(_PAGE, title=title, domain=self._domain, style=self._style, body=body)
        return HTMLResponse(text, status, {"content-security-policy": self._policy})


def _fill(markup: str, *values: object, **named: object) -> _Html:
    """Fill in a format string. Every value stays text, unless it is markup itself."""
    return _Html(markup.format(*map(_escaped, values), **{name: _escaped(it) for name, it in named.items()}))


def _escaped(value: object) -> str:
    return value if isinstance(value, _Html) else escape(str(value))


def _qr_code(text: str) -> _Html:
    # Capitals make a smaller code. Searching for the best mask would take four times as long.
    code = segno.make(text.upper(), error="l", micro=False, mask=0)
    return _Html(code.svg_inline(omitsize=True, light="#fff"))


def _source(text: str) -> str:
    return f"'sha256-{b64encode(sha256(text.encode()).digest()).decode()}'"


def _sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:]}."


def _period(seconds: int) -> str:
    units = {"day": 86_400, "hour": 3_600, "minute": 60, "second": 1}
    return next(counted(seconds // size, name) for name, size in units.items() if seconds % size == 0)


_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="robots" content="noindex, nofollow">
<link rel="icon" href="data:,">
<title>{title} · {domain}</title>
<style>{style}</style>
<main>
<a class="site" href="/">{domain}</a>
<h1>{title}</h1>
{body}
</main>
</html>
"""

_PAYMENT = """
<section id="invoice" data-hash="{hash}" data-life="{life_s}" data-next="{next}">
{code}
<a class="button" href="lightning:{invoice}">Open a Lightning wallet</a>
<button id="copy" type="button" hidden>Copy the invoice</button>
<details><summary>Show the invoice</summary><code>{invoice}</code></details>
</section>
<p id="status" role="status"></p>
<a id="again" class="button" href="" hidden>Get a new invoice</a>
<noscript><p>{warning} The invoice lasts ten minutes.</p><a class="button" href="{next}">I have paid</a>
<p>If this page comes back, do not pay again. Wait a moment, and use that link once more.</p></noscript>
<script type="module">{script}</script>
"""

_TIP_FORM = """{problem}
<form>
<label>Amount in sat
<input name="sats" type="number" inputmode="numeric" min="{least}" max="{most}" value="{sats}" required></label>
<label>Comment, if you like
<input name="comment" maxlength="{longest}" value="{comment}" dir="auto" autocomplete="off"></label>
<button class="button">Continue</button>
</form>
<section>
<p>Or pay <strong>{address}</strong> from your wallet, from {least} sat.</p>
{code}
<a href="lightning:{lnurl}">Open a Lightning wallet</a>
</section>
"""

_THANKS = """<p>Your payment to {} has arrived.</p><a class="button" href="/">Go to the site</a>"""
