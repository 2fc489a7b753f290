"""Decide whether a device's processes can do their work. An owner's choice, such as a freeze, is never a fault.

A process is judged by its own state, not by its peers', so that a supervisor restarts or waits for the right one.
Only a standby also judges its writer, since nobody else may notice that payouts have stopped, and a receiver its sales.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from enum import StrEnum

from msgspec import Struct

from assent._device.monitoring.readings import OracleStatus, Reading, Role, read_parties
from assent._device.monitoring.service_status import ServiceStatus, StoppedPart
from cluster.admin.control.status_replies import NodeStatus, StoreShown
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.connector import LinkState
from cluster.protocol.messages.states import StoreState

__all__ = [
    "REASON_TEXTS",
    "Health",
    "Reason",
    "ReasonCode",
    "faults_of",
    "health",
    "is_store_working",
    "reason_text",
]

_STALE_TIP_S = 4 * 3600
"""The age at which a chain tip is stale. A node uses the same limit."""


class ReasonCode(StrEnum):
    """Why a process is unhealthy. The values appear in JSON and in labels, and do not change."""

    NOT_RUNNING = "not-running"
    NOT_ANSWERING = "not-answering"
    DATADIR_UNREADABLE = "datadir-unreadable"
    COORDINATOR_UNREACHABLE = "coordinator-unreachable"
    CLOCK_IN_DOUBT = "clock-in-doubt"
    QUARANTINED = "quarantined"
    ROLLBACK_UNPROVEN = "rollback-unproven"
    STATE_STORE_FAILING = "state-store-failing"
    BACKEND_UNREACHABLE = "backend-unreachable"
    CHAIN_STALE = "chain-stale"
    CHAIN_DISTRUSTED = "chain-distrusted"
    WALLET_FAILING = "wallet-failing"
    VIEW_NOT_FRESH = "view-not-fresh"
    OWN_ORACLE_SILENT = "own-oracle-silent"
    DEVICE_REMOVED = "device-removed"
    RESTART_NEEDED = "restart-needed"
    SETTINGS_UNUSABLE = "settings-unusable"
    HTTP_NOT_LISTENING = "http-not-listening"
    PROGRAMS_HELD = "programs-held"
    STANDBY = "standby"
    STANDBY_OUTDATED = "standby-outdated"
    WRITER_SILENT = "writer-silent"
    SALES_STOPPED = "channel-sales-stopped"


# Anybody who can connect may read these, so they are fixed texts without names, paths or addresses.
REASON_TEXTS = {
    ReasonCode.NOT_RUNNING: "the process is not running; start it with `assent run`",
    ReasonCode.NOT_ANSWERING: "the process does not answer on its control socket; read its log, and restart it",
    ReasonCode.DATADIR_UNREADABLE: "a data directory cannot be read; `assent status` says why",
    ReasonCode.COORDINATOR_UNREACHABLE: "no coordinator can be reached, so nothing is signed; see `assent doctor`",
    ReasonCode.CLOCK_IN_DOUBT: (
        "the clock is in doubt, so budgets do not refill; wait for the other nodes, or run `assent clock confirm`"
    ),
    ReasonCode.QUARANTINED: (
        "the node's data seems to be an old copy, so it signs nothing; see `assent quarantine show`"
    ),
    ReasonCode.ROLLBACK_UNPROVEN: (
        "the node signs nothing until its peers confirm that its data is the latest; see `assent quarantine show`"
    ),
    ReasonCode.STATE_STORE_FAILING: "the state store fails, so new records do not reach it; see `assent status`",
    ReasonCode.BACKEND_UNREACHABLE: "the chain backend cannot be reached; see `assent chain test`",
    ReasonCode.CHAIN_STALE: "the chain backend has had no new block for hours; see `assent chain test`",
    ReasonCode.CHAIN_DISTRUSTED: "the chain backends disagree, or their tip went back; see `assent status`",
    ReasonCode.DEVICE_REMOVED: (
        "this device has been removed from the cluster, or its client has a new key; see `assent member list`"
    ),
    ReasonCode.RESTART_NEEDED: "the node cannot load all of its code, as after an upgrade; restart it",
    ReasonCode.WALLET_FAILING: "the wallet service cannot work on a wallet; read its log",
    ReasonCode.SETTINGS_UNUSABLE: (
        "the wallet service runs without its HTTP API, webhooks and notifications; see `assent doctor`"
    ),
    ReasonCode.HTTP_NOT_LISTENING: "the wallet service runs without one of its listeners; see `assent doctor`",
    ReasonCode.PROGRAMS_HELD: "the client may have missed payments, so programs or payments wait; see `assent doctor`",
    ReasonCode.STANDBY: "this HTTP API belongs to a standby; send requests to the writer",
    ReasonCode.STANDBY_OUTDATED: "this computer has a former key of the client; see `assent doctor`",
    ReasonCode.WRITER_SILENT: (
        "the client's writer has stopped, and so have payouts; start it, or run `assent client take-over` here"
    ),
    ReasonCode.SALES_STOPPED: "a price or an address of this receiver cannot be paid; `assent doctor` says why",
    ReasonCode.VIEW_NOT_FRESH: "a wallet has no fresh view of the chain, so rules on it wait; see `assent doctor`",
    ReasonCode.OWN_ORACLE_SILENT: "the node is an oracle, but signs nothing; see `assent status`",
}

_ORACLE_TEXTS = REASON_TEXTS | {
    ReasonCode.NOT_RUNNING: "the process is not running; start it with `assent oracle run`",
    ReasonCode.OWN_ORACLE_SILENT: "it signs nothing; see `assent status`",
}


def reason_text(code: ReasonCode, role: Role) -> str:
    """Return the text of a fault of this process. A node's backend is not that of a client on its device."""
    text = (_ORACLE_TEXTS if role is Role.ORACLE else REASON_TEXTS)[code]
    return text.replace("chain test`", "chain test --node`") if role is Role.NODE else text


