"""The prompt with which an owner acknowledges, on mainnet, that a protocol of ours is unreviewed."""

from __future__ import annotations

import sys

import click

from assent.cli.common.call import Call
from assent.events import Level
from cluster.admin.members.node_changes import UNREVIEWED, check_acknowledged, needs_acknowledgement
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter

__all__ = ["acknowledge", "acknowledge_channels"]

_ACKNOWLEDGEMENT = "unreviewed"


def acknowledge(call: Call, roster_store: RosterStore, edits: Edits, *, is_given: bool) -> bool:
    """Return the value for `Voter.accepts_unreviewed`. Raise Refused if it is needed, and neither given nor typed."""
    if not needs_acknowledgement(roster_store, edits):
        return False
    check_acknowledged(roster_store, edits, is_accepted=_ask(call, UNREVIEWED, is_given=is_given))
    return True


def acknowledge_channels(call: Call, charter: Charter, *, is_given: bool) -> bool:
    """Return `accept_unreviewed` for a proposed wallet. Raise Refused if it is needed, and neither given nor typed."""
    if not is_channel_wallet(charter):
        return False
    from cluster.protocol.wallets import channel_shape  # imported late: most machines have no channels

    if not channel_shape.needs_acknowledgement(charter):
        return False
    channel_shape.check_acknowledged(
        charter, is_accepted=_ask(call, channel_shape.UNREVIEWED, is_given=is_given)
    )
    return True


def _ask(call: Call, warning: str, *, is_given: bool) -> bool:
    call.output.talk(warning, Level.WARNING)
    if is_given or not sys.stdin.isatty():
        return is_given
    typed: str = click.prompt(f'To go on with real money, type "{_ACKNOWLEDGEMENT}"', err=True)
    return typed.lower().strip(' "') == _ACKNOWLEDGEMENT
