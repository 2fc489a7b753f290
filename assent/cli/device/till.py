"""The last step of a shop's set-up: invite the till."""

from __future__ import annotations

import click
from msgspec.structs import replace

from assent._device.members.vacancies import addition
from assent.cli.common.call import Call
from assent.cli.member.invitation import invite
from assent.cli.member.newcomer_options import NewcomerOptions
from assent.cli.member.voting import is_interactive
from assent.events import Level
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir

__all__ = ["offer_till"]

_COMMAND = "assent member add till --as viewer"


def offer_till(call: Call, datadir: DataDir) -> None:
    """Go on to the till's invitation if the owner wants that, and otherwise name the command for it."""
    call.output.talk("\nThe till holds no share: it shows addresses and sees deposits, and cannot pay.")
    if _is_wanted(call):
        here = replace(call, datadir=datadir.root, network=datadir.network)
        call.output.given = False  # without --json, a second result may follow the address
        try:
            invite(here, lambda shown, roster_store: addition("till", "viewer"), NewcomerOptions())
            return
        except ClusterError as error:  # the set-up itself has succeeded
            call.output.talk(f"the wallet is ready, but the till was not added: {error}", Level.WARNING)
    call.output.talk(f"To add it, run:\n\n    {_COMMAND}")


def _is_wanted(call: Call) -> bool:
    if call.output.as_json or not is_interactive(call, yes=False):
        return False
    return click.confirm("Invite the till now?", default=True, err=True)
