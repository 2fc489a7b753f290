"""The link that a phone opens."""

from __future__ import annotations

from cluster.errors import ConfigError
from cluster.joining.gateway import GatewayLink
from cluster.joining.invitation import Invitation
from cluster.process.gateway_config import GatewayConfig

__all__ = ["link_of"]


def link_of(gateway: GatewayConfig, invitation: Invitation | None, ticket: bytes = b"") -> str:
    """What a phone opens; ConfigError when nobody said where the page is."""
    if not gateway.page_url:
        raise ConfigError(
            "`door:` in config.yaml does not say where the page is: write `page: https://wallet.example/`"
        )
    return str(GatewayLink(gateway.page_url, gateway.where, invitation, ticket))
