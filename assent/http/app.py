"""The Starlette application: it routes, authenticates, limits and decodes a request, and calls its handler."""

from __future__ import annotations

import asyncio
import json
import re
import time
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Mapping, Sequence
from contextlib import aclosing
from email.utils import formatdate
from functools import lru_cache
from urllib.parse import parse_qsl

import msgspec
from msgspec import Struct
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import Route as StarletteRoute
from starlette.routing import Router
from starlette.types import ASGIApp, Receive, Scope, Send

from assent.events import Progress
from assent.http.bodies import MAX_BODY_BYTES
from assent.http.connections import Connection
from assent.http.failures import RequestFailed, failure_of
from assent.http.handlers import Call, Handlers, Reply
from assent.http.limits import RateLimit
from assent.http.routes import JSON, ROUTES, Route
from assent.http.store_waits import confirmed, hold_error, hold_reply
from cluster.errors import AuthenticationError, Refused, UsageError
from cluster.protocol.records.client.tokens import Scope as TokenScope
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["create_app"]

_BODY_S = 30.0
_STREAM_S = 600.0
"""How long a streamed reply may take in all. An export keeps a read transaction open meanwhile."""

_ANONYMOUS_PER_SECOND = 20

_MAX_PROBLEM_CHARS = 200
_MAX_PARAMETERS = 16
_INTEGER_PARAMETERS = frozenset({"limit", "wait"})


def create_app(progress: Progress, handlers: Handlers, requests_per_second: int) -> ASGIApp:
    """Return the application for all of `ROUTES`. Each token may make `requests_per_second`."""
    gate = _Gate(handlers, RateLimit(requests_per_second))

    def endpoint(path: str) -> _Endpoint:
        return _Endpoint(progress, handlers, gate, {r.method: r for r in ROUTES if r.path == path})

    paths = dict.fromkeys(route.path for route in ROUTES)
    routes = [StarletteRoute(path, endpoint(path)) for path in paths]
    return Router(routes, redirect_slashes=False, default=endpoint(""))


class _Gate:
    """Checks tokens and counts requests. Those without a valid token count by address, and never against a token."""

    def __init__(self, handlers: Handlers, by_token: RateLimit) -> None:
        self._handlers, self._by_token, self._anonymous = handlers, by_token, RateLimit(_ANONYMOUS_PER_SECOND)

    def count_anonymous(self, request: Request, purpose: str) -> None:
        """Count a request without a valid token. Each purpose has its own count, so that health checks go on."""
        self._anonymous.count((request.client and request.client.host, purpose))

    async def authenticate(self, request: Request) -> TokenRecord:
        try:
            token = await self._handlers.authenticate(_bearer(request))
        except AuthenticationError as error:
            self.count_anonymous(request, "refused")
            if error.code == "token-revoked":
                await confirmed(self._handlers.store.kept(fresh=True))
            raise
        self._by_token.count(token.id)
        return token


class _Endpoint:
    """Answers the requests for one path, whose routes are given by method. No exception gets past it."""

    def __init__(
        self, progress: Progress, handlers: Handlers, gate: _Gate, routes: Mapping[str, Route]
    ) -> None:
        self._progress, self._handlers, self._gate, self._routes = progress, handlers, gate, routes

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive, send)
        try:
            await self._answer(request, send)
        except ClientDisconnect:
            _connection(request).drop()
        except Exception as error:
            await self._fail(request, error)(scope, receive, send)

    async def _answer(self, request: Request, send: Send) -> None:
        route, connection, path = self._route(request), _connection(request), request.path_params
        handler = getattr(self._handlers, route.name)
        if not route.needs_token:
            self._gate.count_anonymous(request, route.name)
            await _read_input(request, route)
            await self._send(request, route, await handler(), send)
            return
        token = await self._gate.authenticate(request)
        with connection.all.working(connection, token.id):
            _check_scope(route, token)
            call = Call(
                token,
                await _read_input(request, route),
                wallet=path.get("name", ""),
                payment=path.get("id", ""),
                channel=path.get("channel", ""),
                invoice=path.get("hash", ""),
                has_left=lambda: connection.is_closed,
                check_token=lambda: self._handlers.authenticate(_bearer(request)),
            )
            if route.method == "POST":
                await call.check_token()  # the body may have taken long
            await self._send(request, route, await self._kept(route, handler(call)), send)

    async def _kept(self, route: Route, answering: Awaitable[Reply]) -> Reply:
        """Return a handler's reply, or raise its error, once the state store holds the records behind it."""
        try:
            reply = await answering
        except Exception as error:
            await hold_error(self._handlers.store, route.name, error)
            raise
        if not isinstance(reply.body, AsyncGenerator):
            await hold_reply(self._handlers.store, route.name, reply.body)
        return reply

    def _route(self, request: Request) -> Route:
        if (route := self._routes.get(request.method)) is not None:
            return route
        self._gate.count_anonymous(request, "refused")
        if self._routes:
            raise UsageError(f"this path takes only {' and '.join(self._routes)}", code="wrong-method")
        raise UsageError("no such path; /openapi.json lists the routes", code="unknown-route")

    async def _send(self, request: Request, route: Route, reply: Reply, send: Send) -> None:
        if isinstance(reply.body, AsyncGenerator):
            await self._stream(request, route, reply.body, send)
        else:
            await _response(reply.status, reply.body, route.media_type)(request.scope, request.receive, send)

    async def _stream(
        self, request: Request, route: Route, chunks: AsyncGenerator[bytes], send: Send
    ) -> None:
        """Send chunks as they are made. After an error the reply has no end, so that it is not taken as whole."""
        connection = _connection(request)
        async with aclosing(chunks):
            chunk = await anext(chunks, b"")
            await hold_reply(self._handlers.store, route.name, chunks)  # all chunks share one transaction
            headers = [(name.encode(), value.encode()) for name, value in _headers(route.media_type).items()]
            await send({"type": "http.response.start", "status": 200, "headers": headers})
            try:
                async with asyncio.timeout(_STREAM_S):
                    while chunk and not connection.is_closed:
                        await send({"type": "http.response.body", "body": chunk, "more_body": True})
                        chunk = await anext(chunks, b"")
                    await send({"type": "http.response.body"})
            except Exception as error:
                if not isinstance(error, TimeoutError):
                    self._progress(RequestFailed.of(error))
                connection.drop()

    def _fail(self, request: Request, error: Exception) -> Response:
        failure = failure_of(error, has_payment_path="id" in request.path_params)
        if failure.event is not None:
            self._progress(failure.event)
        headers = failure.headers
        if failure.status == 405:
            headers["allow"] = ", ".join(self._routes)
        # Otherwise an unread body is discarded, because closing would make the peer lose the reply.
        if failure.status == 408 or "expect" in request.headers:
            headers["connection"] = "close"
        return _response(failure.status, failure.body, JSON, headers)


