"""The dialogues for proposing and approving a change of members, which several commands share."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager

import click
from msgspec.structs import replace

from assent._device.directory.locating import RETIRED
from assent._device.members.reviewing import (
    absent_nodes,
    air_gapped_of,
    await_starting_nodes,
    check_fingerprint,
    phones_of,
    review,
)
from assent._device.members.voters import Voter, open_voter
from assent.cli.common.call import Call
from assent.cli.common.owner import confirm, unlock_node
from assent.cli.common.unreviewed import acknowledge
from assent.cli.member.options import spare_option
from assent.cli.member.screens import (
    change_text,
    resharing_text,
    show_review,
    warn_if_recovered,
    warn_of_other_releases,
)
from assent.events import Level
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_checks import spare_keys
from cluster.admin.members.member_ends import is_needed
from cluster.errors import UsageError, one_line
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.statements import Edits

__all__ = [
    "acknowledge", "as_voter", "asked_positions", "compare_fingerprint", "disconnected_nodes", "is_interactive",
    "propose", "report_outcome", "spare_option", "with_offered_spares",
]  # fmt: skip

FINGERPRINT_WORDS = 12
_WORDS_ASKED = 2

_RECEIPTS_S = 3.0
"""Seconds to wait for the running nodes' receipts, so that the result names only those that are away."""

_DEALING_S = 10.0
"""Seconds to wait for the new shares of a change that is in force."""


def as_voter(call: Call, *, needs_coordinator: bool = True) -> AbstractContextManager[Voter]:
    """Open this node or approver's device for proposing and answering changes of members."""
    datadir = call.locate()
    if read_config(datadir).role == "node":
        return open_voter(datadir, lambda place: _unlock_once(call, datadir, place), call.output.report)
    return open_voter(datadir, call.unlock, call.output.report, needs_coordinator=needs_coordinator)


def _unlock_once(call: Call, datadir: DataDir, place: DataDir) -> Seed:
    """Unlock a node. After a new seed phrase the device has two, and one prompt serves both."""
    if exists(datadir.beside(RETIRED).seed_file):
        return call.keep_passphrase(place)
    return unlock_node(call, place)


def is_interactive(call: Call, *, yes: bool) -> bool:
    """Return True if a person at a terminal will be asked to confirm."""
    return not yes and call.passphrase.asks and sys.stdin.isatty()


def propose(call: Call, voter: Voter, edits: Edits, *, yes: bool, accept_unreviewed: bool = False) -> None:
    """Show a change, have it confirmed, propose it, and print the result."""
    voter.check(edits)
    reviewed = review(voter, edits)
    call.output.talk("\n".join(("you propose to", *(f"  {one_line(line)}" for line in reviewed.lines))))
    show_review(call.output, reviewed)
    for change_id in reviewed.same:
        call.output.talk(
            f"warning: the same change is open already, and approvals of two proposals do not add up; "
            f"to join it instead, run `assent member approve {change_id[:16]}`",
            Level.WARNING,
        )
    if is_interactive(call, yes=yes):
        edits = with_offered_spares(call, voter, edits)
    voter.accepts_unreviewed = acknowledge(call, voter.roster_store(), edits, is_given=accept_unreviewed)
    confirm(call, "Propose and approve this change?", "not proposed", skip=yes)
    report_outcome(call, voter, voter.propose(edits).hex(), "proposed")


def disconnected_nodes(call: Call, voter: Voter, edits: Edits) -> tuple[str, ...]:
    """Return the nodes that a change would wait for, without those that are only just connecting."""
    if absent := absent_nodes(voter, edits):
        await_starting_nodes(
            voter,
            absent,
            lambda names: call.output.talk(f"waiting some seconds to hear from {', '.join(names)}..."),
        )
    return absent and absent_nodes(voter, edits)


