"""Posts to one configured URL, over a connection that is kept open while it is in use."""

from __future__ import annotations

import socket
import time
from collections.abc import Mapping
from functools import partial

from assent._client.settings.service_config import Url
from chain.connector import Connector
from cluster.errors import PeerError
from cluster.io.state_store.config import Address
from cluster.io.state_store.http_connection import HttpConnection
from cluster.io.state_store.protocol import StoreUnavailable
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["NotConfirmed", "NotDelivered", "Poster"]

_TIMEOUT_S = 15.0
_MAX_REPLY_BYTES = 64 * 1024

_ABOUT_THE_EVENT = (400, 413, 422, 504)
"""The statuses that refuse only this event, or leave its fate open. Any other failure would be the same for all."""

_IDLE_S = 4.0
"""Common servers close a connection that has been idle for five seconds."""


class NotDelivered(PeerError):
    """A destination did not accept an event. The message has no part of its URL or its reply."""

    code = "not-delivered"


class NotConfirmed(NotDelivered):
    """A destination has had an event, and has refused it or not answered. It may have passed the event on."""


class Poster:
    """An HTTP client for one URL. It verifies TLS, follows no redirect, and uses only the proxy in config.yaml."""

    def __init__(self, datadir: DataDir, url: Url) -> None:
        self._datadir, self._url = datadir, url
        self._address = Address(url.is_tls, url.host, url.port, path="")
        self._connection: HttpConnection | None = None
        self._connector, self._used_at = Connector(), 0.0

    def post(self, body: bytes, headers: Mapping[str, str]) -> None:
        """Send a request. Raise NotDelivered unless a short 2xx reply arrives in time."""
        connection, all_headers = self._prepared(), {"User-Agent": "Assent", **headers}
        try:
            status, _ = connection.post(self._url.target, body, all_headers, _MAX_REPLY_BYTES)
        except StoreUnavailable as error:
            failure = NotConfirmed if connection.has_sent else NotDelivered
            raise failure(str(error).removeprefix(f"{self._address.url}: ")) from None
        self._used_at = time.monotonic()
        if 300 <= status < 400:
            raise NotDelivered(f"the reply is a redirect ({status}); use the final URL instead")
        if not 200 <= status < 300:
            failure = NotConfirmed if status in _ABOUT_THE_EVENT else NotDelivered
            raise failure(f"the reply has status {status}")

    def close(self) -> None:
        """Close the connection, if it is open."""
        if self._connection is not None:
            self._connection.close()

    def _prepared(self) -> HttpConnection:
        """Return the connection. After a pause, close it first, and look for a new proxy in config.yaml."""
        if self._connection is not None and time.monotonic() - self._used_at < _IDLE_S:
            return self._connection
        self.close()
        connector = Connector(read_config(self._datadir).socks)
        if self._connection is None or connector != self._connector:
            timeout_s, self._connector = connector.timeout_s(self._url.host, _TIMEOUT_S), connector
            self._connection = HttpConnection(
                self._address, timeout_s=timeout_s, connect=partial(_connect, connector)
            )
        return self._connection


def _connect(connector: Connector, host: str, port: int, timeout_s: float) -> socket.socket:
    connection = connector.connect(host, port, timeout_s)
    # Otherwise each body waits until the server acknowledges the headers, which it delays by 40 ms.
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection
