"""Finds the price of a path, and makes and checks L402 passes (bLIP 26). Nothing here does I/O."""

from __future__ import annotations

import hmac
import re
import unicodedata
from base64 import b64encode, urlsafe_b64decode
from collections.abc import Sequence
from hashlib import sha256
from urllib.parse import unquote

from assent._client.public_config import Price
from cluster.errors import Refused, UsageError

__all__ = ["admits", "macaroon", "price_of"]

# A server may cut, merge, resolve or decode these again, and then serve another path than the one that was judged.
_AMBIGUOUS = re.compile(r"[\x00-\x1f\x7f\ufffd\\;%?#]|//|[. ](?:/|$)")
_CREDENTIAL = re.compile(
    r"(?:L402|LSAT) +([\w+/-]{1,600})={0,2}:([0-9a-f]{64}|[0-9a-f]{96})", re.ASCII | re.IGNORECASE
)
_UNTIL = re.compile(rb"valid_until=(\d{1,12})\0")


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


def _covers(prefix: str, path: str) -> bool:
    return f"{path}/".startswith(f"{prefix.rstrip('/')}/")


def macaroon(key: bytes, payment_hash: bytes, path: str, until_s: int, *more: str) -> bytes:
    """Return a macaroon in binary format 2. Every field is under 128 bytes, so its length takes one byte."""
    identifier = bytes(2) + payment_hash + sha256(payment_hash).digest()  # version, hash and token id
    fields = [identifier, *(caveat.encode() for caveat in (f"path={path}", f"valid_until={until_s}", *more))]
    signature = b"macaroons-key-generator"
    for part in (key, *fields):
        signature = hmac.digest(signature, part, "sha256")
    return b"\2%b\0\6\x20%b" % (b"".join(b"\2%c%b\0" % (len(field), field) for field in fields), signature)


def admits(key: bytes, authorization: str, path: str, now_s: float) -> bool:
    """Return True if a header has our unexpired macaroon for the price at `path`, with its invoice's preimage."""
    if (given := _CREDENTIAL.fullmatch(authorization)) is None or len(given[1]) % 4 == 1:
        return False
    shown, preimage = urlsafe_b64decode(f"{given[1]}=="), bytes.fromhex(given[2])
    if len(preimage) == 48:  # l402-requests 0.9.0 decodes lnd's hex as base64, which loses nothing
        if not re.fullmatch("[0-9a-f]{64}", digits := b64encode(preimage).decode()):
            return False
        preimage = bytes.fromhex(digits)
    shown = re.sub(rb"^\x02\x01\x00", b"\2", shown)  # pymacaroons adds an empty location, which is not signed
    if (until := _UNTIL.search(shown)) is None or now_s >= int(until[1]):
        return False
    # The macaroon is rebuilt instead of parsed. Some clients add the preimage to it as a caveat.
    return any(
        hmac.compare_digest(shown, macaroon(key, sha256(preimage).digest(), path, int(until[1]), *more))
        for more in ((), (f"preimage={preimage.hex()}",))
    )
