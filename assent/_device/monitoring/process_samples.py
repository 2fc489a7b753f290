"""Turn the status of a process into samples. What a process did not report is left out, and is never given as 0."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping

from assent._device.monitoring.catalogue import Sample
from assent._device.monitoring.checks import faults_of, is_store_working
from assent._device.monitoring.client_store import ClientStore
from assent._device.monitoring.missing_nodes import missing_nodes
from assent._device.monitoring.readings import OracleStatus, Reading
from assent._device.monitoring.service_status import ServiceStatus
from cluster.admin.control.channel_replies import ChannelHealth
from cluster.admin.control.status_replies import CoordinatorStatus, NodeStatus
from cluster.io.transport.connector import LinkState
from cluster.protocol.messages.states import Stage

__all__ = ["process_samples"]


def process_samples(reading: Reading, version: str) -> Iterator[Sample]:
    """Yield the samples that describe one process. `version` is that of this installation."""
    faults = faults_of(reading)
    yield Sample("info", 1, (version, reading.datadir.network))
    yield Sample("up", not reading.failure)
    yield Sample("required", reading.is_required)
    yield Sample("healthy", not faults)
    yield from (Sample("unhealthy_reason", 1, (code,)) for code in faults)
    yield from (Sample("wallet_threshold", wallet.t, (wallet.name,)) for wallet in reading.wallets)
    if reading.store is not None:
        yield from _client_store(reading.store)
    match reading.status:
        case NodeStatus() as node:
            heard = {peer.name: peer.heard_s is not None and not peer.hidden for peer in node.heads.peers}
            yield from _member(node, heard)
            missing = missing_nodes(reading.datadir, node)
            yield from (Sample("peer_missing", name in missing, (name,)) for name in heard)
            yield from _signer(node)
            yield from _connections(node)
            yield from _oracles(node)
            for member in node.channels or ():
                yield from () if member.health is None else channel_samples(member.health)
        case CoordinatorStatus() as coordinator:
            yield from _member(coordinator, {node.name: node.reach == "online" for node in coordinator.nodes})
            for hosted in coordinator.channels or ():
                yield from channel_samples(hosted)
        case ServiceStatus() as service:
            yield from _service(service)
            for health in service.channels:
                yield from channel_samples(health)
        case OracleStatus() as oracle:
            yield Sample("own_oracle_signing", not oracle.silent)
            yield Sample("own_oracle_attesting", not oracle.silent)


def _client_store(store: ClientStore) -> Iterator[Sample]:
    yield Sample("client_writer", store.role == "writer")
    yield Sample("state_store_unsettled", bool(store.unsettled))
    if store.is_failing or store.is_confirmed:
        yield Sample("state_store_up", not store.is_failing)
    if store.lag_records is not None:
        yield Sample("state_store_lag_records", store.lag_records)


def _member(status: NodeStatus | CoordinatorStatus, peers: Mapping[str, bool]) -> Iterator[Sample]:
    yield Sample("peers_connected", sum(peers.values()))
    yield from (Sample("peer_up", is_up, (name,)) for name, is_up in peers.items())
    yield Sample("requests_open", status.requests.get("open", 0))
    yield from (Sample("requests", count, (state,)) for state, count in status.requests.items())
    yield Sample("records", status.records)
    yield Sample("invalid_messages_total", sum(complaint.count for complaint in status.complaints))


def _signer(node: NodeStatus) -> Iterator[Sample]:
    yield from (Sample("verdicts_total", count, (decision,)) for decision, count in node.verdicts.items())
    yield Sample("approvals_pending", node.pending)
    yield Sample("policies", len(node.policies))
    for wallet in node.wallets:
        yield Sample("frozen", bool(wallet.frozen), (wallet.name,))
        yield Sample("drill_due", wallet.stage == Stage.COMPLETE and wallet.drill_due, (wallet.name,))
    yield Sample("clock_in_doubt", node.clock_in_doubt)
    yield Sample("quarantined", node.heads.quarantine is not None)
    yield Sample("rollback_unproven", node.heads.quarantine is None and not node.heads.settled)
    yield from (Sample("alarm", 1, (alarm.code, alarm.about)) for alarm in node.heads.alarms)


def _connections(node: NodeStatus) -> Iterator[Sample]:
    if node.links:
        yield Sample("coordinator_up", LinkState.CONNECTED.value in node.links.values())
    if node.state_store is not None:
        yield Sample("state_store_up", is_store_working(node.state_store))
        yield Sample("state_store_lag_records", node.state_store.behind)
    if node.chain is not None or node.chain_trouble:
        yield Sample("chain_backend_up", not node.chain_trouble)
    if node.chain is not None:  # one backend serves all of a node's wallets
        yield Sample("chain_height", node.chain.height, ("",))
        yield Sample("chain_tip_age_seconds", max(0, int(time.time()) - node.chain.tip_time), ("",))


def _oracles(node: NodeStatus) -> Iterator[Sample]:
    if node.oracle:
        yield Sample("own_oracle_signing", not node.oracle.silent)
        yield Sample("own_oracle_attesting", not node.oracle.silent and not node.oracle.attests)
    for view in node.oracle_views or ():
        yield Sample("oracle_view_fresh", not view.fault, (view.wallet,))
        yield Sample("oracles_needed", view.need, (view.wallet,))
        for oracle in view.oracles:
            labels = (view.wallet, oracle.name)
            yield Sample("oracle_conflict", oracle.has_conflict, labels)
            if oracle.is_silent or oracle.age_ms is not None:
                yield Sample("oracle_up", not oracle.is_silent, labels)
            if oracle.age_ms is not None and oracle.height is not None:
                yield Sample("oracle_age_seconds", oracle.age_ms // 1000, labels)
                yield Sample("oracle_height", oracle.height, labels)


def _service(service: ServiceStatus) -> Iterator[Sample]:
    if service.has_coordinator is not None:
        yield Sample("coordinator_up", service.has_coordinator)
    if tried := [wallet.has_backend for wallet in service.wallets.values() if wallet.has_backend is not None]:
        yield Sample("chain_backend_up", all(tried))


# Turn a channel wallet's figures into samples. A figure without the label `channel` is the wallet's worst.


def channel_samples(health: ChannelHealth) -> Iterator[Sample]:
    """Yield the samples of one wallet. What is unknown is left out."""
    wallet, is_known = health.wallet, bool(health.members)
    figures = {
        "channels": health.channels if is_known else None,
        "channel_duties_late": len(health.late) if is_known else None,
        "channel_exit_coins_missing_sats": health.exit_coins_missing_sats,
        "channel_book_locks": min((book.locks_left for book in health.books), default=None),
        "channel_open_forwards": len(health.forwards_msat) if is_known else None,
        "channel_open_forward_sats": sum(health.forwards_msat) // 1000 if is_known else None,
        "channel_host_up": health.has_host,
        "channel_needs_host": None if health.needs_host is None else bool(health.needs_host),
        "channel_view_fresh": health.has_view,
    }
    yield from (Sample(name, value, (wallet,)) for name, value in figures.items() if value is not None)
    for work, count in (("updates", health.spare_for_updates), ("exits", health.spare_for_exits)):
        yield from () if count is None else [Sample("channel_spare_members", count, (wallet, work))]
    for kind in {deadline.kind for deadline in health.deadlines}:
        blocks = min(deadline.blocks for deadline in health.deadlines if deadline.kind == kind)
        yield Sample("channel_deadline_blocks", blocks, (wallet, kind))
    for member in (member for member in health.members if member.is_awake is not None):
        yield Sample("channel_member_up", bool(member.is_awake and not member.trouble), (wallet, member.name))
    for code, severity in dict.fromkeys((it.code, it.severity) for it in health.findings):
        yield Sample("channel_finding", 1, (wallet, code, severity))
    for tag, refused in health.refused_forwards:
        yield Sample("channel_forwards_refused_total", refused, (wallet, tag))
    for ability in health.abilities:
        labels = wallet, ability.channel[:12]
        yield Sample("channel_ready", ability.condition == "ready", labels)
        yield Sample("channel_sendable_sats", ability.sendable_msat // 1000, labels)
        yield Sample("channel_receivable_sats", ability.receivable_msat // 1000, labels)
        yield Sample("channel_stuck_seconds", ability.stuck_s, labels)
