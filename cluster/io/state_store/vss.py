"""A client for one keyspace on a VSS server (lightningdevkit/vss-server), using protobuf over HTTP.

Replies are interpreted by their VSS error code, never by HTTP status alone, because a proxy's 404 does not
prove that an object is missing. The server is untrusted: objects are encrypted, and callers verify what it
returns.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import replace

from cluster.io.state_store import vss_messages as messages
from cluster.io.state_store.http_connection import HttpConnection
from cluster.io.state_store.protocol import (
    MAX_PAGE,
    MAX_VALUE_BYTES,
    KeyValue,
    KeyVersion,
    NoSuchKey,
    Page,
    StoreLoginRefused,
    StoreUnavailable,
    VersionConflict,
    check_put,
)
from curve import SecretScalar, ecdsa_sign

__all__ = ["Login", "VssStore", "bearer_login", "signature_login"]

Login = Callable[[], str]
"""Returns the `Authorization` header for one request."""

SIGNING_CONSTANT = b"VSS Signature Authorizer Signing Salt Constant.................."
"""The domain separation prefix of a login signature."""


TOO_LARGE = 413

MAX_OBJECT_REPLY = MAX_VALUE_BYTES + 8 * 1024
MAX_PAGE_REPLY = 256 * 1024
MAX_OTHER_REPLY = 64 * 1024


def bearer_login(token: Callable[[], str]) -> Login:
    """Return a login that sends a bearer token (a JWT). `token` is called for each request, because tokens expire."""
    return lambda: f"Bearer {token()}"


def signature_login(secret: SecretScalar, unix_s: Callable[[], int]) -> Login:
    """Return a function that builds the server's default login header: our public key, a signature and the time."""
    key = secret.point().to_bytes()

    def header() -> str:
        time = str(unix_s())
        digest = hashlib.sha256(SIGNING_CONSTANT + key + time.encode()).digest()
        return key.hex() + ecdsa_sign(secret, digest).hex() + time

    return header


class VssStore:
    """A client for the objects of one store id on a Versioned Storage Service (VSS) server."""

    def __init__(self, line: HttpConnection, store_id: str, login: Login) -> None:
        """Set up the client. The first request opens the connection."""
        self._connection = line
        self._store_id = store_id
        self._login = login

    @property
    def where(self) -> str:
        """The server's URL, for display."""
        return self._connection.address.url

    def get_object(self, key: str) -> KeyValue:
        """Return the object under `key`. Raise NoSuchKey if there is none."""
        reply = self._call("getObject", messages.get_request(self._store_id, key), MAX_OBJECT_REPLY)
        return self._read(lambda: messages.read_object(reply, key))

    def put_objects(
        self,
        transaction_items: Sequence[KeyValue],
        delete_items: Sequence[KeyVersion] = (),
        global_version: int | None = None,
    ) -> None:
        """Write and delete objects atomically. Raise VersionConflict if any version differs."""
        check_put(transaction_items, delete_items)
        request = messages.put_request(self._store_id, transaction_items, delete_items, global_version)
        self._call("putObjects", request, MAX_OTHER_REPLY)

    def delete_object(self, item: KeyVersion) -> None:
        """Delete an object if it exists with the given version."""
        self._call("deleteObject", messages.delete_request(self._store_id, item), MAX_OTHER_REPLY)

    def list_key_versions(
        self, key_prefix: str = "", page_size: int = MAX_PAGE, page_token: str = ""
    ) -> Page:
        """Return one page of keys, newest first."""
        request = messages.list_request(self._store_id, key_prefix, page_size, page_token)
        reply = self._call("listKeyVersions", request, MAX_PAGE_REPLY)
        page = self._read(lambda: messages.read_page(reply))
        # Filter again, because the server's database treats "%" and "_" in a prefix as wildcards.
        matching = tuple(item for item in page.key_versions if item.key.startswith(key_prefix))
        return replace(page, key_versions=matching)

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def _call(self, name: str, request: bytes, max_reply: int) -> bytes:
        headers = {"Content-Type": "application/octet-stream", "Authorization": self._login()}
        status, reply = self._connection.post(f"/{name}", request, headers, max_reply)
        if status == 200:
            return reply
        raise self._error(status, reply)

    def _error(self, status: int, reply: bytes) -> Exception:
        try:
            code, message = messages.read_error(reply[:MAX_OTHER_REPLY])
        except messages.BadReply:
            code, message = 0, ""
        detail = f" ({message[:120]})" if message else ""
        if status == TOO_LARGE:
            return StoreUnavailable(
                f"{self.where}: the request is too large for the server (413); configure it and any reverse proxy to "
                "accept 16 MiB (nginx: client_max_body_size 16m)"
            )
        match code:
            case messages.NO_SUCH_KEY:
                return NoSuchKey(f"{self.where}: no such object{detail}")
            case messages.CONFLICT:
                return VersionConflict(f"{self.where}: an object does not have the expected version{detail}")
            case messages.AUTH:
                return StoreLoginRefused(f"{self.where}: the server rejected our login{detail}")
            case messages.INVALID_REQUEST:
                return StoreUnavailable(f"{self.where}: the server rejected the request as invalid{detail}")
            case messages.INTERNAL_SERVER:
                return StoreUnavailable(f"{self.where}: internal server error{detail}")
            case _:
                return StoreUnavailable(
                    f"{self.where}: got HTTP status {status} without a VSS error; is the URL right?"
                )

    def _read[T](self, read: Callable[[], T]) -> T:
        try:
            return read()
        except messages.BadReply as error:
            raise StoreUnavailable(f"{self.where}: malformed reply ({error})") from None