def with_offered_spares(call: Call, voter: Voter, edits: Edits) -> Edits:
    """Ask of each computer that is not connected, and not needed, whether it is a spare. Return the new edits.

    An air-gapped signer always is one, which saves the trip that would only fetch its receipt.
    """
    question = (
        "{} is not connected, which makes the delay long. Is it a spare that is switched off on purpose?"
    )
    names: list[str] = []
    for name in disconnected_nodes(call, voter, edits):
        if name in air_gapped_of(voter):
            call.output.talk(f"{name} is air-gapped, so the change names it as a spare.")
            names.append(name)
        elif name in phones_of(voter):
            call.output.talk(
                f"The app on {name} is closed. Open it once this is proposed, or the delay is long."
            )
        elif is_needed(
            voter.roster_store(), edits, (*edits.spares, *spare_keys(voter.shown(), (*names, name)))
        ):
            call.output.talk(
                f"{name} is not connected, and too few nodes can sign without it. Approve on {name} once this is "
                "proposed; its own delay begins when it hears of the change."
            )
        elif click.confirm(question.format(name), err=True):
            names.append(name)
    return replace(edits, spares=(*edits.spares, *spare_keys(voter.shown(), names)))


def asked_positions() -> list[int]:
    """Draw which words of a newcomer's fingerprint to ask for, counted from 0."""
    return sorted(secrets.SystemRandom().sample(range(FINGERPRINT_WORDS), _WORDS_ASKED))


def compare_fingerprint(call: Call, voter: Voter, change_id: str, words: str) -> None:
    """Check the words on a newcomer's screen: all of `words`, or else two that the user is asked for.

    They are never shown here, so they can only come from that screen.
    """
    if words:
        typed = dict(enumerate(words.replace(",", " ").split()))
        if len(typed) != FINGERPRINT_WORDS:
            raise UsageError(f"--fingerprint needs all {FINGERPRINT_WORDS} words", code="invalid-fingerprint")
    elif sys.stdin.isatty():
        call.output.talk("Look at the newcomer's screen, or hear its words from them in person or on a call.")
        asked = asked_positions()
        typed = {n: click.prompt(f"Word {n + 1} of the newcomer's fingerprint", err=True) for n in asked}
    else:
        raise UsageError(
            "this change adds a member; give the words on the newcomer's screen with --fingerprint",
            code="fingerprint-required",
        )
    check_fingerprint(voter.roster_store(), bytes.fromhex(change_id), typed)


def report_outcome(call: Call, voter: Voter, change_id: str, answer: str) -> None:
    """Print this device's answer, and the state of the change after it."""
    shown = voter.wait(_has_settled(change_id), _RECEIPTS_S)
    in_force = voter.roster_store().linked(bytes.fromhex(change_id)) is not None
    if in_force and answer in {"proposed", "approved"}:
        shown = voter.wait(lambda shown: _is_dealt(shown, change_id), _DEALING_S)
    change = next((change for change in shown.changes if change.id == change_id), None)
    dealt = [r for r in shown.resharings if change_id in r.changes and r.stage != "approving"]
    rows = [f"{answer} {change_id}"]
    rows += [f"the change is in force: version {shown.epoch}"] if in_force else []
    rows += [] if change is None else [change_text(change)]
    rows += map(resharing_text, dealt)
    rows += [f"suspended at this node: {', '.join(shown.suspended_names)}"] if shown.suspended else []
    facts = {"id": change_id, "answer": answer, "in_force": in_force, "change": change, "roster": shown}
    call.output.give(facts, "\n".join(rows))
    if not shown.delivered and not in_force:
        call.output.talk("warning: no coordinator has this yet; the node keeps trying", Level.WARNING)
    if answer == "proposed" and not dealt:
        warn_if_recovered(call.output, shown, change_id)
    warn_of_other_releases(call.output, shown)


def _is_dealt(shown: MembersShown, change_id: str) -> bool:
    """Return True if each resharing of a change is done, or waits for something that takes a person."""
    own = (resharing for resharing in shown.resharings if change_id in resharing.changes)
    return all(r.stage == "done" or r.failed or r.declined for r in own)


def _has_settled(change_id: str) -> Callable[[MembersShown], bool]:
    def check(shown: MembersShown) -> bool:
        change = next((change for change in shown.changes if change.id == change_id), None)
        if change is None or (change.in_force and change.nodes is not None):
            return True
        is_complete = len(change.signed) >= shown.quorum and not change.in_force  # the link follows at once
        return not is_complete and set(change.no_receipt) <= {*change.spares, *shown.older_nodes}

    return check