def _connection(request: Request) -> Connection:
    connection: Connection = request.scope["state"]["connection"]
    return connection


def _bearer(request: Request) -> str:
    given = request.headers.getlist("authorization")
    scheme, _, text = given[0].partition(" ") if len(given) == 1 else ("", "", "")
    if scheme.lower() != "bearer":
        raise AuthenticationError("send one header `Authorization: Bearer TOKEN`", code="missing-token")
    return text.strip()


def _check_scope(route: Route, token: TokenRecord) -> None:
    if route.scope is not None and route.scope not in token.scopes:
        raise Refused(f"this route needs a token with the scope `{route.scope}`", code="missing-scope")
    if route.scope is TokenScope.METRICS and token.wallet_id:
        raise Refused("the metrics cover all wallets, but this token is for one", code="missing-scope")


async def _read_input(request: Request, route: Route) -> object:
    """Return the decoded body of a POST, or the decoded query of a GET."""
    if int(request.headers.get("content-length", "0")) > MAX_BODY_BYTES:
        raise _too_large()
    query = decode_query(request.scope["query_string"], route.query)
    return query if route.method == "GET" else decode_body(await _read_body(request), route.body)


async def _read_body(request: Request) -> bytes:
    body = bytearray()
    try:
        async with asyncio.timeout(_BODY_S):
            async for chunk in request.stream():
                body += chunk
                if len(body) > MAX_BODY_BYTES:
                    raise _too_large()
    except TimeoutError:
        raise UsageError(f"the body did not arrive within {_BODY_S:g} s", code="request-too-slow") from None
    return bytes(body)


def _too_large() -> UsageError:
    return UsageError(f"the body exceeds {MAX_BODY_BYTES:,} bytes; send fewer outputs", code="body-too-large")


def _response(
    status: int, body: object, media_type: str, headers: Mapping[str, str] | None = None
) -> Response:
    content = body if isinstance(body, bytes) else msgspec.json.encode(body)
    return Response(content, status, {**_headers(media_type), **(headers or {})})


def _headers(media_type: str) -> dict[str, str]:
    return {
        "content-type": media_type,
        "date": _date(int(time.time())),
        "cache-control": "no-store",
        "x-content-type-options": "nosniff",
    }


@lru_cache(maxsize=1)
def _date(now_s: int) -> str:
    return formatdate(now_s, usegmt=True)


# Decodes a request's body and query strictly, so that a caller's mistake is refused instead of guessed at.


def decode_body[Decoded: Struct](body: bytes, kind: type[Decoded]) -> Decoded:
    """Decode a JSON body. An empty one means `{}`. Raise UsageError unless it fits `kind` exactly."""
    try:
        decoded = msgspec.json.decode(body or b"{}", type=kind)
        # msgspec keeps the last of two equal keys, and a proxy that checks amounts might read the first.
        json.loads(body or b"{}", object_pairs_hook=_check_distinct, parse_int=len)
    except (msgspec.DecodeError, ValueError) as error:
        raise UsageError(f"invalid body: {_problem(error)}", code="invalid-body") from None
    return decoded


def decode_query[Decoded: Struct](query: bytes, kind: type[Decoded]) -> Decoded:
    """Decode a query string. Raise UsageError unless it fits `kind` exactly."""
    try:
        pairs = parse_qsl(
            query.decode("ascii"),
            keep_blank_values=True,
            strict_parsing=True,
            errors="strict",
            max_num_fields=_MAX_PARAMETERS,
        )
        _check_distinct(pairs)
        return msgspec.convert({name: _typed(name, text) for name, text in pairs}, kind)
    except (msgspec.ValidationError, ValueError) as error:
        raise UsageError(f"invalid query: {_problem(error)}", code="invalid-query") from None


def _typed(name: str, text: str) -> str | int:
    return int(text) if name in _INTEGER_PARAMETERS and re.fullmatch("[0-9]{1,9}", text) else text


def _check_distinct(pairs: Sequence[tuple[str, object]]) -> None:
    if len(dict(pairs)) < len(pairs):
        [(name, _)] = Counter(name for name, _ in pairs).most_common(1)
        raise ValueError(f"`{name}` is given more than once")


def _problem(error: Exception) -> str:
    return "it is not UTF-8" if isinstance(error, UnicodeError) else str(error)[:_MAX_PROBLEM_CHARS]
