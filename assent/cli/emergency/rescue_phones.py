"""Turns the phone options of `assent rescue` into the listeners of its own gateway."""

from __future__ import annotations

from pathlib import Path

from assent._client.rescue.without_coordinator import PhoneAccess
from cluster.errors import UsageError

__all__ = ["phone_access"]


def phone_access(
    network: str,
    listen: str,
    door: str,
    certificate: Path | None,
    key: Path | None,
    page: str,
    *,
    app: str | None,
) -> PhoneAccess | None:
    """Return the listeners that the options ask for, or None. `app` is "" for the app at the default address."""
    has_page = any((door, certificate, key, page))
    if not has_page and app is None:
        return None
    if not listen:
        raise UsageError("a gateway for phones needs --listen", code="conflicting-options")
    if has_page and not door:
        raise UsageError(
            "--page, --certificate and --key are for the web page, and need --door",
            code="conflicting-options",
        )
    from assent._device.phone.gateway import gateway_address
    from assent._device.phone.link import code_of
    from assent.cli.joining.phone_options import PhoneOptions
    from cluster.features.pairing.protocol.gateway import GatewayLink

    for_app = None if app is None else PhoneOptions(True, door=app, app=True).app_listener()
    if not has_page:
        return PhoneAccess(app=for_app)
    gateway = PhoneOptions(True, page, door, certificate, key).without_page()
    code = code_of(GatewayLink(gateway.page, gateway.where), network)
    return PhoneAccess(gateway_address(gateway, network), code, for_app)
