"""`assent notify`: choose where this device sends notifications, and test that."""

from __future__ import annotations

import os
import shlex
import signal
import sys
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from threading import Event as Flag

import click

from assent._client.deliveries.posting import NotDelivered
from assent._client.retrying import ServiceTrouble
from assent._device.notifications.checks import NOBODY_ADVICE, DestinationShown, show_notifier
from assent._device.notifications.desktop import has_desktop
from assent._device.notifications.outbox import send_test
from assent._device.notifications.settings import (
    DESKTOP,
    Destination,
    NotifyingDevice,
    Source,
    add_destination,
    destinations_of,
    remove_destination,
)
from assent.cli.common.call import Call, common
from assent.cli.common.process_log import with_log_format
from assent.events import Event, Level
from assent.log import Log
from cluster.errors import ClusterError, ConfigError, UsageError, one_line
from cluster.io.settings.reading import read_settings_text
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_role

__all__ = ["notify", "offer_notifications"]

_NONE = "none"

_WHY = """
A new payee, member or looser policy waits for some days, so that you can refuse it.
That protects you only if this device can tell you. Give one of these:
  - the URL of an ntfy topic that nobody can guess, which ntfy's phone app shows
  - the full path of a program, which gets each message as JSON"""


@click.group()
def notify() -> None:
    """Choose where this device sends notifications."""


@notify.command("add")
@common
@click.option(
    "--token-file", type=click.Path(path_type=Path), help="Read ntfy's access token from this file."
)
@click.argument("destination", nargs=-1, required=True)
def notify_add(call: Call, *, token_file: Path | None, destination: tuple[str, ...]) -> None:
    """Send a test to a destination, and keep it if that works.

    DESTINATION is the URL of an ntfy topic, the full path of a program with its arguments, or `desktop`. Put `--`
    before a program that has options. A running device uses it within seconds.

    A program runs without a shell, and inherits only PATH, HOME, USER, LANG, TZ and the desktop session's variables.
    `assent pages events#notifications` says what it gets. The destinations are kept in notify.yaml, beside
    config.yaml.

    \b
    Examples:
      assent notify add https://ntfy.example/our-wallet
      assent notify add -- /usr/local/bin/page --team treasury
    """
    token = "" if token_file is None else read_settings_text(token_file).strip()
    added = _add(_device(call), destination, token)
    call.output.give({"added": added.name}, _sent(added))


@notify.command("list")
@common
def notify_list(call: Call) -> None:
    """List the destinations, and the messages that wait for each."""
    shown = show_notifier(_device(call))
    nobody = "" if shown.faults else f"nobody is notified; {NOBODY_ADVICE}"
    call.output.give(shown, "\n".join(map(_row, shown.destinations)) or nobody)
    for fault in shown.faults:
        call.output.talk(fault, Level.WARNING)
    if shown.destinations and not shown.is_running:
        call.output.talk("the notifier is not running; `assent run` starts it", Level.WARNING)
    if shown.faults:
        raise click.exceptions.Exit(ConfigError.exit_code)


@notify.command("remove")
@common
@click.argument("which")
def notify_remove(call: Call, *, which: str) -> None:
    """Remove a destination. WHICH is its number in `assent notify list`, or `desktop`."""
    device = _device(call)
    remove_destination(device, which)
    call.output.give({"removed": which}, "removed")
    if not destinations_of(device).usable:
        call.output.talk(f"now nobody is notified; {NOBODY_ADVICE}", Level.WARNING)


@notify.command("test")
@common
def notify_test(call: Call) -> None:
    """Send a test to each destination."""
    device = _device(call)
    found = destinations_of(device)
    failures = list(found.faults)
    for destination in found.usable:
        try:
            _test(device, destination)
            call.output.talk(f"sent a test to {destination.name}")
        except NotDelivered as error:
            failures.append(error)
    for failure in failures[:-1]:
        call.output.talk(str(failure), Level.WARNING)
    if failures:
        raise failures[-1]
    if not found.usable:
        raise UsageError(f"nobody is notified; {NOBODY_ADVICE}", code="missing-option")
    call.output.give({"sent": [destination.name for destination in found.usable]}, "")


