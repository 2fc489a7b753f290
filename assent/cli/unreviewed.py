"""The prompt with which an owner acknowledges, on mainnet, that the protocol for changing nodes is unreviewed."""

from __future__ import annotations

import sys

import click

from assent.cli.call import Call
from assent.events import Level
from cluster.admin.node_changes import UNREVIEWED, check_acknowledged, needs_acknowledgement
from cluster.members.board import Board
from cluster.members.statements import Edits

__all__ = ["acknowledge"]

_ACKNOWLEDGEMENT = "unreviewed"


def acknowledge(call: Call, board: Board, edits: Edits, *, is_given: bool) -> bool:
    """Return the value for `Voter.accepts_unreviewed`. Raise Refused if it is needed, and neither given nor typed."""
    if not needs_acknowledgement(board, edits):
        return False
    call.output.talk(UNREVIEWED, Level.WARNING)
    if not is_given and sys.stdin.isatty():
        typed = click.prompt(f'To go on with real money, type "{_ACKNOWLEDGEMENT}"', err=True)
        is_given = typed.lower().strip(' "') == _ACKNOWLEDGEMENT
    check_acknowledged(board, edits, is_accepted=is_given)
    return True
