"""Helpers for commands that a node's owner runs: unlock the node's key, ask for confirmation, and check typed ids."""

from __future__ import annotations

import click

from assent.cli.call import Call
from assent.node import Node, Signer
from cluster.errors import Refused, UsageError

__all__ = ["confirm", "hex_prefix", "owner_signer"]


def owner_signer(call: Call, node: Node) -> Signer:
    """Read the passphrase and return a function that signs with the node's identity key.

    Raise StateError before prompting if the node is not running.
    """
    node.require_running()
    seed = call.unlock(node.datadir)
    identity = seed.keys(node.datadir.network).identity()
    seed.wipe()
    return identity.sign


def confirm(call: Call, question: str, outcome: str, *, skip: bool) -> None:
    """Ask `question`, and raise Refused with the message `outcome` if the user declines.

    The prompt is skipped if `skip` is set, or if the passphrase comes from a file or descriptor.
    """
    if not skip and call.passphrase.asks and not click.confirm(question, err=True):
        raise Refused(f"{outcome}; nothing was changed", code="not-confirmed")


def hex_prefix(text: str, list_command: str, argument: str = "ID") -> str:
    """Return a typed id prefix in lower case. Raise UsageError unless it has 8 to 64 hex digits."""
    prefix = text.lower()
    if not 8 <= len(prefix) <= 64 or set(prefix) - set("0123456789abcdef"):
        raise UsageError(
            f"{argument} must be at least 8 hex digits of an id; `{list_command}` lists the ids",
            code="invalid-id",
        )
    return prefix