@notify.command("run")
@common
@with_log_format
@click.option(
    "--parent",
    type=int,
    hidden=True,
    help="Stop once the parent, which has this id, and the node have ended.",
)
def notify_run(call: Call, *, parent: int | None) -> None:
    """Run only the notifier, until Ctrl-C or SIGTERM.

    It needs no passphrase. `assent run` includes it, so this is for a node that runs as `assent node run`.
    """
    from assent._device.notifications.notifier import run_notifier

    stop = Flag()
    signal.signal(signal.SIGTERM, lambda number, frame: stop.set())
    signal.pthread_sigmask(
        signal.SIG_SETMASK, ()
    )  # `assent run` blocks signals before it starts its children
    log, datadir = Log("notifier"), call.locate(may_be_pending=True)
    log.info("started")

    def pause(seconds: float) -> bool:
        # A node outlives a killed `assent run`, and must not sign without its notifier.
        is_orphan = parent not in {None, os.getppid()}
        return (is_orphan and not process_at(datadir.control_socket)) or stop.wait(seconds)

    run_notifier(partial(_log, log), datadir, pause)


def offer_notifications(call: Call, datadir: DataDir) -> None:
    """Ask the owner of a node that has just been set up for a destination, unless it has one. A script gets advice."""
    if read_role(datadir) != "node":
        return
    device = NotifyingDevice.of(datadir)
    if any(destination.source is Source.OWN for destination in destinations_of(device).usable):
        return
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        call.output.talk(f"to hear of what waits for your objection, {NOBODY_ADVICE}")
        return
    call.output.talk(
        _WHY + (f"\n  - `{DESKTOP}`, which you see only at this computer" if has_desktop() else "")
    )
    while True:
        typed = click.prompt(
            "Where to send notifications", default=DESKTOP if has_desktop() else _NONE, err=True
        )
        if typed.strip().lower() == _NONE:
            call.output.talk(f"To be told later, {NOBODY_ADVICE}.", Level.WARNING)
            return
        try:
            call.output.talk(_sent(_add(device, _words(typed), "")))
            return
        except ClusterError as error:
            call.output.talk(f"{error}. Try again, or type `{_NONE}`.", Level.WARNING)


def _words(typed: str) -> list[str]:
    try:
        return shlex.split(typed) or [""]
    except ValueError:
        raise UsageError("a quote is not closed", code="invalid-setting") from None


def _device(call: Call) -> NotifyingDevice:
    return NotifyingDevice.of(call.locate(may_be_pending=True))


def _add(device: NotifyingDevice, words: Sequence[str], token: str) -> Destination:
    return add_destination(device, words, token, partial(_test, device))


def _test(device: NotifyingDevice, destination: Destination) -> None:
    try:
        send_test(destination, device.home, time.time_ns() // 1_000_000)
    except NotDelivered as error:
        raise NotDelivered(f"the test did not reach {destination.name}: {error}") from None


def _sent(destination: Destination) -> str:
    return f"added {destination.name}, and sent a test; check that it has arrived"


def _row(shown: DestinationShown) -> str:
    label = {Source.OWN: str(shown.number), Source.DESKTOP: DESKTOP}.get(shown.source, shown.source)
    waiting = f"; {shown.waiting} waiting" if shown.waiting else ""
    ending = f' (ends in "{one_line(shown.ending)}")' if shown.ending else ""
    return f"{label}: {shown.name}{ending}{waiting}" + (
        f"; FAILING: {shown.trouble}" if shown.trouble else ""
    )


def _log(log: Log, event: Event) -> None:
    log.warning(event.describe(), **({"code": event.code} if isinstance(event, ServiceTrouble) else {}))
