"""`assent phone`: set up and test the gateway, export the phone app for a web host, and show a phone's link."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.phone.access import GatewayState, current_link, gateway_state, need_gateway
from assent._device.phone.page_files import page_folder, publish_page
from assent.cli.call import Call, common
from assent.events import Level
from cluster.errors import ConfigError, UsageError
from cluster.process.config import read_config
from cluster.protocol.wallets.backup_paper import qr_text

__all__ = ["phone"]


@click.group()
def phone() -> None:
    """Set up and test how phones connect, export the phone app's files, or show a phone's link."""


@phone.command()
@common
def setup(call: Call) -> None:
    """Choose how phones reach this machine, for a wallet that exists.

    It asks the questions of `assent start --phone`, tests the answers, and saves them in the coordinator's
    config.yaml.
    """
    from assent.cli.joining.phone_setup import has_terminal, set_up_gateway

    coordinator = call.locate("coordinator", may_be_pending=True)
    if read_config(coordinator).role != "coordinator":
        raise ConfigError("phones connect to a coordinator; run this on the first device", code="wrong-role")
    if not has_terminal():
        raise UsageError(
            f"this command needs a terminal; in a script, edit `door:` in {coordinator.config_file}",
            code="no-terminal",
        )
    gateway = set_up_gateway(call.output, coordinator)
    stop = "`assent stop`, then " if gateway_state(coordinator) is GatewayState.RUNNING else ""
    call.output.talk(
        f"What remains to do:\n\n  1. Run {stop}`assent run --background`.\n"
        "  2. On each phone that is a member, open the link of `assent phone link`.\n"
        "  3. For a new phone, run `assent member add` or `replace` with --phone.\n"
    )
    facts = {"address": gateway.where, "page": gateway.page_url, "config": str(coordinator.config_file)}
    call.output.give(facts, f"saved in {coordinator.config_file}")


@phone.command()
@common
def test(call: Call) -> None:
    """Test that phones can reach this machine and load the app.

    It checks the name, the certificate, that a WebSocket arrives at this gateway, and that the app's address serves
    this release. It runs from this machine, so a phone on another network may still be blocked.
    """
    from assent.cli.joining.phone_setup import show_checks

    coordinator = call.locate("coordinator", may_be_pending=True)
    gateway, state = need_gateway(coordinator), gateway_state(coordinator)
    checks = show_checks(call.output, gateway, coordinator.network, state, read_config(coordinator).socks)
    is_ok, is_running = all(check.ok for check in checks), state is GatewayState.RUNNING
    if state is GatewayState.STOPPED:
        call.output.talk("The coordinator is not running; phones need `assent run`.", Level.WARNING)
    call.output.give(
        {"ok": is_ok, "running": is_running, "checks": checks}, "all tests passed" if is_ok else ""
    )
    if not is_ok:
        raise ConfigError(
            "a test failed; fix it, or change the settings with `assent phone setup`",
            code="phone-test-failed",
        )


@phone.command()
@common
@click.argument("folder", type=click.Path(path_type=Path))
def publish(call: Call, *, folder: Path) -> None:
    """Copy the phone app's files into FOLDER, ready for any web host with HTTPS."""
    release, count = publish_page(page_folder(), folder)
    call.output.talk(
        f"Wrote {count} files. Phones that already have the app ask their owner before they update to this release."
    )
    call.output.give({"folder": str(folder), "release": release, "files": count}, f"release {release}")


@phone.command()
@common
@click.argument("name", default="")
def link(call: Call, *, name: str) -> None:
    """Show the link and QR code that connect a phone to this cluster.

    To invite a new phone, omit NAME; this works while `assent start` is waiting for devices. To reconnect a
    phone that has already joined, give its NAME. Do that after replacing the handset or clearing the browser's
    storage.
    """
    phone_link = current_link(call.locate("coordinator"), name)
    call.output.talk(qr_text(phone_link.link))
    call.output.give(phone_link, phone_link.link)
