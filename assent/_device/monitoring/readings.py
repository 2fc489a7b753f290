"""Find a device's parties, and ask each one's process for its status through the control socket.

Reading from outside gives a signer no listener and no library, and shows a hung process as down.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum

from msgspec import Struct, ValidationError, convert, structs

from assent._client.members.known import node_beside
from assent._client.settings.service_config import service_file
from assent._device.monitoring.client_store import ClientStore, KeyChange, has_next_key, read_client_store
from assent._device.monitoring.service_status import ServiceStatus
from cluster.admin.control import requests
from cluster.admin.control.member_requests import ListMembers
from cluster.admin.control.status_replies import CoordinatorStatus, NodeStatus, WalletShown
from cluster.errors import ClusterError, ConfigError, PeerError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file
from cluster.process.control_socket import control_call
from cluster.process.device_connection import check_member
from cluster.process.party import opened, own_identity_beside, public_file
from cluster.process.settings.config import read_config
from cluster.protocol.roster.public_part import read_public_part
from cluster.protocol.roster.roster import RosterError

__all__ = [
    "stopped_parts",
    "OracleStatus",
    "Reading",
    "Role",
    "client_store_of",
    "device_parties",
    "read_parties",
    "releases_at_service",
]


TIMEOUT_S = 3.0
"""How long a process may take to answer before it counts as down."""


class Role(StrEnum):
    """A kind of process. SERVICE is a client's wallet service. The values appear in labels and in JSON."""

    NODE = "node"
    COORDINATOR = "coordinator"
    SERVICE = "service"
    ORACLE = "oracle"


class OracleStatus(Struct, frozen=True):
    """What monitoring reads of a standalone oracle's status: why it signs nothing, or ""."""

    silent: str


_ROLES = {"node": Role.NODE, "coordinator": Role.COORDINATOR, "client": Role.SERVICE, "viewer": Role.SERVICE}


@dataclass(frozen=True, slots=True)
class Reading:
    """What one party's process said about itself.

    Attributes:
        is_required: False for a wallet service that may be stopped on purpose.
        failure: the code of the error if the process did not answer, and otherwise "".
        status: None if the process did not answer.
        wallets: the wallets of a node or a coordinator.
        is_removed: the party is a client or viewer that knows that it is no member any more.
        store: the state store of a client that has one.
    """

    datadir: DataDir
    role: Role
    name: str
    is_required: bool = True
    failure: str = ""
    status: NodeStatus | CoordinatorStatus | ServiceStatus | OracleStatus | None = None
    wallets: tuple[WalletShown, ...] = ()
    is_removed: bool = False
    store: ClientStore | None = None

    @property
    def other_releases(self) -> tuple[str, ...]:
        """A line for each machine that the process knows to run another release."""
        return (
            () if self.status is None or isinstance(self.status, OracleStatus) else self.status.other_releases
        )


def device_parties(datadir: DataDir, roles: Collection[Role] = ()) -> list[DataDir]:
    """Return the data directories of all parties on the device of `datadir`, or of those with one of `roles`.

    Raises:
        ConfigError: `datadir` is an approver's, or the device lacks one of `roles`.
        StateError: a party's public.json is missing or damaged.
    """
    parent = DataDir(datadir.root.parent, datadir.network)
    if datadir.root.name in ("coordinator", "client") and _is_party(parent, Role.NODE):
        datadir = parent
    parties = {_identify(datadir).role: datadir}
    if Role.NODE in parties:
        beside = {Role.COORDINATOR: datadir.beside("coordinator"), Role.SERVICE: datadir.beside("client")}
        parties |= {role: party for role, party in beside.items() if _is_party(party, role)}
    elif Role.SERVICE in parties and _is_party(datadir.beside("coordinator"), Role.COORDINATOR):
        parties[Role.COORDINATOR] = datadir.beside("coordinator")
    if missing := sorted(set(roles) - parties.keys()):
        raise ConfigError(
            f"{datadir.path}: this device has no {missing[0]}; it has: {', '.join(parties)}",
            code="wrong-role",
        )
    return [party for role, party in parties.items() if not roles or role in roles]


def read_parties(datadirs: Iterable[DataDir], *, needs_service: bool) -> list[Reading]:
    """Ask all the processes at once, so that one that hangs delays the answer only by its own timeout.

    A wallet service is required if `needs_service`, beside a node, with a service.yaml, or if its socket exists:
    only a clean stop removes that. On a standby, only the first and the last count.
    """
    parties = [_identify(datadir) for datadir in datadirs]
    has_node = any(party.role is Role.NODE for party in parties)
    with ThreadPoolExecutor(len(Role)) as pool:
        readings = list(map(_with_store, pool.map(_ask, parties)))
    return [
        reading
        if needs_service or not _is_optional(reading, has_node=has_node)
        else replace(reading, is_required=False)
        for reading in readings
    ]


