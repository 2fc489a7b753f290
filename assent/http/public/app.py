"""Routes the public listener's requests, and gives errors the form that their caller can read."""

from __future__ import annotations

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.types import Receive, Scope, Send

from assent._client.settings.public_config import PublicConfig
from assent.http.public.addresses import PAGES, WELL_KNOWN, Address
from assent.http.public.checkout import Checkout
from assent.http.public.pages import Pages, is_browser
from assent.http.public.paywall import Paywall
from cluster.errors import ClusterError, UsageError

__all__ = ["PublicApp"]

_HEADERS = {"cache-control": "no-store", "x-content-type-options": "nosniff"}
_STATUS = {
    "unpriced-path": 403,
    "unknown-route": 404,
    "wrong-method": 405,
    "rate-limited": 429,
    "service-busy": 503,
}


class PublicApp:
    """An ASGI application that stores nothing. `key` signs macaroons."""

    def __init__(self, config: PublicConfig, key: bytes, checkout: Checkout) -> None:
        self._pages = Pages(config.domain)
        self._paywall = Paywall(config, key, checkout, self._pages)
        self._addresses: dict[str, Address] = {}
        for own in config.addresses:
            address = Address(config, own, key, checkout, self._pages)
            self._addresses |= {WELL_KNOWN + own.name: address, PAGES + own.name: address}

    def close(self) -> None:
        """End the thread that draws QR codes."""
        self._pages.close()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one request."""
        request = Request(scope)
        try:
            response = await self._answer(request)
        except ClusterError as error:
            response = self._refusal(request, error)
        response.headers.update(_HEADERS)
        if scope["path"].startswith(WELL_KNOWN):
            response.headers.update({"access-control-allow-origin": "*", "access-control-allow-headers": "*"})
        await response(scope, receive, send)

    async def _answer(self, request: Request) -> Response:
        address = self._addresses.get(request.scope["path"].lower())
        if address is None and request.scope["path"] != "/l402":
            raise UsageError("no such address or path; check its spelling", code="unknown-route")
        if address and request.method == "OPTIONS":
            return Response(status_code=204)
        if request.method != "GET":
            raise UsageError("this path takes only GET", code="wrong-method")
        return await (address or self._paywall).answer(request)

    def _refusal(self, request: Request, error: ClusterError) -> Response:
        """Return a page for a browser, and otherwise the error of LUD-06 with our code."""
        status = _STATUS.get(error.code, 400)
        is_passing = status in (429, 503)
        if is_browser(request):
            response = self._pages.refusal(str(error), status, is_passing=is_passing)
        else:
            response = JSONResponse({"status": "ERROR", "reason": str(error), "code": error.code}, status)
        if is_passing:
            response.headers["retry-after"] = "1"
        return response
