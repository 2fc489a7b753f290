"""Helpers for commands that a node's owner runs: unlock the node's key, and ask for confirmation."""

from __future__ import annotations

import click

from assent.cli.call import Call
from assent.node import Node, Signer
from cluster.errors import Refused

__all__ = ["confirm", "owner_signer"]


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
