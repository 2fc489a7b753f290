"""Finds the price of a path, and makes and checks L402 passes (bLIP 26). Nothing here does I/O."""

from __future__ import annotations

import hmac
import re
import unicodedata
from base64 import b64encode, urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Iterable, Sequence
from hashlib import sha256
from io import BytesIO
from typing import NamedTuple
from urllib.parse import unquote

from assent._client.settings.public_config import Price
from cluster.errors import Refused, UsageError

__all__ = ["PassTerms", "admits", "has_prices_below", "macaroon", "price_of", "read_macaroon", "url_safe"]

# A server may cut, merge, resolve or decode these again, and then serve another path than the one that was judged.
_AMBIGUOUS = re.compile(r"[\x00-\x1f\x7f\ufffd\\;%?#]|//|[. ](?:/|$)")
_MACAROON = re.compile(r"[\w+/-]{1,4096}", re.ASCII)
_CREDENTIAL = re.compile(
    rf"(?:L402|LSAT) +({_MACAROON.pattern})={{0,2}}:([0-9a-f]{{64}}|[0-9a-f]{{96}})", re.ASCII | re.IGNORECASE
)
_LOCATION, _IDENTIFIER = 1, 2
"""Types of fields in a macaroon's binary format 2."""


class PassTerms(NamedTuple):
    """The invoice that pays for a macaroon, and the end that we gave it."""

    payment_hash: bytes
    until_s: int


def price_of(prices: Sequence[Price], uri: str) -> Price:
    """Return the price with the longest path that covers a URI. Raise ClusterError if there is none, or any doubt."""
    path = unquote(raw := uri.partition("?")[0])
    folded = unicodedata.normalize("NFKC", path).casefold()  # as some file systems and routers compare names
    is_plain = re.fullmatch(r"/[!-~]{0,2000}", raw) and folded.count("/") == raw.count("/")
    if not is_plain or _AMBIGUOUS.search(folded):
        raise UsageError(
            "servers could read this path in several ways; use its plain form", code="ambiguous-path"
        )
    covering = (price for price in prices if _covers(price.path.lower(), folded))
    price = max(covering, key=lambda price: len(price.path), default=None)
    if price is None or not _covers(price.path, path):
        raise Refused(
            "this path has no price; check its spelling, or add it under `paywall`", code="unpriced-path"
        )
    return price


def has_prices_below(prices: Sequence[Price], price: Price) -> bool:
    """Return True if a part of a price's path has a price of its own, which its pass does not open."""
    return any(other != price and _covers(price.path, other.path) for other in prices)


def _covers(prefix: str, path: str) -> bool:
    return f"{path}/".startswith(f"{prefix.rstrip('/')}/")


def macaroon(key: bytes, payment_hash: bytes, path: str, until_s: int) -> bytes:
    """Return a macaroon in binary format 2. Every field is under 128 bytes, so its length takes one byte."""
    fields = [_identifier(payment_hash), f"path={path}".encode(), f"valid_until={until_s}".encode()]
    sections = b"".join(b"\2%c%b\0" % (len(field), field) for field in fields)
    return b"\2" + sections + _ending(key, fields)


def url_safe(token: bytes) -> str:
    """Return a macaroon as text that needs no quoting in a cookie or a URL."""
    return urlsafe_b64encode(token).decode().rstrip("=")


def admits(key: bytes, authorization: str, path: str, now_s: float, uri: str = "") -> bool:
    """Return True if a header has a macaroon that `read_macaroon` accepts, with its invoice's preimage."""
    if (given := _CREDENTIAL.fullmatch(authorization)) is None:
        return False
    preimage = bytes.fromhex(given[2])
    if len(preimage) == 48:  # l402-requests 0.9.0 decodes lnd's hex as base64, which loses nothing
        if not re.fullmatch("[0-9a-f]{64}", digits := b64encode(preimage).decode()):
            return False
        preimage = bytes.fromhex(digits)
    terms = read_macaroon(key, given[1], path, now_s, uri)
    return terms is not None and terms.payment_hash == sha256(preimage).digest()


def read_macaroon(key: bytes, text: str, path: str, now_s: float, uri: str = "") -> PassTerms | None:
    """Return the terms of our macaroon for the price at `path`, or None if it is not valid now.

    Its holder may have added caveats, and so limited it to an earlier end, or to a part of `path` that has `uri`.
    """
    if not _MACAROON.fullmatch(text) or len(text) % 4 == 1:
        return None
    fields = _verified_fields(key, urlsafe_b64decode(f"{text}=="))
    if fields[1:2] != [f"path={path}".encode()]:
        return None
    asked = unquote(uri.partition("?")[0]) or path
    if not all(_is_met(caveat, asked, now_s) for caveat in fields[2:]):
        return None
    return PassTerms(fields[0][2:34], int(fields[2].removeprefix(b"valid_until=")))


def _identifier(payment_hash: bytes) -> bytes:
    return bytes(2) + payment_hash + sha256(payment_hash).digest()  # version, hash and token id


def _ending(key: bytes, fields: Iterable[bytes]) -> bytes:
    """Return the end of a macaroon's caveats, and the signature of its identifier and caveats."""
    signature = b"macaroons-key-generator"
    for part in (key, *fields):
        signature = hmac.digest(signature, part, "sha256")
    return b"\0\6\x20" + signature


def _verified_fields(key: bytes, token: bytes) -> list[bytes]:
    """Return the identifier and the caveats of our macaroon, or [] if it is invalid or has a third party's caveat."""
    sections, ending = token[1:-35], token[-35:]
    if not token.startswith(b"\2"):
        return []
    stream, fields = BytesIO(sections), list[bytes]()
    while stream.tell() < len(sections):
        kind, content = _read_field(stream)
        if kind == _LOCATION:  # it is not signed, and pymacaroons adds an empty one
            kind, content = _read_field(stream)
        if kind != _IDENTIFIER or stream.read(1) != b"\0":
            return []
        fields.append(content)
    return fields if hmac.compare_digest(ending, _ending(key, fields)) else []


def _read_field(stream: BytesIO) -> tuple[int, bytes]:
    """Return a field's type and content. A header is too short for a length of more than two bytes."""
    kind, length = stream.read(2).ljust(2, b"\0")
    if length >= 128:
        length += 128 * (int.from_bytes(stream.read(1)) - 1)
    return kind, stream.read(length)


def _is_met(caveat: bytes, path: str, now_s: float) -> bool:
    """Return False if a caveat rules out this request. L402 skips unknown ones, which are for other services."""
    name, _, value = (part.strip() for part in caveat.decode(errors="replace").partition("="))
    if name == "valid_until":
        return re.fullmatch("[0-9]{1,20}", value) is not None and now_s < int(value)
    return name != "path" or (value.startswith("/") and _covers(value, path))
