"""Says what other devices may ask of this client's wallet service. It is in the log, so a standby allows the same."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from cluster.errors import UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.clock import system_clock
from cluster.process.party import Party
from cluster.process.service_replies import client_beside
from cluster.process.settings.config import read_config
from cluster.protocol.records.client.own import DevicesAllowed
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
        if exists(coordinator.config_file) and client_beside(coordinator).path == client.path:
            return coordinator
    return None


def device_access(party: Party) -> DeviceAccess:
    """Return what devices may do now: what the log says, and the `door.payers` of the coordinator on this device."""
    return _with_choice(party, _with_gateway(party, _default(party)))


def record_gateway_access(party: Party) -> DeviceAccess:
    """Store what follows from the coordinator on this device, if it is new. Return what devices may do now."""
    recorded = _default(party)
    if (default := _with_gateway(party, recorded)) != recorded:
        party.append_records(_record(default, is_chosen=False))
    return _with_choice(party, default)


def record_default_access(party: Party) -> None:
    """Store the default, before the client changes the key from which it follows."""
    party.append_records(_record(_default(party), is_chosen=False))


def allow_devices(party: Party, payers: Sequence[str], *, may_act: bool) -> DeviceAccess:
    """Store the owner's choice, and return what devices may do now. Without `payers`, every node may pay.

    This also forgets the payers of any gateway that this device does not have now.
    """
    nodes = [node.name for node in party.need_roster().nodes]
    if unknown := set(payers).difference(nodes):
        raise UsageError(
            f"no node is called '{shown(min(unknown), 40)}'; the nodes are {', '.join(nodes)}",
            code="unknown-member",
        )
    chosen, recorded = DeviceAccess(may_act, tuple(sorted(set(payers))) or None), _default(party)
    records = [_record(chosen, is_chosen=True)]
    if (default := _with_gateway(party, DeviceAccess(recorded.may_act))) != recorded:
        records.append(_record(default, is_chosen=False))
    party.append_records(*records)
    return _narrowed(chosen, default.payers)


def _record(access: DeviceAccess, *, is_chosen: bool) -> DevicesAllowed:
    return DevicesAllowed(system_clock().wall_ms, *access, is_chosen)


def _last_recorded(party: Party, *, is_chosen: bool) -> DeviceAccess | None:
    entries = [read(record) for record in party.standing if record.kind == "devices-allowed"]
    for entry in reversed(entries):
        if isinstance(entry, DevicesAllowed) and entry.is_chosen == is_chosen:
            return DeviceAccess(entry.may_act, entry.payers)
    return None


def _default(party: Party) -> DeviceAccess:
    """Return what the log allows apart from the owner's choice."""
    if (recorded := _last_recorded(party, is_chosen=False)) is not None:
        return recorded
    paired = paired_client(party.need_roster())
    return DeviceAccess(paired is not None and paired.identity == party.part.identity)


def _with_choice(party: Party, default: DeviceAccess) -> DeviceAccess:
    chosen = _last_recorded(party, is_chosen=True)
    return default if chosen is None else _narrowed(chosen, default.payers)


def _with_gateway(party: Party, default: DeviceAccess) -> DeviceAccess:
    """Only the first device's gateway widens the list, since a standby's may still name a node that it has dropped.

    Once the owner has chosen, a gateway without a list changes nothing, because it may have been set up anew.
    """
    if (coordinator := coordinator_beside(party.datadir)) is None:
        return default
    config, roster = read_config(coordinator), party.need_roster()
    payers = None if config.door is None else config.door.payers
    if config.name == roster.first.coordinators[0].name and default_client(roster) in {"", party.config.name}:
        if payers is None and (config.door is None or _last_recorded(party, is_chosen=True) is not None):
            payers = default.payers
        return DeviceAccess(True, payers)
    return _narrowed(default, payers)


def _narrowed(access: DeviceAccess, payers: tuple[str, ...] | None) -> DeviceAccess:
    if payers is None:
        return access
    both = tuple(name for name in payers if access.payers is None or name in access.payers)
    return DeviceAccess(access.may_act, both)
