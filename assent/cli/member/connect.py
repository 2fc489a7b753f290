"""`assent member connect`: reach a new coordinator when no other is left."""

from __future__ import annotations

import click

from assent.cli.call import Call, common, passphrase_options

__all__ = ["connect"]


@click.command()
@common
@passphrase_options
@click.argument("address")
def connect(call: Call, *, address: str) -> None:
    """Get the changes of members from a new coordinator, when no other coordinator is left.

    ADDRESS is on the new coordinator's screen, and `assent member list` on a node shows it once the owners have
    approved that coordinator. Until then, this device uses it for nothing else.

    \b
    Examples:
      assent member connect 192.168.1.30:7711/mfqwcylb-mfqwcylb-...
    """
    from assent._client.members.roster_stores import known_members
    from assent._device.members.connecting import connect_coordinator
    from assent.cli.member.screens import members_text
    from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress

    datadir = call.locate(may_be_pending=True)
    connect_coordinator(datadir, CoordinatorAddress.read(address), call.unlock)
    shown = known_members(datadir)
    call.output.give(shown, members_text(shown))
