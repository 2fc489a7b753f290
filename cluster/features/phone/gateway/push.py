"""Web Push: notify a phone whose app is closed that something needs its attention.

Notifications are empty, so the push service learns only that one was sent, and when. A compromised phone could
register any URL, so the gateway connects only to the browsers' push services and to those in config.yaml.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from threading import Lock
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import StateError, UsageError, one_line
from cluster.io.presence import exists
from cluster.io.state_store.config import Address
from cluster.io.state_store.http_connection import HttpConnection
from cluster.io.state_store.protocol import StoreUnavailable
from cluster.io.storage.files import read_private, write_private

__all__ = ["Push", "PushRecord"]

SERVICES = (
    "fcm.googleapis.com",
    "updates.push.services.mozilla.com",
    ".push.apple.com",
    ".notify.windows.com",
)
"""The push services of Chrome, Firefox, Safari and Edge. An entry with a leading dot matches every subdomain."""

PUSH_VERSION = 1
MAX_ENDPOINT = 2_000
TIMEOUT_S = 10.0
TTL_S = 12 * 3600
"""Seconds for which a push service keeps a notification for an offline phone. Also the VAPID token's lifetime."""

GONE = (404, 410)
MAX_REASON = 200


class PushRecord(Struct, frozen=True):
    """The contents of the Web Push state file: the gateway's signing (VAPID) key and each phone's push URL."""

    version: int
    key: str
    public: str
    phones: dict[str, str] = {}


class _Subscription(Struct, frozen=True):
    """A browser's push subscription. Its encryption keys are ignored, because notifications have no payload."""

    endpoint: str


class _Refusal(Struct, frozen=True):
    """The JSON body of a push service's error response. Services use either field for the explanation."""

    reason: str = ""
    message: str = ""


class Push:
    """The phones' push subscriptions. Changes are written to disk before they take effect. Thread-safe."""

    def __init__(self, file: Path, contact: str, services: Sequence[str] = ()) -> None:
        """Load the push subscriptions, or create their file. Raise StateError if it is malformed.

        `contact` is an https:// URL at which push services can reach the operator. `services` lists push
        services to allow besides the browsers' own, each as scheme, host and port.
        """
        self._file, self._contact, self._services = file, contact, tuple(services)
        self._lock = Lock()
        self._failures: dict[bytes, str] = {}
        self._record = _read(file) if exists(file) else _new_record()
        if not exists(file):
            write_private(file, msgspec.json.encode(self._record))

    @property
    def key(self) -> str:
        """The VAPID public key that the phone app subscribes with."""
        return self._record.public

    def knows(self, phone: bytes) -> bool:
        """Return True if the phone with this identity key has a subscription."""
        return phone.hex() in self._record.phones

    def failure(self, phone: bytes) -> str:
        """Return the error of the last push notification to a phone, or "" if there was no error."""
        return self._failures.get(phone, "")

    def subscribe(self, phone: bytes, text: str) -> str:
        """Store a phone's subscription (JSON), or delete it if `text` is `null`. Return an error message, or ""."""
        try:
            subscription = msgspec.json.decode(text, type=_Subscription | None)
        except (msgspec.MsgspecError, UnicodeError):
            return "invalid push subscription"
        if subscription is not None and not self._may_connect(subscription.endpoint):
            return "this push service is not allowed; add it to `push_services` in config.yaml"
        self._store(phone.hex(), None if subscription is None else subscription.endpoint)
        return ""

    def keep_only(self, members: Iterable[bytes]) -> None:
        """Delete the subscriptions of all phones but these."""
        for phone in self._record.phones.keys() - {member.hex() for member in members}:
            self._store(phone, None)

    def answer(self, phone: bytes, question: bytes) -> bytes:
        """Return the public (VAPID) key that a phone needs in order to subscribe to push notifications.

        A non-empty `question` is the phone's subscription, which is stored. Raise UsageError if it is rejected.
        """
        if question and (fault := self.subscribe(phone, question.decode(errors="replace"))):
            raise UsageError(fault)
        return self.key.encode()

    def notify(self, phone: bytes) -> bool:
        """Send a phone a push notification. Return True if its push service accepted it; else `failure` says why."""
        endpoint = self._record.phones.get(phone.hex())
        if endpoint is None:
            return False
        self._failures[phone] = self._post(phone, endpoint)
        return not self._failures[phone]

    def _post(self, phone: bytes, endpoint: str) -> str:
        """POST an empty notification. Return "" on success, or the error text. An expired subscription is deleted."""
        if not self._may_connect(endpoint):
            return "the phone's push service is not listed in `push_services` of config.yaml"
        parts = urlsplit(endpoint)
        secure = parts.scheme == "https"
        connection = HttpConnection(
            Address(secure, parts.hostname or "", parts.port or (443 if secure else 80), ""),
            timeout_s=TIMEOUT_S,
        )
        path = f"{parts.path or '/'}{f'?{parts.query}' if parts.query else ''}"
        try:
            status, body = connection.post(path, b"", self._headers(parts.scheme, parts.netloc), 64 * 1024)
        except StoreUnavailable as error:
            return one_line(str(error))[: 2 * MAX_REASON]
        finally:
            connection.close()
        if 200 <= status < 300:
            return ""
        refusal = f"{parts.hostname} answered HTTP {status}: {_reason(body)}"
        if status in GONE:
            self._store(phone.hex(), None)
            return f"{refusal}; the subscription has ended, turn notifications on again on the phone"
        return refusal

    def _headers(self, scheme: str, netloc: str) -> dict[str, str]:
        from py_vapid import Vapid02

        claims = {
            "aud": f"{scheme}://{netloc}",
            "exp": int(time.time()) + TTL_S,
            "sub": self._contact,
        }
        signed: dict[str, str] = Vapid02.from_pem(self._record.key.encode()).sign(claims)
        return {**signed, "TTL": str(TTL_S), "Urgency": "high"}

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
        known = any(host == service or (service[0] == "." and host.endswith(service)) for service in SERVICES)
        return known and parts.scheme == "https" and port in {None, 443}

    def _store(self, phone: str, endpoint: str | None) -> None:
        with self._lock:
            phones = {name: url for name, url in self._record.phones.items() if name != phone}
            phones |= {} if endpoint is None else {phone: endpoint}
            if phones != self._record.phones:
                record = replace(self._record, phones=phones)
                write_private(self._file, msgspec.json.encode(record))
                self._record = record


def _reason(body: bytes) -> str:
    """Return the reason in a push service's error response, escaped and truncated because it is untrusted."""
    text = body.decode(errors="replace")
    with suppress(msgspec.MsgspecError, RecursionError):
        refusal = msgspec.json.decode(text, type=_Refusal)
        text = refusal.reason or refusal.message or text
    text = one_line(" ".join(text.split()))[:MAX_REASON]
    return f"“{text}”" if text else "no reason given"


def _read(file: Path) -> PushRecord:
    try:
        record = msgspec.json.decode(read_private(file), type=PushRecord)
    except (msgspec.MsgspecError, UnicodeError):
        raise StateError(f"{file} is malformed; delete it, and phones will subscribe again") from None
    if record.version != PUSH_VERSION:
        raise StateError(
            f"{file} has version {record.version}, but this program reads only version {PUSH_VERSION}"
        )
    return record


def _new_record() -> PushRecord:
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
    from py_vapid import Vapid02
    from py_vapid.utils import b64urlencode

    vapid = Vapid02()
    vapid.generate_keys()
    public = vapid.public_key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    return PushRecord(PUSH_VERSION, vapid.private_pem().decode(), b64urlencode(public))
