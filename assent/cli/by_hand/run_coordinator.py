"""`assent coordinator run`: run a coordinator in the foreground."""

from __future__ import annotations

import signal
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent._device.keys.hardened_keys import load_keys
from assent.cli.by_hand.run import with_transcript
from assent.cli.common.call import NETWORKS, Call, common, passphrase_options
from assent.cli.common.process_log import (
    log_flood_risk,
    log_records,
    log_stop,
    log_swap_risk,
    report_ready,
    with_log_format,
)
from assent.log import Log
from cluster.io.presence import exists
from cluster.process.party import opened
from cluster.process.settings.defaults import DEFAULT_GATEWAY
from cluster.protocol.machine.step import Notice

if TYPE_CHECKING:
    from cluster.process.serving import Ready, Serving

__all__ = ["coordinator"]

_REACH = {
    "online": "is online",
    "unreachable": "has stopped answering",
    "version-mismatch": "runs another release",
}


@click.group()
def coordinator() -> None:
    """Run a coordinator, which relays messages between clients and nodes."""


@coordinator.command("run")
@common
@passphrase_options
@with_transcript
@with_log_format
@click.option(
    "--seed-fd", type=click.IntRange(0), hidden=True, help="Read the seed from this file descriptor."
)
@click.option(
    "--door",
    is_flag=False,
    flag_value=DEFAULT_GATEWAY,
    metavar="[HOST:PORT]",
    help=(
        f"Accept connections from phones at this address (default: {DEFAULT_GATEWAY}). Further settings "
        "are under `door:` in config.yaml."
    ),
)
@click.option(
    "--door-page",
    is_flag=True,
    help="Also serve the phone web app, at the address where phones connect (regtest and signet only).",
)
def coordinator_run(
    call: Call, transcript: Path | None, *, seed_fd: int | None, door: str | None, door_page: bool
) -> None:
    """Relay messages between clients and nodes until Ctrl-C or SIGTERM."""
    from assent._device.processes.coordinator import hide_device_secrets, phone_services
    from assent._device.processes.program import handed_seed
    from cluster.main.serving_coordinator import serve_coordinator
    from cluster.process.serving import check_backend

    check_backend()
    signal.pthread_sigmask(
        signal.SIG_SETMASK, ()
    )  # `assent run` blocks signals before it starts its children
    log, datadir = Log("coordinator"), call.locate("coordinator", may_be_pending=True)
    if seed_fd is not None and (fault := hide_device_secrets(datadir, NETWORKS)):
        log.warning("sandbox unavailable: this process can read the device's sealed seed", why=fault)
    with opened(datadir, "coordinator") as party:
        beside = phone_services(
            party,
            door,
            serves_page=door_page,
            on_failed_notification=lambda reason: log.warning("notification failed", why=reason),
            on_app_bind=partial(_log_app_listener, log),
        )
        # `assent run` has decrypted the seed already, and passes it through a pipe.
        open_seed = partial(call.unlock, datadir) if seed_fd is None else partial(handed_seed, seed_fd)
        keys = load_keys(party, open_seed, partial(log_swap_risk, log), partial(log_flood_risk, log))
        on_ready: Serving = partial(report_ready, call, log=log)
        signal_number = 0
        if exists(datadir.pending_file):
            from cluster.features.pairing.process.pending_coordinator import carry_until_admitted

            log.info("not a member yet, so only changes of members are passed on")
            signal_number = carry_until_admitted(party, keys, on_ready)
            on_ready = partial(_log_admitted, log)
        signal_number = signal_number or serve_coordinator(
            party,
            keys,
            on_ready,
            on_record=partial(log_records, log),
            on_reach=partial(_log_reach, log),
            on_notice=partial(_log_notice, log),
            transcript=transcript,
            beside=beside,
        )
    log_stop(log, signal_number)


def _log_app_listener(log: Log, failure: str) -> None:
    if failure:
        log.warning("the Android app cannot connect; trying again, see `assent doctor`", why=failure)
    else:
        log.info("the Android app can connect now")


def _log_admitted(log: Log, facts: Ready) -> None:
    log.info("now a member, and serving", where=", ".join(facts.where))


def _log_notice(log: Log, notice: Notice) -> None:
    if notice.code == "forward-refused":
        log.warning("channel notice", code=notice.code, wallet=notice.wallet, message=notice.text)
        return
    if notice.code == "version-mismatch":
        log.warning("machine refused", code=notice.code, message=notice.text)
        return
    log.warning("alarm", code=notice.code, what=notice.text, see="assent evidence list", message=notice.text)


def _log_reach(log: Log, node: str, reach: str) -> None:
    write = log.info if reach == "online" else log.warning
    write("node connection", node=node, state=reach, message=f"node {node} {_REACH[reach]}")
