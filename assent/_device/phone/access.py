"""Find this device's gateway, and the link with which a phone joins this cluster, reconnects to it, or is restored."""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import replace
from enum import Enum, auto
from pathlib import Path

from msgspec import Struct

from assent._device.directory.locating import NETWORKS
from assent._device.directory.roster import device_history
from assent._device.directory.setup_progress import Invited, load_progress
from assent._device.phone.link import code_of, link_of
from cluster.errors import ClusterError, ConfigError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config
from cluster.process.settings.gateway_config import TEST_NETWORKS, GatewayConfig

__all__ = [
    "GatewayState",
    "PhoneLink",
    "current_link",
    "gateway_state",
    "is_first_coordinator",
    "need_gateway",
    "networks_with_share",
    "stored_gateway",
]


class GatewayState(Enum):
    """Who has the gateway's port. While PAIRING, `assent start` has it, unless that command was interrupted."""

    STOPPED = auto()
    PAIRING = auto()
    RUNNING = auto()


class PhoneLink(Struct, frozen=True):
    """A URL that connects a phone to this cluster. `joins` is True if it invites a new phone to pair.

    `code` is the text to scan or paste on the phone. It names a web page only in an invitation on a test network.
    """

    link: str
    joins: bool
    code: str


def current_link(coordinator: DataDir, phone: str = "", *, for_app: bool = False) -> PhoneLink:
    """Return the URL that connects a phone to this coordinator.

    During set-up, the URL includes the invitation to join. If `phone` is given, the URL instead restores the
    phone of that name from its encrypted backup.

    Raises ConfigError if phone access (`door:` in config.yaml) is not configured, or if `phone` has no backup
    here.
    """
    gateway = need_gateway(coordinator)
    invited = load_progress(coordinator, "coordinator", Invited)
    invitation = None if invited is None or phone else Invitation.read(invited.invitation)
    ticket = _ticket(coordinator, phone) if phone else b""
    link = replace(link_of(gateway, coordinator, for_app=for_app), invitation=invitation, ticket=ticket)
    return PhoneLink(str(link), joins=invitation is not None, code=code_of(link, coordinator.network))


def stored_gateway(coordinator: DataDir) -> GatewayConfig | None:
    """Return the coordinator's gateway, or None if it has none or does not exist yet."""
    return read_config(coordinator).door if exists(coordinator.config_file) else None


def need_gateway(coordinator: DataDir) -> GatewayConfig:
    """Return the coordinator's gateway. Raise ConfigError if it has none."""
    if (gateway := read_config(coordinator).door) is None:
        raise ConfigError(
            f"phones need a gateway, but {coordinator.config_file} has no `door:` section; "
            "run `assent phone setup` on this device",
            code="no-gateway",
        )
    return gateway


def is_first_coordinator(coordinator: DataDir) -> bool:
    """Return False for a coordinator that the wallet's set-up did not put on the first device."""
    with suppress(ClusterError):  # a newcomer has no roster yet
        return read_config(coordinator).name == device_history(coordinator).first.coordinators[0].name
    return True


def gateway_state(coordinator: DataDir) -> GatewayState:
    """Return whether this device's gateway should be listening now."""
    if process_at(coordinator.control_socket) and not exists(coordinator.pending_file):
        return GatewayState.RUNNING
    is_pairing = load_progress(coordinator, "coordinator", Invited) is not None
    return GatewayState.PAIRING if is_pairing else GatewayState.STOPPED


def networks_with_share(root: Path | None) -> list[str]:
    """Return the networks, other than the test networks, on which `root` or the default directory has a node."""
    networks = (network for network in NETWORKS if network not in TEST_NETWORKS)
    return [network for network in networks if any(_has_node(place, network) for place in {root, None})]


def _has_node(root: Path | None, network: str) -> bool:
    with suppress(ClusterError):  # a directory that cannot be read must not stop the caller
        datadir = DataDir.locate(root, network)
        return os.path.exists(datadir.config_file) and read_config(datadir).role == "node"
    return False


def _ticket(coordinator: DataDir, phone: str) -> bytes:
    tickets = PhoneBackups(coordinator.path).tickets()
    if phone not in tickets:
        raise ConfigError(
            f"phone {phone} has stored no backup here (phones that have: {', '.join(tickets) or 'none'}); "
            "restore it from its seed phrase and the wallet's backup instead",
            code="no-phone-backup",
        )
    return tickets[phone]
