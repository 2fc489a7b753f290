"""`assent quarantine`: show or lift the block on signing by a node that was restored from old data or runs twice."""

from __future__ import annotations

import click

from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.status.status_rows import head_lines
from assent.events import Level
from assent.node import Node
from cluster.errors import StateError

__all__ = ["quarantine"]

_OWN_WARNING = """\
By ending the quarantine, you accept that records are lost. Every budget counts as used up until its window has passed.
Afterwards, see `assent status`: it lists the freezes, suspensions and revoked grants that have come back."""

_NOTHING_TO_END = "this node is not in quarantine, and signs already; go on with your next step"

_PEER_WARNING = (
    "End this only if you know that a single process of that node runs, "
    "and that its owner has dealt with the lost records."
)


@click.group()
def quarantine() -> None:
    """Show or lift a node's quarantine (block on signing).

    A node enters quarantine when it detects that its data was replaced by an older copy, such as a restored
    backup.
    """


@quarantine.command("show")
@common
def show(call: Call) -> None:
    """Show whether this node or another node is in quarantine (blocked from signing).

    A node is blocked if its data may have been replaced by an older copy, such as a restored backup.
    """
    status = Node(call.locate()).status()
    call.output.give(
        status.heads, "\n".join(head_lines(status.heads, status.clock_off_ms, status.wrong_clocks))
    )


@quarantine.command("end")
@common
@passphrase_options
@click.option(
    "--peer",
    default="",
    help=(
        "Trust the node with this name again, after it was caught using old data or running twice. This "
        "node's own quarantine (block on signing) is not changed."
    ),
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
def end(call: Call, *, peer: str, yes: bool) -> None:
    """Let this node sign again after its data was replaced by an older copy.

    By running this, you accept that the node's newest records are lost.

    If another node's data was replaced, this node refuses to sign with it. Name that node with --peer to trust
    it again.
    """
    node = Node(call.locate())
    if node.status().heads.settled and not peer:
        raise StateError(_NOTHING_TO_END, code="command-not-applicable")
    call.output.talk(_PEER_WARNING if peer else _OWN_WARNING, Level.WARNING)
    confirm(call, "End the quarantine?", "the quarantine was not ended", skip=yes)
    signer = owner_signer(call, node)
    heads = node.status().heads
    if heads.settled and not peer:  # a restored node goes on by itself after some seconds
        text = "the node has resumed signing by itself meanwhile"
        call.output.give({"peer": peer, "ended": True, "lineage": heads.lineage}, text)
        return
    reply = node.end_quarantine(signer, peer=peer)
    text = f"ended for {peer}" if peer else f"ended: the records go on as lineage {reply.lineage}"
    call.output.give({"peer": peer, "ended": True, "lineage": reply.lineage}, text)
