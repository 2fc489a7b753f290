"""`assent node run` and `assent coordinator run`: run a single node or coordinator in the foreground."""

from __future__ import annotations

import signal
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent._device.hardened_keys import load_keys
from assent.cli.call import NETWORKS, Call, common, passphrase_options
from assent.log import Log
from cluster.machine.step import ApprovalPrompt, Notice
from cluster.process.defaults import DEFAULT_GATEWAY
from cluster.process.party import opened
from cluster.roster.roster import Roster

if TYPE_CHECKING:
    from cluster.process.serving import Ready

__all__ = ["coordinator", "node"]


@click.group()
def coordinator() -> None:
    """Run a coordinator, which relays messages between clients and nodes."""


@click.group()
def node() -> None:
    """Run a signing node."""


_with_transcript = click.option(
    "--transcript",
    type=click.Path(path_type=Path),
    help=(
        "Log every message sent or received to this file, which only you can read. `assent audit` checks "
        "such logs."
    ),
)


@coordinator.command("run")
@common
@passphrase_options
@_with_transcript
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
    from assent._device.coordinator import hide_device_secrets, phone_services
    from assent._device.program import handed_seed
    from cluster.process.serving import check_backend
    from cluster.process.serving_coordinator import serve_coordinator

    check_backend()
    log, datadir = Log("coordinator"), call.locate("coordinator")
    if seed_fd is not None and (fault := hide_device_secrets(datadir, NETWORKS)):
        log.warning("sandbox unavailable: this process can read the device's sealed seed", why=fault)
    with opened(datadir, "coordinator") as party:
        beside = phone_services(
            party,
            door,
            serves_page=door_page,
            on_failed_notification=lambda reason: log.warning("notification failed", why=reason),
        )
        # `assent run` has decrypted the seed already, and passes it through a pipe.
        open_seed = partial(call.unlock, datadir) if seed_fd is None else partial(handed_seed, seed_fd)
        keys = load_keys(party, open_seed, partial(_log_swap_risk, log))
        signal_number = serve_coordinator(
            party,
            keys,
            lambda facts: _report_ready(call, facts, log),
            on_record=lambda kinds: _log_records(log, kinds),
            transcript=transcript,
            beside=beside,
        )
    _log_stop(log, signal_number)


@node.command("run")
@common
@passphrase_options
@_with_transcript
@click.option(
    "--rescue",
    "rescuers",
    multiple=True,
    help=(
        "For an emergency sweep without a coordinator: also connect to the device that runs `assent "
        "rescue --listen`. Give its roster name and address as NAME=tcp://HOST:PORT. That device can "
        "request only a sweep to the rescue address."
    ),
)
def node_run(call: Call, transcript: Path | None, *, rescuers: tuple[str, ...]) -> None:
    """Run this signing node until Ctrl-C or SIGTERM.

    The node signs the requests that its policy allows.
    """
    from cluster.process.serving import check_backend
    from cluster.process.serving_node import serve_node

    check_backend()
    log = Log("node")

    def log_question(question: ApprovalPrompt) -> None:
        log.info("waiting for the owner's approval", id=question.subject.hex()[:16], see="assent pending")

    def log_notice(notice: Notice) -> None:
        if notice.code:  # an alarm's text names nodes and record counts, never amounts
            log.warning("alarm", code=notice.code, what=notice.text, see="assent status")
            return
        log.warning("policy notice", id=notice.subject.hex()[:16], see="assent status")

    def log_store(text: str) -> None:
        log.warning("state store notice", says=text, see="assent status")

    with opened(call.locate(), "node") as party:
        keys = load_keys(party, partial(call.unlock, party.datadir), partial(_log_swap_risk, log))
        signal_number = serve_node(
            party,
            keys,
            lambda facts: _report_ready(call, facts, log),
            rescuers=dict(_parse_rescuer(party.need_roster(), text) for text in rescuers),
            on_question=log_question,
            on_notice=log_notice,
            on_record=lambda kinds: _log_records(log, kinds),
            on_store=log_store,
            transcript=transcript,
        )
    _log_stop(log, signal_number)


def _parse_rescuer(roster: Roster, text: str) -> tuple[bytes, str]:
    """Parse NAME=tcp://HOST:PORT into the identity key and address of the device that leads an emergency sweep."""
    from assent._client.values import rescue_coordinator_of

    entry = rescue_coordinator_of(text, roster, "--rescue")
    return entry.identity, entry.endpoint


def _log_swap_risk(log: Log, reason: str) -> None:
    log.warning("cannot lock memory: secrets may be written to swap", why=reason)


def _log_stop(log: Log, signal_number: int) -> None:
    """Log the shutdown. SIGTERM is a normal exit; Ctrl-C exits with the code for an interruption."""
    log.info("stopped", signal=signal.Signals(signal_number).name if signal_number else "none")
    if signal_number == signal.SIGINT:
        raise KeyboardInterrupt


def _report_ready(call: Call, facts: Ready, log: Log) -> None:
    where = ", ".join(facts.where)
    verb = "listening at" if facts.role == "coordinator" else "dialling"
    call.output.talk(f"ready {facts.role} {facts.name} on {facts.network}, {verb} {where}")
    if facts.role == "node" and not facts.has_policy:
        log.warning("no active policy: every request is refused", see="assent policy set FILE")
    call.output.give(
        {
            "ready": True,
            "role": facts.role,
            "name": facts.name,
            "network": facts.network,
            "where": list(facts.where),
        },
        "",
    )


def _log_records(log: Log, kinds: Sequence[str]) -> None:
    """Log the kinds of newly stored database records, except clock and boot records. Never log their content."""
    logged = [kind for kind in kinds if kind not in {"clock", "boot"}]
    if logged:
        log.info("records stored", kinds=" ".join(logged))
