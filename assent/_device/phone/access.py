"""Find this device's gateway, and the link with which a phone joins this cluster, reconnects to it, or is restored."""

from __future__ import annotations

from enum import Enum, auto

from msgspec import Struct

from assent._device.phone.link import link_of
from assent._device.setup_progress import Invited, load_progress
from cluster.errors import ConfigError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.io.storage.datadir import DataDir
from cluster.process.config import read_config
from cluster.process.control_socket import process_at
from cluster.process.gateway_config import GatewayConfig

__all__ = ["GatewayState", "PhoneLink", "current_link", "gateway_state", "need_gateway", "stored_gateway"]


class GatewayState(Enum):
    """Who has the gateway's port. While PAIRING, `assent start` has it, unless that command was interrupted."""

    STOPPED = auto()
    PAIRING = auto()
    RUNNING = auto()


class PhoneLink(Struct, frozen=True):
    """A URL to open on a phone to connect it to this cluster. `joins` is True if it invites a new phone to pair."""

    link: str
    joins: bool


def current_link(coordinator: DataDir, phone: str = "") -> PhoneLink:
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
    return PhoneLink(link_of(gateway, invitation, ticket), joins=invitation is not None)


def stored_gateway(coordinator: DataDir) -> GatewayConfig | None:
    """Return the coordinator's gateway, or None if it has none or does not exist yet."""
    return read_config(coordinator).door if coordinator.config_file.exists() else None


def need_gateway(coordinator: DataDir) -> GatewayConfig:
    """Return the coordinator's gateway. Raise ConfigError if it has none."""
    if (gateway := read_config(coordinator).door) is None:
        raise ConfigError(
            f"phones need a gateway, but {coordinator.config_file} has no `door:` section; "
            "run `assent phone setup` on the first device",
            code="no-gateway",
        )
    return gateway


def gateway_state(coordinator: DataDir) -> GatewayState:
    """Return whether this device's gateway should be listening now."""
    if process_at(coordinator.control_socket) and not coordinator.pending_file.exists():
        return GatewayState.RUNNING
    is_pairing = load_progress(coordinator, "coordinator", Invited) is not None
    return GatewayState.PAIRING if is_pairing else GatewayState.STOPPED


def _ticket(coordinator: DataDir, phone: str) -> bytes:
    tickets = PhoneBackups(coordinator.path).tickets()
    if phone not in tickets:
        raise ConfigError(
            f"phone {phone} has stored no backup here (phones that have: {', '.join(tickets) or 'none'}); "
            "restore it from its seed phrase and the wallet's backup instead",
            code="no-phone-backup",
        )
    return tickets[phone]
