"""Find the link with which a phone joins this cluster, reconnects to it, or is restored."""

from __future__ import annotations

from msgspec import Struct

from assent._device.joining.progress import Invited, load_progress
from assent._device.phone_link import link_of
from cluster.errors import ConfigError
from cluster.gateway.phone_backups import PhoneBackups
from cluster.joining.invitation import Invitation
from cluster.process.config import read_config
from cluster.storage.datadir import DataDir

__all__ = ["PhoneLink", "current_link"]


class PhoneLink(Struct, frozen=True):
    """A link for a phone. `joins` is True if it carries an invitation to pair."""

    link: str
    joins: bool


def current_link(coordinator: DataDir, phone: str = "") -> PhoneLink:
    """Return the link to the coordinator's gateway, with the open invitation if there is one.

    If `phone` names a phone, the link restores that phone from its stored backup instead.

    Raises:
        ConfigError: there is no gateway, or that phone has stored no backup.
    """
    gateway = read_config(coordinator).door
    if gateway is None:
        raise ConfigError(
            f"phones need a gateway, but {coordinator.config_file} has no `door:` section; "
            "see `assent pages on-a-phone`",
            code="no-gateway",
        )
    invited = load_progress(coordinator, "coordinator", Invited)
    invitation = None if invited is None or phone else Invitation.read(invited.invitation)
    ticket = _ticket(coordinator, phone) if phone else b""
    return PhoneLink(link_of(gateway, invitation, ticket), joins=invitation is not None)


def _ticket(coordinator: DataDir, phone: str) -> bytes:
    tickets = PhoneBackups(coordinator.path).tickets()
    if phone not in tickets:
        raise ConfigError(
            f"phone {phone} has stored no backup here (phones that have: {', '.join(tickets) or 'none'}); "
            "restore it from its seed phrase and the wallet's backup instead",
            code="no-phone-backup",
        )
    return tickets[phone]
