"""The one question about the Android app's listener, and what an owner must know about the app."""

from __future__ import annotations

import click

from assent._device.phone.checks.this_machine import free_port
from assent.cli.common.output import Output
from assent.events import Level
from cluster.errors import UsageError
from cluster.io.transport.own_address import is_elsewhere, is_own, own_address
from cluster.process.settings.gateway_config import (
    APP_PORT,
    AppGateway,
    GatewayConfig,
    app_gateway_at,
    host_of,
    listening,
)

__all__ = ["ABOUT_THE_APP", "app_at", "ask_for_app", "suggested_app"]

ABOUT_THE_APP = """
The Android app has NEVER RUN ON A REAL PHONE; try it on signet first.
Install it from a machine that holds no share, never from this one, whose thief
could then get the phone's share too (`assent pages on-a-phone`)."""

_ADDRESS = """
The app connects straight to this machine. The address should stay fixed, so
reserve it in your router, and let the port through any firewall here. Away from
home, any VPN or forwarded port serves; give that name or address if you use one."""

_MOVED = """\
The app has used {address}, which is not this machine's address now.
Type that again if it is forwarded here."""


def suggested_app(earlier: GatewayConfig | None) -> AppGateway:
    """Return the app's earlier listener, or else one at this machine's local address and a free port.

    An earlier local address that is no longer this machine's is replaced by the present one.
    """
    if earlier is None or earlier.app is None:
        return app_gateway_at(f"{own_address() or '127.0.0.1'}:{free_port(APP_PORT)}")
    host, _, port = earlier.app.address.rpartition(":")
    if is_elsewhere(host) and (present := own_address()):
        return app_at(f"{present}:{port}", earlier)
    return earlier.app


def app_at(address: str, earlier: GatewayConfig | None) -> AppGateway:
    """Return the listener for an address. If its owner had restricted the `earlier` one, it stays restricted."""
    new, old = app_gateway_at(address), None if earlier is None else earlier.app
    if old is None or old == app_gateway_at(old.address):
        return new
    if new.address == old.address:
        return old
    (host, port), (new_host, new_port) = listening(old.listen), new.address.rsplit(":", 1)
    if host == host_of(old.address) or not is_own(host):
        candidates = (
            (new_host, host, own_address()) if new_host.replace(".", "").isdigit() else (host, own_address())
        )
        host = next((candidate for candidate in candidates if candidate and is_own(candidate)), "127.0.0.1")
    is_same_port = old.address.endswith(f":{new_port}")
    bracketed = f"[{host}]" if ":" in host else host
    return AppGateway(f"{bracketed}:{port if is_same_port else new_port}", new.address)


def ask_for_app(output: Output, earlier: GatewayConfig | None) -> AppGateway:
    """Ask for the app's address until it is valid. `earlier` has the listeners that this wallet may have open."""
    suggested, old = suggested_app(earlier), None if earlier is None else earlier.app
    output.talk(ABOUT_THE_APP)
    output.talk(_ADDRESS)
    if old is not None and old != suggested:
        output.talk(_MOVED.format(address=old.address), Level.WARNING)
    while True:
        typed = click.prompt(
            "This machine's address for the app", default=suggested.address, err=True
        ).strip()
        try:
            app = app_at(
                typed if ":" in typed else f"{typed}:{suggested.address.rpartition(':')[2]}", earlier
            )
            if app != suggested:
                _check_port(app, earlier)
        except UsageError as error:
            output.talk(str(error), Level.WARNING)
            continue
        if old is not None and app != old:
            output.talk(f"It will listen at {app.listen} (`door.app.listen` in config.yaml).")
        return app


def _check_port(app: AppGateway, earlier: GatewayConfig | None) -> None:
    port = listening(app.listen)[1]
    if earlier is not None and earlier.app is not None and port == listening(earlier.app.listen)[1]:
        return
    is_the_pages = earlier is not None and any(port == listening(it)[1] for it in earlier.listeners)
    if is_the_pages or free_port(port) != port:
        raise UsageError(
            f"port {port} is in use here, or needs root; give another, like HOST:{APP_PORT + 10}"
        )
