"""Says what other devices may ask of this client's wallet service. It is in the log, so a standby allows the same."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.clock import system_clock
from cluster.process.config import read_config
from cluster.process.party import Party
from cluster.process.service_replies import client_beside
from cluster.protocol.records.own import DevicesAllowed
from cluster.protocol.records.table import read
from cluster.protocol.roster.serving_client import default_client, paired_client
from policy.profile.wording import shown

__all__ = [
    "DeviceAccess",
    "allow_devices",
    "coordinator_beside",
    "device_access",
    "record_default_access",
    "record_gateway_access",
]


class DeviceAccess(NamedTuple):
    """Whether devices may do more than read. `payers` names the nodes that may then pay, and None allows all."""

    may_act: bool
    payers: tuple[str, ...] | None = None


def coordinator_beside(client: DataDir) -> DataDir | None:
    """Return the data directory of the coordinator that calls this client's control socket, or None."""
    for device in (client, DataDir(client.root.parent, client.network)):
        coordinator = device.beside("coordinator")
        if coordinator.config_file.exists() and client_beside(coordinator).path == client.path:
            return coordinator
    return None


def device_access(party: Party) -> DeviceAccess:
    """Return what devices may do now: what the log says, and the `door.payers` of the coordinator on this device."""
    return _with_gateway(party, *_recorded(party))


def record_gateway_access(party: Party) -> DeviceAccess:
    """Return what devices may do now, and store it if the log says otherwise."""
    recorded, is_chosen = _recorded(party)
    if (access := _with_gateway(party, recorded, is_chosen)) != recorded:
        party.append_records(DevicesAllowed(system_clock().wall_ms, *access, is_chosen))
    return access


def record_default_access(party: Party) -> None:
    """Store what devices may do, before the client changes the key from which the default follows."""
    access, is_chosen = _recorded(party)
    party.append_records(DevicesAllowed(system_clock().wall_ms, *access, is_chosen))


def allow_devices(party: Party, payers: Sequence[str], *, may_act: bool) -> DeviceAccess:
    """Store the owner's choice, and return what devices may do now. Without `payers`, every node may pay."""
    nodes = [node.name for node in party.need_roster().nodes]
    if unknown := set(payers).difference(nodes):
        raise UsageError(
            f"no node is called '{shown(min(unknown), 40)}'; the nodes are {', '.join(nodes)}",
            code="unknown-member",
        )
    access = _with_gateway(party, DeviceAccess(may_act, tuple(sorted(set(payers))) or None), is_chosen=True)
    party.append_records(DevicesAllowed(system_clock().wall_ms, *access, is_chosen=True))
    return access


def _recorded(party: Party) -> tuple[DeviceAccess, bool]:
    records = [record for record in party.standing if record.kind == "devices-allowed"]
    if not records:
        paired = paired_client(party.need_roster())
        return DeviceAccess(paired is not None and paired.identity == party.part.identity), False
    last = read(records[-1])
    assert isinstance(last, DevicesAllowed)
    return DeviceAccess(last.may_act, last.payers), last.is_chosen


def _with_gateway(party: Party, access: DeviceAccess, is_chosen: bool) -> DeviceAccess:
    if (coordinator := coordinator_beside(party.datadir)) is None:
        return access
    config, roster = read_config(coordinator), party.need_roster()
    is_first_device = config.name == roster.first.coordinators[0].name and default_client(roster) in {
        "",
        party.config.name,
    }
    may_act, payers = access
    if is_first_device and not is_chosen:
        may_act = True
        payers = payers if config.door is None else None
    if config.door is not None and config.door.payers is not None:
        payers = tuple(name for name in config.door.payers if payers is None or name in payers)
    return DeviceAccess(may_act, payers)