class Reason(Struct, frozen=True):
    """One reason why a device is unhealthy. `role` names the process, or is None if that is unknown."""

    code: ReasonCode
    role: Role | None
    text: str


class StoreHealth(Struct, frozen=True):
    """Whether this device's client is the writer, and whether its state store has confirmed all of its records."""

    writer: bool
    up_to_date: bool

    def describe(self) -> str:
        """Return both in one line."""
        if not self.writer:
            return "the client here is a standby"
        return (
            f"the client here is the writer; its state store is {'' if self.up_to_date else 'not '}up to date"
        )


class Health(Struct, frozen=True, omit_defaults=True):
    """The result of a health check. `ok` is True if there are no `reasons`.

    `other_releases` has a line for each machine of another release. That alone is no fault of this device.
    Nor are `stopped_sales`, the findings of a client that is no receiver.
    """

    ok: bool
    reasons: tuple[Reason, ...]
    client_store: StoreHealth | None = None
    other_releases: tuple[str, ...] = ()
    stopped_sales: tuple[str, ...] = ()


def health(
    datadirs: Iterable[DataDir],
    *,
    needs_service: bool = False,
    needs_writer: bool = False,
    with_names: bool = False,
) -> Health:
    """Check the processes of these parties. This reads only a stopped client's records, and raises no ClusterError.

    With `needs_service`, even the wallet service of a client that is alone and has no service.yaml must be running.
    With `needs_writer`, a standby is unhealthy, so that a load balancer sends it nothing.
    Only `with_names` fills `other_releases` and `stopped_sales`, since anybody may read a check over HTTP.
    """
    try:
        readings = read_parties(datadirs, needs_service=needs_service)
    except ClusterError:
        code = ReasonCode.DATADIR_UNREADABLE
        return Health(ok=False, reasons=(Reason(code, None, REASON_TEXTS[code]),))
    reasons = tuple(
        Reason(code, reading.role, reason_text(code, reading.role))
        for reading in readings
        for code in faults_of(reading)
    )
    lines = tuple(
        dict.fromkeys(line for reading in readings for line in reading.other_releases if with_names)
    )
    services = [it.status for it in readings if with_names and isinstance(it.status, ServiceStatus)]
    sales = tuple(line for service in services if not service.is_receiver for line in _stopped_sales(service))
    if (
        store := next(
            (reading.store for reading in readings if reading.store and not reading.is_removed), None
        )
    ) is None:
        return Health(not reasons, reasons, other_releases=lines, stopped_sales=sales)
    shown = StoreHealth(store.role == "writer", store.lag_records == 0 and not store.is_failing)
    if needs_writer and not shown.writer:
        reasons += (Reason(ReasonCode.STANDBY, Role.SERVICE, REASON_TEXTS[ReasonCode.STANDBY]),)
    return Health(not reasons, reasons, shown, lines, sales)


