"""Ask the coordinators for the state of the cluster, as a client sees it."""

from __future__ import annotations

import os
from collections.abc import Mapping

from msgspec import Struct

from assent._client.session import ClientSession
from cluster.admin.control.channel_replies import ChannelHealth
from cluster.admin.facts import is_drill_due
from cluster.devices.client_views import NodeView
from cluster.errors import PeerError
from cluster.process.device_connection import ClientConnection, now
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.signer.peers.heartbeats import HIDDEN_AFTER_MS

__all__ = ["ClientWallet", "ClusterStatus", "CoordinatorLink", "NodeReport", "cluster_status", "node_report"]

NODES_TIMEOUT_S = 10.0
WALLETS_TIMEOUT_S = 2.0


class NodeReport(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One node's entry in a client's status report.

    The optional fields come from the node's heartbeat (periodic signed status message), and are None without
    one.
    """

    name: str
    reach: str
    clock_off_ms: int | None = None
    heartbeat_s: int | None
    hidden: bool
    records: int | None = None
    policies: dict[str, str] | None = None
    frozen: list[str] | None = None
    frozen_names: list[str] | None = None


class CoordinatorLink(Struct, frozen=True):
    """A coordinator, and the state of the client's connection to it."""

    name: str
    endpoint: str
    link: str


class ClientWallet(Struct, frozen=True):
    """A wallet that the client has imported, and the time of its last successful drill (test signature)."""

    name: str
    stage: str
    drill_passed_ms: int | None
    drill_due: bool


class ClusterStatus(Struct, frozen=True, omit_defaults=True):
    """A client's status report on the coordinators, nodes and wallets.

    `wallets_to_take` is the number of the cluster's wallets that this client has not imported yet.
    `other_releases` has a line for each machine of another release.
    """

    role: str
    name: str
    network: str
    coordinator: str
    coordinators: list[CoordinatorLink]
    nodes: list[NodeReport]
    wallets: list[ClientWallet]
    wallets_to_take: int
    clock_off_ms: int
    channels: tuple[ChannelHealth, ...] = ()
    other_releases: tuple[str, ...] = ()


def cluster_status(client: ClientSession, *, with_channels: bool = False) -> tuple[ClusterStatus, str]:
    """Return the cluster's status, and a warning if this machine's clock is wrong (else "").

    `with_channels` also asks the host of each channel wallet, which answers no viewer but a receiver.

    Raises:
        PeerError: no coordinator replies.
    """
    with client.line() as connection:
        view = connection.client.cluster
        if not connection.wait(lambda: bool(view.nodes), NODES_TIMEOUT_S):
            raise PeerError(connection.silence, code="coordinator-unreachable")
        search, step = connection.client.look_for_wallets(now(), os.urandom(32))
        connection.send(step)
        connection.wait(lambda: search.answered, WALLETS_TIMEOUT_S)
        roster, clocks = client.party.need_roster(), connection.client.clocks_apart(now())
        wall_ms, can_drill = now().wall_ms, not client.party.is_viewer
        wallet_names = {key: wallet.charter.name for key, wallet in client.book.by_id.items()}
        status = ClusterStatus(
            role="receiver" if client.party.receiver else client.party.config.role,
            name=client.party.config.name,
            network=roster.network,
            coordinator=connection.where,
            coordinators=[
                CoordinatorLink(link.name, link.endpoint, link.state) for link in connection.coordinators()
            ],
            nodes=[
                node_report(roster.name_of(identity), node, wall_ms - clocks.own_ms, wallet_names)
                for identity, node in view.nodes.items()
                if roster.node(identity) is not None and not client.party.receiver  # it gets no heartbeats
            ],
            wallets=[
                ClientWallet(
                    name,
                    wallet.stage,
                    wallet.drilled_ms,
                    can_drill and is_drill_due(wallet.drilled_ms, wall_ms),
                )
                for name, wallet in client.book.wallets.items()
            ],
            wallets_to_take=len(search.listed - client.book.by_id.keys()),
            clock_off_ms=clocks.own_ms,
            channels=_channels(client, connection) if with_channels else (),
            other_releases=tuple(connection.client.members.mismatches().values()),
        )
    return status, str(clocks) if clocks.own_ms else ""


def _channels(client: ClientSession, connection: ClientConnection) -> tuple[ChannelHealth, ...]:
    entries = [entry for entry in client.book.wallets.values() if is_channel_wallet(entry.charter)]
    if not entries or (client.party.is_viewer and not client.party.receiver):
        return ()
    from assent._client.channels.status.health import ask_health

    return tuple(ask_health(client, connection, it) for it in entries if it.wallet and it.wallet.may_receive)


def node_report(
    name: str, view: NodeView, wall_ms: int, wallet_names: Mapping[bytes, str] | None = None
) -> NodeReport:
    """Build a node's status entry from its latest heartbeat (periodic signed status message).

    The entry is marked `hidden` if the heartbeat is old or missing. Either the node is off, or the coordinator
    is not forwarding its heartbeats.
    """
    if view.beat is None:
        return NodeReport(name=name, reach=view.reach, heartbeat_s=None, hidden=True)
    frozen = [wallet.wallet_id for wallet in view.beat.wallets if wallet.frozen]
    age_ms = wall_ms - view.beat.clock_ms
    return NodeReport(
        name=name,
        reach=view.reach,
        clock_off_ms=view.clock_off_ms(wall_ms),
        heartbeat_s=max(0, age_ms // 1000),
        hidden=age_ms > HIDDEN_AFTER_MS + CLOCK_SKEW_MS,
        records=view.beat.chain_height,
        policies={wallet.wallet_id.hex(): wallet.policy_digest.hex() for wallet in view.beat.wallets},
        frozen=[key.hex() for key in frozen],
        frozen_names=[(wallet_names or {}).get(key, f"wallet {key.hex()[:8]}") for key in frozen],
    )