def client_store_of(client: DataDir) -> ClientStore | None:
    """Return the state of a client's store, or None if it has none."""
    if read_client_store(client, None) is None:
        return None
    return _with_store(_ask(_identify(client))).store


def _with_store(reading: Reading) -> Reading:
    if reading.role is not Role.SERVICE:
        return reading
    contact = reading.status.store if isinstance(reading.status, ServiceStatus) else None
    store = read_client_store(reading.datadir, contact)
    # A writer's service ends when its key is replaced.
    if store is not None and (store.role != "writer" or not (contact or has_next_key(reading.datadir))):
        store = structs.replace(store, is_replaced=key_change_of(reading.datadir) is KeyChange.DONE)
    return replace(reading, store=store)


def key_change_of(client: DataDir) -> KeyChange | None:
    """Ask the running node beside a copy of the client, whose own log may end before any change of its key."""
    with suppress(ClusterError):
        if (node := node_beside(client)) is not None:
            shown, own = _call(node, ListMembers()), own_identity_beside(client.database)
            if any(bytes.fromhex(member.identity) == own for member in shown.former):
                return KeyChange.DONE
            name = read_config(client).name
            if any(name in change.removes and name in change.adds for change in shown.changes):
                return KeyChange.PROPOSED
    return None


def _is_optional(reading: Reading, *, has_node: bool) -> bool:
    if reading.store is not None and reading.store.role == "standby":
        return not exists(reading.datadir.control_socket)
    files = (service_file(reading.datadir), reading.datadir.control_socket)
    return reading.role is Role.SERVICE and not has_node and not any(exists(file) for file in files)


def _is_party(datadir: DataDir, role: Role) -> bool:
    return exists(datadir.config_file) and _identify(datadir).role is role


def _identify(datadir: DataDir) -> Reading:
    """Read a party's role and name from public.json, since config.yaml may be in the middle of an edit."""
    if exists(datadir.oracle_settings_file):
        return Reading(datadir, Role.ORACLE, "oracle")
    try:
        part = read_public_part(read_file(public_file(datadir)))
    except RosterError as error:
        raise StateError(f"{public_file(datadir)}: {error}", code="invalid-public-part") from None
    if part.role not in _ROLES:
        raise ConfigError(
            f"{datadir.path}: this is an approver's data directory, and an approver runs no process",
            code="wrong-role",
        )
    return Reading(datadir, _ROLES[part.role], part.name)


def _ask(party: Reading) -> Reading:
    try:
        match party.role:
            case Role.NODE:
                node = _call(party.datadir, requests.GetStatus())
                return replace(party, status=node, wallets=node.wallets)
            case Role.COORDINATOR:
                status = _call(party.datadir, requests.GetCoordinatorStatus())
                wallets = _call(party.datadir, requests.ListCoordinatorWallets()).wallets
                return replace(party, status=status, wallets=tuple(wallets))
            case Role.SERVICE:
                return replace(party, status=_service_status(party.datadir))
            case Role.ORACLE:
                reply = control_call(party.datadir.control_socket, {"do": "status"}, TIMEOUT_S)
                return replace(party, status=convert(reply, OracleStatus))
    except ClusterError as error:
        # A wallet service ends when it learns of its removal, so a running one needs no check.
        is_removed = party.role is Role.SERVICE and error.code == "not-running" and _is_removed(party.datadir)
        return replace(party, failure=error.code, is_removed=is_removed)


def _is_removed(client: DataDir) -> bool:
    try:
        with client.lock():  # fails at once, where `opened` would wait for a command
            pass
        with opened(client, "client") as party:
            check_member(party)
    except ClusterError as error:
        return error.code == "device-removed"
    return False


def _call[Reply: Struct](datadir: DataDir, request: requests.Request[Reply]) -> Reply:
    return request.parse_reply(control_call(datadir.control_socket, request.to_json(), TIMEOUT_S))


def stopped_parts(client: DataDir) -> list[str]:
    """Return a line for each part that a running wallet service could not start."""
    try:
        status = _service_status(client)
    except ClusterError:
        return []
    return [f"{part.consequence}: {why}" for part, why in status.stopped.items()]


def releases_at_service(client: DataDir) -> tuple[str, ...]:
    """Return a line for each machine that a running wallet service knows to run another release."""
    try:
        return _service_status(client).other_releases
    except ClusterError:
        return ()


def _service_status(datadir: DataDir) -> ServiceStatus:
    try:
        return convert(control_call(datadir.control_socket, {"do": "status"}, TIMEOUT_S), ServiceStatus)
    except ValidationError:
        raise PeerError("the wallet service sent a malformed status", code="malformed-reply") from None
