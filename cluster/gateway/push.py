"""Web Push: a phone whose page is closed shows that something waits, and nothing else is ever said.

The message is empty, so the push service learns that somebody rang, and when. A phone names where it is reached; that
is dialled only at services that browsers use or the owner named, as a phone that was broken into could name any place.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from threading import Lock
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import StateError, UsageError, one_line
from cluster.state_store.config import Address
from cluster.state_store.http_connection import HttpConnection
from cluster.state_store.protocol import StoreUnavailable
from cluster.storage.files import read_private, write_private

__all__ = ["Push", "PushRecord"]

SERVICES = (
    "fcm.googleapis.com",
    "updates.push.services.mozilla.com",
    ".push.apple.com",
    ".notify.windows.com",
)
"""Those of Chrome, Firefox, Safari and Edge; one that begins with a dot stands for all names that end so."""

PUSH_VERSION = 1
MAX_ENDPOINT = 2_000
TIMEOUT_S = 10.0
KEPT_S = 12 * 3600
"""So long a push service keeps the message for a phone that is off, and the signature is good."""

GONE = (404, 410)
MAX_REASON = 200


class PushRecord(Struct, frozen=True):
    """What lies on the disk: the key that push services know us by, and where each phone (hex) is reached."""

    version: int
    key: str
    public: str
    phones: dict[str, str] = {}


class _Subscription(Struct, frozen=True):
    """What a browser gives its page; the keys in it are for text, and none is sent."""

    endpoint: str


class _Refusal(Struct, frozen=True):
    """The fields in which push services that answer in JSON give their reason."""

    reason: str = ""
    message: str = ""


class Push:
    """The subscriptions of phones, on the disk before they count; safe to use from two threads."""

    def __init__(self, file: Path, contact: str, services: Sequence[str] = ()) -> None:
        """Read what is there, or make a key; StateError when the file makes no sense.

        Args:
            file: where it is kept, in the coordinator's directory.
            contact: an address (https://) that push services may ask for, if we are a nuisance.
            services: further push services, each by scheme, host and port.
        """
        self._file, self._contact, self._services = file, contact, tuple(services)
        self._lock = Lock()
        self._failures: dict[bytes, str] = {}
        self._kept = _read(file) if file.exists() else _made()
        if not file.exists():
            write_private(file, msgspec.json.encode(self._kept))

    @property
    def key(self) -> str:
        """The public key that a page subscribes with."""
        return self._kept.public

    def knows(self, phone: bytes) -> bool:
        """Whether a phone (identity key) can be rung."""
        return phone.hex() in self._kept.phones

    def failure(self, phone: bytes) -> str:
        """Return why the last notification to a phone was not accepted, as one printable line; "" if it was."""
        return self._failures.get(phone, "")

    def subscribe(self, phone: bytes, text: str) -> str:
        """Take a phone's subscription, or `null` for none any more; what is wrong with it, or ""."""
        try:
            found = msgspec.json.decode(text, type=_Subscription | None)
        except (msgspec.MsgspecError, UnicodeError):
            return "this is no subscription"
        if found is not None and not self._may_connect(found.endpoint):
            return "this push service is not known here: `push_services` in config.yaml may name it"
        self._keep(phone.hex(), None if found is None else found.endpoint)
        return ""

    def answer(self, phone: bytes, question: bytes) -> bytes:
        """A phone's call: with a subscription, or with nothing. The key to subscribe with; UsageError."""
        if question and (fault := self.subscribe(phone, question.decode(errors="replace"))):
            raise UsageError(fault)
        return self.key.encode()

    def ring(self, phone: bytes) -> bool:
        """Notify a phone, and return True if its push service accepted that; `failure` says why not."""
        endpoint = self._kept.phones.get(phone.hex())
        if endpoint is None:
            return False
        self._failures[phone] = self._post(phone, endpoint)
        return not self._failures[phone]

    def _post(self, phone: bytes, endpoint: str) -> str:
        """Return "" on success, or what went wrong. An expired subscription is deleted."""
        if not self._may_connect(endpoint):
            return "its push service is not in `push_services` of config.yaml"
        parts = urlsplit(endpoint)
        secure = parts.scheme == "https"
        line = HttpConnection(
            Address(secure, parts.hostname or "", parts.port or (443 if secure else 80), ""),
            timeout_s=TIMEOUT_S,
        )
        path = f"{parts.path or '/'}{f'?{parts.query}' if parts.query else ''}"
        try:
            status, body = line.post(path, b"", self._headers(parts.scheme, parts.netloc), 64 * 1024)
        except StoreUnavailable as error:
            return one_line(str(error))[: 2 * MAX_REASON]
        finally:
            line.close()
        if 200 <= status < 300:
            return ""
        refusal = f"{parts.hostname} answered HTTP {status}: {_reason(body)}"
        if status in GONE:
            self._keep(phone.hex(), None)
            return f"{refusal}; the subscription has ended, turn notifications on again on the phone"
        return refusal

    def _headers(self, scheme: str, netloc: str) -> dict[str, str]:
        from py_vapid import Vapid02

        claims = {
            "aud": f"{scheme}://{netloc}",
            "exp": int(time.time()) + KEPT_S,
            "sub": self._contact,
        }
        signed: dict[str, str] = Vapid02.from_pem(self._kept.key.encode()).sign(claims)
        return {**signed, "TTL": str(KEPT_S), "Urgency": "high"}

    def _may_connect(self, endpoint: str) -> bool:
        if len(endpoint) > MAX_ENDPOINT or not endpoint.isascii() or not endpoint.isprintable():
            return False
        try:
            parts = urlsplit(endpoint)
            port = parts.port
        except ValueError:
            return False
        if " " in endpoint or parts.username or parts.password or parts.fragment or not parts.hostname:
            return False
        if f"{parts.scheme}://{parts.netloc}" in self._services:
            return True
        host = parts.hostname
        known = any(host == one or (one[0] == "." and host.endswith(one)) for one in SERVICES)
        return known and parts.scheme == "https" and port in {None, 443}

    def _keep(self, phone: str, endpoint: str | None) -> None:
        with self._lock:
            phones = {name: where for name, where in self._kept.phones.items() if name != phone}
            phones |= {} if endpoint is None else {phone: endpoint}
            if phones != self._kept.phones:
                kept = replace(self._kept, phones=phones)
                write_private(self._file, msgspec.json.encode(kept))
                self._kept = kept


def _reason(body: bytes) -> str:
    """Return the reason in a refusal's body, escaped and bounded: the push service wrote it."""
    text = body.decode(errors="replace")
    with suppress(msgspec.MsgspecError, RecursionError):
        refusal = msgspec.json.decode(text, type=_Refusal)
        text = refusal.reason or refusal.message or text
    text = one_line(" ".join(text.split()))[:MAX_REASON]
    return f"“{text}”" if text else "no reason given"


def _read(file: Path) -> PushRecord:
    try:
        kept = msgspec.json.decode(read_private(file), type=PushRecord)
    except (msgspec.MsgspecError, UnicodeError):
        raise StateError(f"{file}: makes no sense; remove it, and phones subscribe anew") from None
    if kept.version != PUSH_VERSION:
        raise StateError(f"{file}: has version {kept.version}, and this program reads version {PUSH_VERSION}")
    return kept


def _made() -> PushRecord:
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
    from py_vapid import Vapid02
    from py_vapid.utils import b64urlencode

    vapid = Vapid02()
    vapid.generate_keys()
    public = vapid.public_key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    return PushRecord(PUSH_VERSION, vapid.private_pem().decode(), b64urlencode(public))
