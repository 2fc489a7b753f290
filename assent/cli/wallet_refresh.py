"""`assent wallet refresh`. The work is imported late, so that the other wallet commands start fast."""

from __future__ import annotations

import click

from assent.cli.call import Call, common, passphrase_options
from assent.cli.member.options import spare_option, threshold_option, unreviewed_option, yes_option

__all__ = ["refresh"]


@click.command(short_help="Deal new shares of the same key to the same nodes.")
@common
@passphrase_options
@click.option("--wallet", default="", help="Wallet name (default: every wallet that can get new shares).")
@threshold_option
@spare_option
@unreviewed_option
@yes_option
def refresh(
    call: Call, *, wallet: str, threshold: int, spares: tuple[str, ...], accept_unreviewed: bool, yes: bool
) -> None:
    """Propose to deal new shares of the same key to the same nodes. Run this on a node or an approver's device.

    The addresses stay. It changes the threshold, makes a share that leaked without its seed phrase useless beside the
    new ones, and restarts a change of nodes that is stuck. The other owners then run `assent member approve`.

    Old seed phrases and an old backup give the old shares for ever, so as many of them as the old threshold still
    spend everything. After a theft, use `assent wallet move`.

    \b
    Examples:
      assent wallet refresh
      assent wallet refresh --wallet savings --threshold 3
    """
    from assent._device.members.node_changes import Cluster, refreshment
    from assent.cli.member.voting import as_voter, propose

    with as_voter(call) as voter:
        edits = refreshment(Cluster.at(voter), wallet, threshold, spares)
        propose(call, voter, edits, yes=yes, accept_unreviewed=accept_unreviewed)
