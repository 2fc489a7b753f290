"""Assembles the gateway's listener for the Android app from its settings and its key."""

from __future__ import annotations

from cluster.features.phone.gateway.address import GatewayAddress
from cluster.features.phone.gateway.app_key import AppKey
from cluster.process.settings.gateway_config import APP, AppGateway, listening

__all__ = ["app_listener"]


def app_listener(app: AppGateway, key: AppKey) -> GatewayAddress:
    """Return the listener for the Android app. It serves no code, which only the app's package may supply."""
    host, port = listening(app.listen)
    return GatewayAddress(host, port, key.server_context(), APP, pinned=f"{key.pin}.{app.address}")
