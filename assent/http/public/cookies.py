"""Keeps a browser's pass, and the tickets of its unpaid invoices, in cookies.

A ticket is the macaroon of a pass. Once its invoice is paid, the paywall adds the preimage, which makes it the pass.
Whoever sees only the invoice, as on a screen or along its route, has no ticket.
"""

from __future__ import annotations

import math
import secrets
from collections.abc import Iterable, Mapping
from hashlib import sha256
from typing import NamedTuple

from starlette.responses import Response

from assent.http.public.passes import read_macaroon, url_safe

__all__ = ["PassCookies", "Ticket"]

_SLOTS = 12
"""Each open page needs its own ticket. Fixed names bound the cookies, which could otherwise outgrow a request."""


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
