"""`assent phone`: set up and test the gateway, export the web page for its host, and show a phone's link."""

from __future__ import annotations

import textwrap
from pathlib import Path

import click

from assent._device.phone.access import (
    GatewayState,
    current_link,
    gateway_state,
    is_first_coordinator,
    need_gateway,
    networks_with_share,
)
from assent._device.phone.page_files import page_folder, publish_page
from assent.cli.common.call import Call, common
from assent.events import Level
from cluster.errors import ConfigError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.backup_paper import qr_text

__all__ = ["phone"]

_HOLDS_A_SHARE = """\
warning: THIS MACHINE HOLDS A SHARE on {networks}. Its thief could alter these files,
or use the web host's login, and so get the phone's share too. Do not upload them.
Run this command on a machine that holds no share, upload from there, and keep
the host's login off every node."""

_SCAN_IF_MOVED = (
    "If an address has changed, scan the code of `assent phone link` on each\n     phone that uses it."
)
_SCAN_SECOND = "Run `assent phone link`, and scan its code on each phone, under Settings,\n     Devices."


@click.group()
def phone() -> None:
    """Set up and test how phones connect, export the web page's files, or show a phone's link."""


@phone.command()
@common
def setup(call: Call) -> None:
    """Choose how phones reach this machine, for a wallet that exists.

    It asks the questions of `assent start --phone`, tests the answers, and saves them in the coordinator's
    config.yaml. The Android app and the web page each have a listener. An answer adds or changes one and keeps the
    other, and with both you can remove the one that no phone uses.
    """
    from assent._device.system_services.installing import RENEW_SERVICE, is_installed
    from assent.cli.joining.phone_setup import has_terminal, set_up_gateway

    coordinator = _coordinator(call, may_be_pending=True)
    if not has_terminal():
        raise UsageError(
            f"this command needs a terminal; in a script, edit `door:` in {coordinator.config_file}",
            code="no-terminal",
        )
    gateway = set_up_gateway(call.output, coordinator)
    stop = "`assent stop`, then " if gateway_state(coordinator) is GatewayState.RUNNING else ""
    restart = f"Run {stop}`assent run --background`."
    if is_installed(call.locate(may_be_pending=True)):
        restart = textwrap.fill(f"Now {RENEW_SERVICE}.", 74, break_on_hyphens=False).replace("\n", "\n     ")
    scan = _SCAN_IF_MOVED if is_first_coordinator(coordinator) else _SCAN_SECOND
    call.output.talk(
        f"What remains to do:\n\n  1. {restart}\n  2. {scan}\n"
        "  3. For a new phone, run `assent member add` or `replace` with --phone.\n"
    )
    if len(gateway.listeners) > 1:
        call.output.talk("To move a phone from the page to the app: assent member replace NAME --app\n")
    facts = {
        "address": gateway.where if gateway.has_page_listener else "",
        "page": gateway.page_url,
        "app_address": "" if gateway.app is None else gateway.app.address,
        "config": str(coordinator.config_file),
    }
    call.output.give(facts, f"saved in {coordinator.config_file}")


@phone.command()
@common
def test(call: Call) -> None:
    """Test that phones can reach this machine, and load the web page if they use it.

    For the Android app, it checks the address, the pinned key, and that a WebSocket arrives at this gateway. For the
    page, it checks the name, the certificate, the WebSocket, and that the page's host serves this release.

    Without a copy of the page on this machine, the page's files are NOT compared, and only the release that the host
    claims is shown. Compare that with the release that `assent phone publish` printed where you published it.

    It runs from this machine, so a phone on another network may still be blocked.
    """
    from assent._device.phone.checks.hosted_page import NOT_COMPARED
    from assent.cli.joining.phone_setup import show_checks

    coordinator = call.locate("coordinator", may_be_pending=True)
    gateway, state = need_gateway(coordinator), gateway_state(coordinator)
    checks = show_checks(
        call.output, gateway, coordinator.network, state, read_config(coordinator).socks, coordinator
    )
    is_ok, is_running = all(check.ok for check in checks), state is GatewayState.RUNNING
    if state is GatewayState.STOPPED:
        call.output.talk("The coordinator is not running; phones need `assent run`.", Level.WARNING)
    passed = "all tests passed"
    if any(check.text.startswith(NOT_COMPARED) for check in checks):
        passed += ", but the page's files were not compared"
    call.output.give({"ok": is_ok, "running": is_running, "checks": checks}, passed if is_ok else "")
    if not is_ok:
        raise ConfigError(
            "a test failed; fix it, or change the settings with `assent phone setup`",
            code="phone-test-failed",
        )


@phone.command()
@common
@click.argument("folder", type=click.Path(path_type=Path))
def publish(call: Call, *, folder: Path) -> None:
    """Copy the web page's files into FOLDER, ready for any web host with HTTPS.

    Run this on a machine that holds no share, upload from there, and keep the host's login off every node. Whoever can
    change the page can get the phone's share. The Android app needs none of this.
    """
    release, count = publish_page(page_folder(), folder)
    call.output.talk(
        f"Wrote {count} files. Phones that already have the page ask their owner before they update to this release."
    )
    if networks := networks_with_share(call.datadir):
        call.output.talk(_HOLDS_A_SHARE.format(networks=" and ".join(networks)), Level.WARNING)
    else:
        call.output.talk(
            "Upload them from a machine that holds no share, and keep the host's login off every node."
        )
    call.output.give({"folder": str(folder), "release": release, "files": count}, f"release {release}")


@phone.command()
@common
@click.option(
    "--app",
    is_flag=True,
    help="Show the Android app's code, if the gateway serves the web page too (default: ask; scripts get the page).",
)
@click.argument("name", default="")
def link(call: Call, *, app: bool, name: str) -> None:
    """Show the code that connects a phone to this cluster, as text and as a QR code.

    To invite a new phone, omit NAME; this works while `assent start` is waiting for devices. Later, that gives a
    member's phone this machine's address. To restore a phone that has already joined, give its NAME. Do that after
    replacing the handset or clearing the app's or browser's storage.

    Scan the code inside the Android app, or inside the web page at the address that you know. It names the page only
    in an invitation on regtest or signet, because a thief with this machine could name one that steals the seed phrase.

    \b
    Examples:
      assent phone link
      assent phone link phone --app
    """
    from assent.cli.joining.phone_choice import choose_app
    from assent.cli.joining.phone_codes import how_to_use

    coordinator = _coordinator(call) if app else call.locate("coordinator")
    shown = current_link(coordinator, name, for_app=choose_app(call, coordinator, is_given=app))
    call.output.talk(f"{how_to_use(shown.code)}\n\n{qr_text(shown.code)}")
    call.output.give(shown, shown.code)


def _coordinator(call: Call, *, may_be_pending: bool = False) -> DataDir:
    coordinator = call.locate("coordinator", may_be_pending=may_be_pending)
    if read_config(coordinator).role != "coordinator":
        raise ConfigError("phones connect to a coordinator; run this on the first device", code="wrong-role")
    return coordinator
