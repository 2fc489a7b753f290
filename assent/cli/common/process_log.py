"""What a running node or coordinator logs. Of a record, only ids and codes are logged: no amount and no address."""

from __future__ import annotations

import os
import signal
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from assent.log import FORMAT_VARIABLE, Log
from cluster.protocol.messages.codec import header_of
from cluster.protocol.records import journal, table
from cluster.protocol.records.log import Record

if TYPE_CHECKING:
    from assent.cli.common.call import Call
    from cluster.process.serving import Ready

__all__ = ["log_flood_risk", "log_records", "log_stop", "log_swap_risk", "report_ready", "with_log_format"]

with_log_format = click.option(
    "--log-format",
    type=click.Choice(["text", "json"]),
    default="text",
    envvar=FORMAT_VARIABLE,
    expose_value=False,
    # `assent.__main__` has acted on it already. Child processes inherit it.
    callback=lambda context, option, value: os.environ.update({FORMAT_VARIABLE: value}),
    help=f"With json, every line on stderr is one JSON object (default: ${FORMAT_VARIABLE}, or text).",
)

_VERDICTS = ("approved by the policy", "needs an approval", "must wait", "refused")
_ROUTINE = {
    "clock",
    "boot",
    "tags-signed",
    "device-note",
    "statement",
    "channel-entry",
    "channel-state",
    "channel-htlcs",
    "channel-host",
    "channel-item",
}
"""The kinds that tell an owner nothing. A payment through a channel stores a dozen."""

_STEPS = {"request": "received", "signed": "signed by this node", "final": "fully signed", "closed": "closed"}
_SENTENCES = {
    "charter": "a new wallet was proposed",
    "wallet": "a new wallet's key was generated",
    "wallet-complete": "a new wallet is ready to receive",
    "keygen-failed": "a new wallet's key generation failed",
    "person-said": "an approver answered a request",
    "rejection": "an approver rejected a request",
    "rejection-ended": "the owner ended an old rejection for its payees",
    "rejection-lifted": "an approver took a rejection back",
    "frozen": "a wallet was frozen",
    "thawed": "a wallet was thawed",
    "hour": "the clock was confirmed",
    "roster-link": "a change of members, or an acknowledgement of one, was stored",
    "member-statement": "a proposal or vote about members was stored",
    "proposal-seen": "the delay for a change of members began",
    "proposal-answered": "the owner answered a change of members",
    "link-signed": "this node signed a change of members",
    "suspended": "a member was suspended",
    "resumed": "a member's suspension ended",
    "settings-kept": "the suspensions and settings were sealed for the backups",
    "hold-restored": "this restored node got back a decision of its owner",
    "hold-settled": "the alarm about an outdated policy ended",
    "complaint": "a peer sent an invalid message",
    **dict.fromkeys(("policy", "policy-lists"), "a new policy is active"),
}


def log_records(log: Log, records: Sequence[Record]) -> None:
    """Log the kinds of newly stored records, except the routine ones, and what they mean."""
    if kinds := " ".join(record.kind for record in records if record.kind not in _ROUTINE):
        message = "; ".join(dict.fromkeys(filter(None, map(_sentence, records))))
        log.info("records stored", kinds=kinds, message=message or f"stored records of the kinds: {kinds}")


def _sentence(record: Record) -> str:
    if record.kind not in {*_STEPS, "judged", "answer", "unlocked-answer"}:
        return _SENTENCES.get(record.kind, "")
    entry, step, codes = table.read(record), _STEPS.get(record.kind), ""
    if isinstance(entry, journal.RequestRecord):
        return f"request {header_of(entry.request.letter).request_id.hex()[:16]} {step}"
    if isinstance(entry, journal.JudgedRecord):
        step, codes = _VERDICTS[entry.decision], ", ".join(entry.codes)
    elif isinstance(entry, journal.AnswerRecord):
        step = "approved by the owner" if entry.yes else "rejected by the owner"
    elif isinstance(entry, journal.ClosedRecord):
        codes = entry.code
    return f"request {getattr(entry, 'request_id', b'').hex()[:16]} {step}" + (f" ({codes})" if codes else "")


def log_swap_risk(log: Log, reason: str) -> None:
    """Warn that memory could not be locked."""
    log.warning("cannot lock memory: secrets may be written to swap", why=reason)


def log_flood_risk(log: Log, reason: str) -> None:
    """Warn that memory could not be limited."""
    log.warning("cannot limit memory: a flood of messages may use up this machine's", why=reason)


def log_stop(log: Log, signal_number: int) -> None:
    """Log the shutdown. SIGTERM is a normal exit; Ctrl-C exits with the code for an interruption."""
    log.info("stopped", signal=signal.Signals(signal_number).name if signal_number else "none")
    if signal_number == signal.SIGINT:
        raise KeyboardInterrupt


def report_ready(call: Call, facts: Ready, log: Log) -> None:
    """Say that the process has started, on stderr and as the command's result."""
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
