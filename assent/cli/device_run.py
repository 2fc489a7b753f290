"""`assent run` and `assent stop`: start and stop all of this device's processes."""

from __future__ import annotations

import click

from assent._device.processes import run_device, stop_device
from assent.cli.call import Call, common, passphrase_options
from cluster.storage.datadir import DataDir

__all__ = ["device_run", "stop"]


@click.command("run")
@common
@passphrase_options
def device_run(call: Call) -> None:
    """Run this device's node, and its coordinator if it has one, until Ctrl-C or SIGTERM.

    The node and the coordinator run as separate processes. This keeps the node's key share out of the
    coordinator, which accepts network connections.

    \b
    Examples:
      assent run
      assent run --passphrase-file /run/credentials/passphrase
    """
    datadir = call.locate()

    def report_ready(roles: list[str]) -> None:
        call.output.talk(f"running on this device: {', '.join(roles)}")
        call.output.talk("leave it running so that this device can sign; Ctrl-C or `assent stop` stops it")
        call.output.give({"ready": True, "parties": roles, "network": datadir.network}, "")

    ended = run_device(datadir, lambda: _passphrase(call, datadir), report_ready)
    if ended.interrupted:
        raise KeyboardInterrupt
    if ended.exit_code:
        raise click.exceptions.Exit(ended.exit_code)


def _passphrase(call: Call, datadir: DataDir) -> bytes:
    """Return the passphrase. If it is typed at a prompt, verify it now, so that the user can retry after a typo."""
    if not call.passphrase.asks:
        return call.passphrase.read()
    passphrase, seed = call.open_seed(datadir)
    seed.wipe()
    return passphrase


@click.command()
@common
def stop(call: Call) -> None:
    """Stop this device's processes, whether they run in the background or in another terminal.

    \b
    Examples:
      assent stop
    """
    roles = stop_device(call.locate())
    call.output.give({"stopped": roles}, f"stopped: {', '.join(roles)}")
