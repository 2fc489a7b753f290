"""Chooses between the Android app and the web page for a link, and sets up a listener that is missing."""

from __future__ import annotations

import sys
from dataclasses import replace

import click

from assent._device.members.inviting import phone_gateway
from assent._device.phone.access import GatewayState, gateway_state, stored_gateway
from assent._device.phone.checks.connecting import RESTART
from assent._device.processes.restarting import restart_device
from assent._device.system_services.installing import RENEW_SERVICE, is_installed
from assent.cli.common.call import Call
from assent.cli.joining import phone_setup
from assent.cli.joining.app_questions import ask_for_app
from cluster.errors import StateError
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_gateway
from cluster.process.settings.gateway_config import GatewayConfig

__all__ = ["choose_app", "gateway_for_newcomer"]


def choose_app(call: Call, coordinator: DataDir, *, is_given: bool) -> bool:
    """Return True if a link is for the Android app. If --app `is_given`, offer to add a missing listener.

    With both listeners a person is asked, and a script gets the page.
    """
    gateway = stored_gateway(coordinator)
    has_app = gateway is not None and gateway.app is not None
    may_ask = phone_setup.has_terminal() and not call.output.as_json
    if is_given:
        if may_ask and not has_app:
            _add_app(call, coordinator, gateway)
        return True
    if gateway is None or len(gateway.listeners) == 1 or not (may_ask and sys.stdout.isatty()):
        return gateway is not None and not gateway.has_page_listener
    kinds = click.Choice(["app", "page"], case_sensitive=False)
    kind: str = click.prompt("Does that phone use the Android app or the web page", type=kinds, err=True)
    return kind == "app"


def gateway_for_newcomer(call: Call, datadir: DataDir, link: str, *, for_app: bool = False) -> GatewayLink:
    """Return the addresses for a new phone's link, after a test. Offer to set up what this device's gateway lacks."""
    coordinator = datadir.beside("coordinator")
    if link or not exists(coordinator.config_file):
        return phone_gateway(datadir, link, for_app=for_app)
    if stored_gateway(coordinator) is None and not for_app and phone_setup.has_terminal():
        call.output.talk("This device has no gateway for phones yet.")
        phone_setup.set_up_gateway(call.output, coordinator)
        _restart(call, coordinator)
    for_app = choose_app(call, coordinator, is_given=for_app)
    chosen, config = phone_gateway(datadir, "", for_app=for_app), read_config(coordinator)
    if config.door is not None:
        used = replace(config.door, has_page_listener=False) if for_app else replace(config.door, app=None)
        state = gateway_state(coordinator)
        phone_setup.warn_if_unreachable(call.output, used, datadir.network, state, config.socks, coordinator)
    return chosen


def _add_app(call: Call, coordinator: DataDir, earlier: GatewayConfig | None) -> None:
    phone_setup.finished_state(coordinator)
    kept = "" if earlier is None else " The web page's listener stays."
    call.output.talk(f"This device has no listener for the Android app yet.{kept}")
    app = ask_for_app(call.output, earlier)
    store_gateway(coordinator, replace(earlier or GatewayConfig(has_page_listener=False), app=app))
    _restart(call, coordinator)


def _restart(call: Call, coordinator: DataDir) -> None:
    """Restart this device, so that its gateway has the stored settings. Otherwise raise StateError with the steps."""
    device = call.locate(may_be_pending=True)
    if is_installed(device):
        advice = RENEW_SERVICE
    elif gateway_state(coordinator) is not GatewayState.RUNNING:
        advice = "run `assent run --background`"
    elif click.confirm("Restart this device in the background now, to open it?", default=True, err=True):
        passphrase, seed = call.open_seed(device)
        seed.wipe()
        call.output.talk("Restarting, and waiting up to half a minute for the other nodes...")
        restart_device(call.output.report, device, passphrase)
        call.output.talk("This device runs again.\n")
        return
    else:
        advice = RESTART
    raise StateError(
        f"the gateway is saved, and no phone has a link yet; {advice}, then repeat this command",
        code="restart-needed",
    )
