"""What the node beside a client adds to a rescue: its addresses, and what an old copy of the log lacks."""

from __future__ import annotations

from contextlib import suppress

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import uses_store
from assent._client.members.roster_stores import RESCUE_WAIT_S, barred_parties, node_beside
from assent.node import Node
from cluster.admin.control.requests import ListWallets
from cluster.admin.control.status_replies import NodeWallet
from cluster.errors import ClusterError, ConfigError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, own_identity_beside

__all__ = ["newer_wallets", "rescuer_of", "wallets_beside"]


def wallets_beside(client: DataDir) -> dict[str, NodeWallet]:
    """Return by name the wallets of the node that runs on a client's device, if there is one and it answers."""
    with suppress(ClusterError):  # nothing may hold up a rescue
        if (node := node_beside(client)) is not None:
            return {wallet.name: wallet for wallet in Node(node)._call(ListWallets(), RESCUE_WAIT_S).wallets}
    return {}


def newer_wallets(client: DataDir) -> dict[str, NodeWallet]:
    """Return the wallets that a client with a store lacks and its node has.

    A standby reads the store only on command, and an old copy takes itself for the writer while the store is down.
    """
    if not uses_store(client):
        return {}
    known = _finished_wallets(client) or ()
    return {name: wallet for name, wallet in wallets_beside(client).items() if name not in known}


def rescuer_of(client: DataDir, wallet: str, *, needs_coordinator: bool) -> DataDir:
    """Return the party that builds a rescue: the client, or the node beside it if the client cannot.

    Raise ConfigError if only the node knows the wallet and the rescue `needs_coordinator`, which serves no node.
    """
    with suppress(ClusterError):
        if own_identity_beside(client.database) in barred_parties(client, RESCUE_WAIT_S):
            return node_beside(client) or client
    if not uses_store(client) or (node := node_beside(client)) is None:
        return client
    if (known := _finished_wallets(client)) is None:
        return client if needs_coordinator else node
    is_lacking = wallet not in known if wallet else not known
    is_unknown = is_lacking and (not needs_coordinator or wallet in wallets_beside(client))
    if is_unknown and needs_coordinator:
        raise ConfigError(
            "only this device's node knows that wallet; let it ask with --listen, or first run "
            "`assent client take-over` on a standby, or `assent wallet take` on the writer",
            code="unknown-wallet",
        )
    return node if is_unknown else client


def _finished_wallets(client: DataDir) -> set[str] | None:
    """Return None if the log cannot be read."""
    with suppress(ClusterError), opened(client, "client") as party:
        return {name for name, entry in wallets_of_client(party).wallets.items() if entry.wallet is not None}
    return None
