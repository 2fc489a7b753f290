"""Replaces the resolver and every TCP connect, so that nothing leaves the test even if a guard is removed."""

import socket
import ssl
from contextlib import contextmanager

from worlds import swaps
from worlds.certificates import certificate
from worlds.lnurl_server import lnurl_server

from assent._client.lightning.lnurl_fetching import fetch_invoice
from cluster.protocol.inputs.lnurl import read_lnurl
from taproot import Network

DOMAIN, PUBLIC = "shop.example", "93.184.216.34"


class StubInternet:
    """`names` has each name's addresses. `ports` leads from an address and port to one of the test's own ports."""

    def __init__(self, patch, server):
        self.server, self.looked_up, self.dialled = server, [], []
        self.names, self.ports = {DOMAIN: [PUBLIC]}, {(PUBLIC, 443): server.server_port}
        connect = socket.socket.connect

        def dial(line, target):
            self.dialled.append(target[0])
            if target[:2] not in self.ports:
                raise ConnectionRefusedError
            connect(line, ("127.0.0.1", self.ports[target[:2]]))

        patch.setattr(socket.socket, "connect", dial)
        patch.setattr(socket, "getaddrinfo", self._resolve)

    def _resolve(self, host, port, *_, **__):
        addresses = [host]
        if ":" not in host and not host.replace(".", "").isdecimal():
            self.looked_up.append(host)
            if host not in self.names:
                raise socket.gaierror
            addresses = self.names[host]() if callable(self.names[host]) else self.names[host]
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, port)) for address in addresses]

    def allow(self, *ports):
        """Let connections reach these servers of the test."""
        self.ports |= {("127.0.0.1", port): port for port in ports}

    def fetch(self, msat=21_000, text=f"shop@{DOMAIN}", network=Network.MAINNET, socks=""):
        return fetch_invoice(read_lnurl(text), msat, network, socks)[0]


def mainnet_invoice(msat):
    return swaps.invoice(1_800_000_000, msat // 1000, network="mainnet")


@contextmanager
def stub_internet(patch, folder):
    """Yield an internet with one payee on mainnet, whose certificate is trusted."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pem := certificate(folder, DOMAIN))
    patch.setenv("SSL_CERT_FILE", str(pem))
    with lnurl_server(mainnet_invoice, tls) as server:
        server.terms["callback"] = f"https://{DOMAIN}/callback"
        yield StubInternet(patch, server)
