"""Carries the HTTP requests of Bitcoin Core's RPC through a SOCKS5 proxy, which its client library cannot do."""

from __future__ import annotations

from contextlib import closing
from http.client import HTTPConnection
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from chain.connector import Connector
from chain.tls import client_context

if TYPE_CHECKING:
    from urllib.request import Request

    from bitcoin_core_rpc import HttpTransport


def transport_for(url: str, connector: Connector) -> HttpTransport:
    """Return the function that sends HTTP requests to the RPC server at `url`, via the SOCKS5 proxy if needed."""
    from bitcoin_core_rpc import DEFAULT_MAX_BODY_SIZE, urlopen_transport

    parts = urlsplit(url)
    secure = parts.scheme == "https"
    host, port = parts.hostname or "", parts.port or (443 if secure else 80)
    if not connector.proxy_for(host):
        return urlopen_transport

    def transport(request: Request, timeout_s: float) -> tuple[int, bytes]:
        with closing(HTTPConnection(host, port)) as connection:
            connection.sock = connector.connect(host, port, connector.timeout_s(host, timeout_s))
            if secure:
                connection.sock = client_context().wrap_socket(connection.sock, server_hostname=host)
            connection.request("POST", request.selector or "/", request.data, dict(request.header_items()))
            reply = connection.getresponse()
            return reply.status, reply.read(DEFAULT_MAX_BODY_SIZE + 1)  # the library refuses a longer one

    return transport