def faults_of(reading: Reading) -> list[ReasonCode]:
    """Return what is wrong with one process."""
    if reading.store is not None and reading.store.is_replaced:
        return [ReasonCode.STANDBY_OUTDATED]
    match reading.status:
        case NodeStatus() as node:
            return list(_node_faults(node))
        case ServiceStatus() as service:
            store = [ReasonCode.STATE_STORE_FAILING] if reading.store and reading.store.is_failing else []
            store += [ReasonCode.WRITER_SILENT] if reading.store and reading.store.is_writer_silent else []
            return [*store, *dict.fromkeys(_service_faults(service, reading.datadir.network))]
        case OracleStatus() as oracle if oracle.silent:
            return [ReasonCode.OWN_ORACLE_SILENT]
        case None if reading.is_removed:
            return [ReasonCode.DEVICE_REMOVED]
        case None if reading.failure == ReasonCode.RESTART_NEEDED:
            return [ReasonCode.RESTART_NEEDED]
        case None if reading.failure and reading.is_required:
            is_stopped = reading.failure == "not-running"
            return [ReasonCode.NOT_RUNNING if is_stopped else ReasonCode.NOT_ANSWERING]
        case _:
            return []


def is_store_working(store: StoreShown) -> bool:
    """Return True unless the state store is unreachable, or the node has stopped using it."""
    return not store.trouble and store.finding is None and store.state != StoreState.HALTED


def _node_faults(node: NodeStatus) -> Iterator[ReasonCode]:
    is_refused = any(alarm.code == "version-mismatch" for alarm in node.heads.alarms)
    if is_refused or (node.links and LinkState.CONNECTED.value not in node.links.values()):
        yield ReasonCode.COORDINATOR_UNREACHABLE
    if node.heads.quarantine is not None:
        yield ReasonCode.QUARANTINED
    elif not node.heads.settled:
        yield ReasonCode.ROLLBACK_UNPROVEN
    if node.missing_code:
        yield ReasonCode.RESTART_NEEDED
    if node.clock_in_doubt:
        yield ReasonCode.CLOCK_IN_DOUBT
    if node.state_store is not None and not is_store_working(node.state_store):
        yield ReasonCode.STATE_STORE_FAILING
    if node.chain_trouble:
        yield ReasonCode.BACKEND_UNREACHABLE
    if node.chain is not None and node.chain.fault:
        is_stale = node.chain.fault == "chain-stands-still"
        yield ReasonCode.CHAIN_STALE if is_stale else ReasonCode.CHAIN_DISTRUSTED
    if any(view.fault and not view.is_starting for view in node.oracle_views or ()):
        yield ReasonCode.VIEW_NOT_FRESH
    if node.oracle and node.oracle.silent and not node.awaits_backend:
        yield ReasonCode.OWN_ORACLE_SILENT


def _stopped_sales(service: ServiceStatus) -> Iterator[str]:
    for channels in service.channels:
        for finding in (*channels.findings, *channels.recent):
            if finding.code == ReasonCode.SALES_STOPPED:
                yield f"{finding.text}; {finding.do}"


def _service_faults(service: ServiceStatus, network: str) -> Iterator[ReasonCode]:
    if StoppedPart.SETTINGS in service.stopped:
        yield ReasonCode.SETTINGS_UNUSABLE
    elif service.stopped:
        yield ReasonCode.HTTP_NOT_LISTENING
    if service.is_held:
        yield ReasonCode.PROGRAMS_HELD
    if service.has_coordinator is False:
        yield ReasonCode.COORDINATOR_UNREACHABLE
    if service.is_receiver and any(_stopped_sales(service)):
        yield ReasonCode.SALES_STOPPED
    for wallet in service.wallets.values():
        if wallet.is_failing:
            yield ReasonCode.WALLET_FAILING
        if wallet.has_backend is False:
            yield ReasonCode.BACKEND_UNREACHABLE
        # Regtest blocks are mined on demand.
        elif network != "regtest" and wallet.tip_time and time.time() - wallet.tip_time > _STALE_TIP_S:
            yield ReasonCode.CHAIN_STALE
