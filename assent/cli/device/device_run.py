"""`assent run`, `assent service run` and `assent stop`: start and stop this device's processes."""

from __future__ import annotations

import json
import os
from contextlib import suppress

import click

from assent._client.client_device import is_receiver
from assent._device.directory.locating import find_lone_oracle
from assent._device.newcomers.pending import runs_while_pending
from assent._device.notifications.presence import notify_file
from assent._device.notifications.settings import NotifyingDevice, destinations_of
from assent._device.processes.processes import in_background, is_service_running, log_file, stop_device
from assent._device.processes.supervisor import run_device
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import offer_to_date_budgets
from assent.cli.common.process_log import with_log_format
from assent.cli.device.service_configure import configure
from assent.cli.device.service_install import service_install
from assent.cli.device.service_resume import resume
from assent.events import Event, Level
from assent.log import FORMAT_VARIABLE, Log
from cluster.errors import ClusterError, ConfigError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["device_run", "service", "stop"]

_with_background = click.option(
    "--background",
    is_flag=True,
    help="Return to the shell once everything is ready, and log to run.log in the data directory.",
)


# `assent service openapi`: print the description of the HTTP API.


@click.command()
@common
def openapi(call: Call) -> None:
    """Print the OpenAPI 3.1 document of the wallet service's HTTP API.

    This needs neither a data directory nor the extra `http`. `assent pages api` shows how to use the API.

    \b
    Examples:
      assent service openapi > assent.openapi.json
    """
    from assent.http.openapi import openapi_document

    document = openapi_document()
    call.output.give(document, json.dumps(document, indent=2))


@click.command("run")
@common
@passphrase_options
@_with_background
@with_log_format
def device_run(call: Call, *, background: bool) -> None:
    """Run this device's node, coordinator and wallet service until Ctrl-C or SIGTERM.

    A device runs those of the three that it has. The wallet service finishes open payments: it collects late
    approvals, broadcasts, and rebroadcasts until they confirm. Each runs as a separate process, so that only the
    node has the key share, and is started again if it is killed. So does the notifier (`assent notify`).

    \b
    Examples:
      assent run
      assent run --background
      assent run --passphrase-file /run/credentials/passphrase
    """
    datadir = call.locate(may_be_pending=True)
    _run(call, datadir if runs_while_pending(datadir) else call.locate(), background=background)


@click.group()
def service() -> None:
    """Run the wallet service, which finishes payments."""


service.add_command(configure)
service.add_command(service_install)
service.add_command(openapi)
service.add_command(resume)


@service.command("run")
@common
@passphrase_options
@_with_background
@with_log_format
def service_run(call: Call, *, background: bool) -> None:
    """Run only the wallet service, until Ctrl-C or SIGTERM.

    It requests, broadcasts and follows the payments that you have started, and the refunds of expired swaps. It has
    the client's key, but neither the passphrase nor a key share. `assent run` includes it.

    \b
    Examples:
      assent service run --background
    """
    datadir = call.locate("client")
    if not read_config(datadir).is_client_or_viewer:
        raise ConfigError(
            f"{datadir.path}: this device has no client; run the wallet service on the device that pays",
            code="wrong-role",
        )
    if is_service_running(datadir):
        raise StateError(
            "the wallet service is already running; `assent stop` stops it", code="datadir-in-use"
        )
    _run(call, datadir, background=background)


def _run(call: Call, datadir: DataDir, *, background: bool) -> None:
    def report_ready(roles: list[str]) -> None:
        call.output.talk(f"running on this device: {_named(roles)}")
        if background:
            call.output.talk(f"it logs to {log_file(datadir)}; `assent stop` stops it")
        else:
            purpose = "payments finish by themselves" if roles == ["client"] else "this device can sign"
            if read_config(datadir).role == "viewer":
                purpose = "buyers get invoices" if is_receiver(datadir) else "deposits are reported"
            if exists(datadir.pending_file) and "node" in roles:
                purpose = (
                    "it joins, and gets its share, once the owners have approved and the delay has passed"
                )
            call.output.talk(f"leave it running so that {purpose}; Ctrl-C or `assent stop` stops it")
        with suppress(ClusterError):  # a coordinator alone has no notifier
            for fault in destinations_of(NotifyingDevice.of(datadir)).faults:
                if str(notify_file(datadir)) in str(fault):
                    call.output.talk(f"these destinations are not notified: {fault}", Level.WARNING)
        call.output.give({"ready": True, "parties": roles, "network": datadir.network}, "")

    def report(event: Event) -> None:
        if event.level is Level.WARNING and os.environ.get(FORMAT_VARIABLE) == "json":
            Log("device").warning(event.describe())
        else:
            with suppress(OSError):  # the node must go on although the log's disk is full
                call.output.report(event)

    if background:
        passphrase, seed = call.open_seed(datadir)
        identity = seed.keys(datadir.network).identity()
        seed.wipe()
        roles = in_background(report, datadir, passphrase)
        report_ready(roles)
        if "node" in roles:
            offer_to_date_budgets(call, datadir, identity.sign)
        return
    ended = run_device(report, datadir, lambda: _passphrase(call, datadir), report_ready)
    if ended.interrupted:
        raise KeyboardInterrupt
    if ended.exit_code:
        raise click.exceptions.Exit(ended.exit_code)


def _named(roles: list[str]) -> str:
    return ", ".join("wallet service" if role == "client" else role for role in roles)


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
    datadir = find_lone_oracle(call.datadir, call.network) or call.locate_running(may_be_pending=True)
    roles = stop_device(datadir)
    if "client" in roles:
        from assent._device.channels.checks import loop_problems

        for problem in (*loop_problems(datadir), *loop_problems(datadir.beside("client"))):
            call.output.talk(f"warning: {problem.text}; {problem.do}", Level.WARNING)
    call.output.give({"stopped": roles}, f"stopped: {_named(roles)}")
