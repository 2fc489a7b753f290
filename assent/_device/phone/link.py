"""Build the link that connects a phone to this cluster's gateway."""

from __future__ import annotations

from cluster.errors import ConfigError
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.process.gateway_config import GatewayConfig

__all__ = ["link_of"]


def link_of(gateway: GatewayConfig, invitation: Invitation | None, ticket: bytes = b"") -> str:
    """Build the URL that opens the phone app and points it at `gateway`, the server that phones connect to.

    An `invitation` in the URL lets a new phone join. A `ticket` lets a replacement phone download a lost
    phone's encrypted backup. Raise ConfigError if config.yaml does not say where the app is hosted.
    """
    if not gateway.page_url:
        raise ConfigError(
            "the phone app's URL is not configured; add `page: https://wallet.example/` under `door:` in config.yaml",
            code="no-phone-app-url",
        )
    return str(GatewayLink(gateway.page_url, gateway.where, invitation, ticket))
