"""Build the link that connects a phone to this cluster's gateway."""

from __future__ import annotations

from cluster.errors import ConfigError
from cluster.joining.gateway import GatewayLink
from cluster.joining.invitation import Invitation
from cluster.process.gateway_config import GatewayConfig

__all__ = ["link_of"]


def link_of(gateway: GatewayConfig, invitation: Invitation | None, ticket: bytes = b"") -> str:
    """Return the phone app's URL, with the gateway's address and the `invitation` or `ticket` if given.

    A ticket lets a replacement phone fetch a lost phone's encrypted backup. Raise ConfigError if the app's URL
    is not configured.
    """
    if not gateway.page_url:
        raise ConfigError(
            "the phone app's URL is not configured; add `page: https://wallet.example/` under `door:` in config.yaml",
            code="no-phone-app-url",
        )
    return str(GatewayLink(gateway.page_url, gateway.where, invitation, ticket))
