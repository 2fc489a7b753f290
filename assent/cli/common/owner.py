"""Helpers for commands that a node's owner runs: unlock the node's key, and ask for confirmation."""

from __future__ import annotations

import sys
import time
from contextlib import suppress
from typing import TYPE_CHECKING

import click

from assent.cli.common.call import Call
from assent.node import Node, Signer
from cluster.errors import ClusterError, Refused

if TYPE_CHECKING:
    from cluster.io.storage.datadir import DataDir
    from cluster.protocol.keys.seed import Seed

__all__ = [
    "has_person",
    "confirm",
    "offer_to_date_budgets",
    "owner_signer",
    "show_date",
    "signer_of",
    "unlock_node",
]


def owner_signer(call: Call, node: Node) -> Signer:
    """Read the passphrase and return a function that signs with the node's identity key.

    Raise StateError before prompting if the node is not running.
    """
    node.require_running()
    shown_ms = show_date(call, node)
    return signer_of(node, call.unlock(node.datadir), shown_ms)


def signer_of(node: Node, seed: Seed, shown_ms: int | None) -> Signer:
    """Return a function that signs with the node's identity key, confirm the date that was shown, and wipe `seed`."""
    _confirm_date(node, seed, shown_ms)
    identity = seed.keys(node.datadir.network).identity()
    seed.wipe()
    return identity.sign


def unlock_node(call: Call, datadir: DataDir) -> Seed:
    """Read the passphrase and return the node's seed. A typed passphrase also confirms a date shown above it."""
    node = Node(datadir)
    shown_ms = show_date(call, node)
    seed = call.unlock(datadir)
    _confirm_date(node, seed, shown_ms)
    return seed


def offer_to_date_budgets(call: Call, datadir: DataDir, signer: Signer) -> None:
    """Ask a person at the terminal to confirm the date, if a new or restored node's budgets wait for that."""
    if not has_person(call):
        return
    with suppress(ClusterError):  # a newcomer's node does not run before it is a member
        node = Node(datadir)
        if not node.status().budgets_await_date:
            return
        call.output.talk(
            "this node is new or restored, so its budgets refill only from a date that you confirm"
        )
        if click.confirm(f"Is it {_date_text(int(time.time() * 1000))}?", err=True):
            node.confirm_clock(signer)
        else:
            call.output.talk("correct the system's time, and then run `assent clock confirm`")


def has_person(call: Call) -> bool:
    """Return True if somebody at a terminal reads what is printed, and answers the prompts."""
    return call.passphrase.asks and sys.stdin.isatty() and sys.stderr.isatty()


def _date_text(wall_ms: int) -> str:
    return time.strftime("%A, %Y-%m-%d %H:%M %Z", time.localtime(wall_ms // 1000))


def _confirm_date(node: Node, seed: Seed, shown_ms: int | None) -> None:
    if shown_ms is not None:
        with suppress(ClusterError):  # the command itself does not depend on the clock's confirmation
            node.confirm_date(shown_ms, seed.keys(node.datadir.network).identity().sign)


def show_date(call: Call, node: Node, act: str = "passphrase") -> int | None:
    """Show and return the time that the node wants confirmed, if it has one and a person is at the terminal."""
    if not has_person(call):
        return None
    try:
        date_ms = node.status().date_to_confirm_ms
    except ClusterError:
        return None
    if date_ms is not None:
        date = _date_text(date_ms)
        click.echo(f"Your {act} also confirms that it is {date}. If it is not, press Ctrl-C.", err=True)
    return date_ms


def confirm(call: Call, question: str, outcome: str, *, skip: bool) -> None:
    """Ask `question`, and raise Refused with the message `outcome` if the user declines.

    The prompt is skipped if `skip` is set, or if the passphrase comes from a file or descriptor.
    """
    if not skip and call.passphrase.asks and not click.confirm(question, err=True):
        raise Refused(f"{outcome}; nothing was changed", code="not-confirmed")
