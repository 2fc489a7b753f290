"""`assent service install`: write a systemd unit or a launchd job for this installation."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from msgspec.structs import asdict

from assent._device.newcomers.pending import runs_while_pending
from assent.cli.common.call import Call, common
from assent.events import Level
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir

if TYPE_CHECKING:
    from assent._device.system_services.installing import ServicePlan

__all__ = ["service_install"]


@click.command("install")
@common
@click.option(
    "--system",
    is_flag=True,
    help="Write a sandboxed service of the whole machine, which runs as the data directory's owner. Needs root.",
)
@click.option(
    "--metrics-port",
    type=click.IntRange(1, 65_535),
    help="Also write a service that runs `assent metrics` at this port on loopback.",
)
@click.option("--name", default="", help="Name of the service (default: assent-MEMBER-NETWORK).")
@click.option("--out", type=click.Path(path_type=Path), help="Write into this directory instead.")
@click.option("--print", "only_print", is_flag=True, help="Print the files, and write nothing.")
@click.option("--force", is_flag=True, help="Replace a different file of the same name.")
@click.option(
    "--passphrase-file",
    type=click.Path(path_type=Path),
    help="Have the service read the passphrase from this file, which must have mode 600, and check it now.",
)
def service_install(call: Call, *, out: Path | None, only_print: bool, force: bool, **chosen: Any) -> None:
    """Write a systemd unit (on macOS, a launchd job) that keeps this device running.

    It runs what the data directory holds: a whole device, a node, a coordinator or a wallet service. The passphrase is
    never in the unit: systemd keeps it encrypted, unless you give --passphrase-file. This command starts nothing, and
    prints the commands that do.

    To remove a service, run `systemctl disable --now NAME` (with --user for your own) or `launchctl bootout`, and
    delete its file and its encrypted passphrase.

    \b
    Examples:
      assent service install
      assent service install --system --datadir /var/lib/assent-node
    """
    from assent._device.system_services import installing

    if only_print and (out or force):
        raise UsageError("--print writes nothing; omit --out and --force", code="conflicting-options")
    file = call.passphrase.file
    options = installing.InstallOptions(
        manager="launchd" if sys.platform == "darwin" else "systemd",
        passphrase_file=file and file.absolute(),
        out=out and out.absolute(),
        **chosen,
    )
    root = DataDir.locate(call.datadir, "").root
    with installing.as_owner(root, system=options.system):
        datadir = call.locate(may_be_pending=True)
        datadir = datadir if runs_while_pending(datadir) else call.locate()
        plan = installing.plan_services(datadir, options, lambda: call.unlock(datadir).wipe())
    written = [] if only_print else installing.write_services(datadir, plan, force=force)
    for note in plan.notes:
        call.output.talk(note, Level.WARNING)
    text = (
        "\n".join(file.text for file in plan.files).rstrip()
        if only_print
        else _text(plan, written, options.system)
    )
    call.output.give({**asdict(plan), "written": written}, text)


def _text(plan: ServicePlan, written: list[str], is_system: bool) -> str:
    files = [f"{'wrote' if file.path in written else 'unchanged:'} {file.path}" for file in plan.files]
    heading = f"Nothing was started. Run these{' as root' if is_system else ''}:"
    return "\n".join([*files, heading, *(f"  {command}" for command in plan.next_commands)])
