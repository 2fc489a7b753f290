"""Build the links that connect a phone to this cluster's gateway, and the codes that a screen shows for them."""

from __future__ import annotations

from dataclasses import replace

from cluster.errors import ConfigError
from cluster.features.pairing.protocol.gateway import APP_PAGE, GatewayLink
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.gateway_config import TEST_NETWORKS, GatewayConfig

__all__ = ["code_of", "link_of", "links_of"]


def link_of(gateway: GatewayConfig, coordinator: DataDir, *, for_app: bool = False) -> GatewayLink:
    """Return the link to the app's listener if that is wanted or the only one, and otherwise to the web page's.

    Raise ConfigError if the app has no listener, or config.yaml does not say where the page is hosted.
    """
    if for_app or not gateway.has_page_listener:
        return _app_link(gateway, coordinator)
    if not gateway.page_url:
        raise ConfigError(
            "the web page's URL is not configured; add `page: https://wallet.example/` under `door:` in config.yaml",
            code="no-phone-app-url",
        )
    return GatewayLink(gateway.page_url, gateway.where)


def links_of(gateway: GatewayConfig, coordinator: DataDir) -> list[GatewayLink]:
    """Return a link for each of the gateway's listeners, the app's first."""
    links = [] if gateway.app is None else [_app_link(gateway, coordinator)]
    if gateway.has_page_listener:
        links.append(link_of(gateway, coordinator))
    return links


def code_of(link: GatewayLink, network: str) -> str:
    """Return the text to show for a link, and to put in its QR code.

    A machine that names the web page chooses the code that makes or reads the phone's seed phrase. So only an
    invitation on a test network names it.
    """
    if link.is_pinned:
        return str(replace(link, page=APP_PAGE))
    if link.page and link.invitation is not None and network in TEST_NETWORKS:
        return str(link)
    return str(replace(link, page="")).removeprefix("#")  # in a shell, that would start a comment


def _app_link(gateway: GatewayConfig, coordinator: DataDir) -> GatewayLink:
    from assent._device.phone.gateway import app_address

    if gateway.app is None:
        raise ConfigError(
            "this gateway has no listener for the Android app; add one with `assent phone setup`",
            code="no-gateway",
        )
    return GatewayLink(APP_PAGE, app_address(gateway.app, coordinator))
