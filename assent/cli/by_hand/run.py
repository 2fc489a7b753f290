"""`assent node run`: run a signing node in the foreground."""

from __future__ import annotations

import signal
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent._device.keys.hardened_keys import load_keys
from assent.cli.common.call import Call, common, passphrase_options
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
from cluster.protocol.machine.step import ApprovalPrompt, Notice
from cluster.protocol.roster.roster import Roster

if TYPE_CHECKING:
    from cluster.process.serving import Ready, Serving

__all__ = ["node", "with_transcript"]

_CHANNEL_NOTICES = {
    "channel-opened",
    "channel-closed",
    "channel-exit",
    "channel-back",
    "channel-closing",
    "channel-backup",
    "channel-host-asked",
    "channel-host-changed",
    "channel-offer-declined",
    "channel-book-lost",
    "channel-payment-failed",
    "channel-false-lock",
}

_LINKS = {
    "connected": "connected to coordinator {}",
    "connecting": "lost the connection to coordinator {}; trying again",
    "refused": "coordinator {} refuses this node; is it of another cluster?",
}


class _NodeCommands(click.Group):
    """A group that imports `log` only when it is called, so that a signing node does not load it."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return [*super().list_commands(ctx), "log"]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name != "log":
            return super().get_command(ctx, cmd_name)
        from assent.cli.node_log.command import node_log

        return node_log


@click.group(cls=_NodeCommands)
def node() -> None:
    """Run a signing node, or list its records."""


with_transcript = click.option(
    "--transcript",
    type=click.Path(path_type=Path),
    help=(
        "Log every message sent or received to this file, which only you can read. `assent audit` checks "
        "such logs."
    ),
)


@node.command("run")
@common
@passphrase_options
@with_transcript
@with_log_format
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
    from cluster.main.serving_node import serve_node
    from cluster.process.serving import check_backend

    check_backend()
    log = Log("node")
    signal.pthread_sigmask(
        signal.SIG_SETMASK, ()
    )  # `assent run` blocks signals before it starts its children
    with opened(call.locate(may_be_pending=True), "node") as party:
        keys = load_keys(
            party,
            partial(call.unlock, party.datadir),
            partial(log_swap_risk, log),
            partial(log_flood_risk, log),
        )
        on_ready: Serving = partial(report_ready, call, log=log)
        signal_number = 0
        if exists(party.datadir.pending_file):
            from cluster.features.pairing.process.pending_node import wait_until_admitted

            log.info("not a member yet; waiting for the owners' approvals and the delay", see="assent join")
            signal_number = wait_until_admitted(party, keys, on_ready)
            on_ready = partial(_log_admitted, log)
        signal_number = signal_number or serve_node(
            party,
            keys,
            on_ready,
            rescuers=dict(_parse_rescuer(party.need_roster(), text) for text in rescuers),
            on_question=partial(_log_question, log),
            on_notice=partial(_log_notice, log),
            on_record=partial(log_records, log),
            on_store=partial(_log_store, log),
            on_link=partial(_log_link, log),
            on_backup=partial(_log_backup, log),
            on_oracle=lambda text: log.info("oracle", what=text, message=f"oracle: {text}"),
            transcript=transcript,
        )
    log_stop(log, signal_number)


def _log_question(log: Log, question: ApprovalPrompt) -> None:
    log.info("waiting for the owner's approval", id=question.subject.hex()[:16], see="assent pending")


def _log_notice(log: Log, notice: Notice) -> None:
    if notice.code in _CHANNEL_NOTICES:
        log.warning("channel notice", code=notice.code, wallet=notice.wallet, message=notice.text)
    elif notice.code:  # an alarm's text names nodes and record counts, never amounts
        _log_alarm(log, notice)
    else:
        message = "there is a notice for the owner about a request, a freeze or a policy change"
        log.warning("policy notice", id=notice.subject.hex()[:16], see="assent status", message=message)


def _log_store(log: Log, text: str) -> None:
    log.warning("state store notice", says=text, see="assent status", message=text)


def _log_backup(log: Log, wallet: str, text: str) -> None:
    log.warning("backup notice", wallet=wallet, says=text, see="assent doctor", message=text)


def _log_link(log: Log, name: str, state: str) -> None:
    write = log.info if state == "connected" else log.warning
    write("coordinator connection", coordinator=name, state=state, message=_LINKS[state].format(name))


def _log_alarm(log: Log, notice: Notice) -> None:
    commands = {
        "member-change": "assent member list",
        "lie-proven": "assent evidence list",
        "oracle-conflict": "assent evidence list",
    }
    see = commands.get(notice.code, "assent status")
    log.warning("alarm", code=notice.code, what=notice.text, see=see, message=notice.text)


def _log_admitted(log: Log, facts: Ready) -> None:
    log.info(
        "now a member; the share follows by itself", where=", ".join(facts.where), see="assent member list"
    )


def _parse_rescuer(roster: Roster, text: str) -> tuple[bytes, str]:
    """Parse NAME=tcp://HOST:PORT into the identity key and address of the device that leads an emergency sweep."""
    from assent._client.parsing.values import rescue_coordinator_of

    entry = rescue_coordinator_of(text, roster, "--rescue")
    return entry.identity, entry.endpoint
