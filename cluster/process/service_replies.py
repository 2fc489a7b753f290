"""What a coordinator and a wallet service must agree on: whether they share a device, and how a call has ended."""

from __future__ import annotations

from collections.abc import Callable

from cluster.errors import AuthenticationError, ClusterError, Waiting
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES, WalletRelayReply

__all__ = ["client_beside", "reply_of"]


def client_beside(coordinator: DataDir) -> DataDir:
    """Return where the data directory of the client on a coordinator's device is, if there is one."""
    device = DataDir(coordinator.root.parent, coordinator.network)
    client = device.beside("client")
    if not exists(client.path) and device.beside("coordinator").path == coordinator.path:
        return device  # a device that replaced a coordinator and a client has no node
    return client


def reply_of(call: Callable[[], bytes]) -> WalletRelayReply:
    """Return the reply that carries the answer of `call()`, or names its failure."""
    try:
        answer = call()
    except AuthenticationError:
        return WalletRelayReply("unreadable")
    except ClusterError as error:
        host = str(error.facts.get("service_host", ""))
        return WalletRelayReply("timeout" if isinstance(error, Waiting) else "no-service", host=host)
    if len(answer) > MAX_RELAYED_BYTES:
        return WalletRelayReply("unreadable")
    return WalletRelayReply("answered", answer)
