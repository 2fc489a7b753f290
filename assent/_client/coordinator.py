"""Connect a client to the coordinators.

If the coordinator on the client's own device is stopped and no other is reachable, fail without waiting for a
timeout.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from urllib.parse import urlsplit

from cluster.devices.client_wallets import ClientWallets
from cluster.errors import PeerError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.device_connection import ClientConnection, check_member
from cluster.process.party import Party, own_identity_beside
from cluster.protocol.keys.seed import ConnectionKeys

__all__ = ["connect", "is_hosted_coordinator_stopped", "require_coordinator"]

_PROBE_S = 1.0


def connect(party: Party, keys: ConnectionKeys, book: ClientWallets) -> ClientConnection:
    """Return a client connection to the coordinators, without waiting for it to be established.

    Raise PeerError at once if this device's coordinator is stopped and no coordinator accepts TCP connections.
    """
    if not is_hosted_coordinator_stopped(party):
        return ClientConnection(party, keys, book)
    require_coordinator(party)
    return _FallbackConnection(party, keys, book)


def require_coordinator(party: Party) -> None:
    """Raise PeerError if this device's coordinator is stopped and no coordinator accepts TCP connections.

    Even the stopped coordinator's address is tried, because that coordinator may now run on another machine or
    in a container. Raise AuthenticationError if this client knows that it was removed.
    """
    check_member(party)
    if not is_hosted_coordinator_stopped(party):
        return
    if all(_refuses_connections(entry.endpoint, party.config.socks) for entry in party.coordinators):
        raise _not_running()


def is_hosted_coordinator_stopped(party: Party) -> bool:
    """Return True if this client's device hosts a coordinator of the roster, and that process is not running."""
    device = DataDir(party.datadir.root.parent, party.datadir.network)
    if device.beside("client").path != party.datadir.path or not exists(device.config_file):
        return False
    hosted = device.beside("coordinator")
    identity = own_identity_beside(hosted.database)
    is_listed = any(entry.identity == identity for entry in party.coordinators)
    return is_listed and not process_at(hosted.control_socket)


def _refuses_connections(endpoint: str, socks: str) -> bool:
    """Return True if a TCP connection to `endpoint` fails. A timeout does not count: the peer may just be slow."""
    url = urlsplit(endpoint)
    if socks or url.scheme != "tcp" or not url.hostname or url.hostname.endswith(".onion"):
        return False  # a direct probe would bypass the proxy
    try:
        socket.create_connection((url.hostname, url.port), _PROBE_S).close()
    except OSError as error:
        return not isinstance(error, TimeoutError)
    return False


def _not_running() -> PeerError:
    return PeerError(
        "the coordinator on this device is not running; start it with `assent run`, then try again",
        code="coordinator-not-running",
    )


class _FallbackConnection(ClientConnection):
    """A client connection for when this device's coordinator is stopped. On failure, it says to start that process."""

    def wait(self, until: Callable[[], bool], timeout_s: float, *, any_release: bool = False) -> bool:
        """Wait until `until()` is True. If no coordinator connects, raise PeerError naming the stopped one."""
        try:
            return super().wait(until, timeout_s, any_release=any_release)
        except PeerError:
            raise _not_running() from None
