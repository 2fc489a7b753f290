"""`assent quarantine`: show or lift the block on signing by a node that was restored from old data or runs twice."""

from __future__ import annotations

from collections.abc import Mapping

import click

from assent.cli.call import Call, common, passphrase_options
from assent.cli.owner import confirm, owner_signer
from assent.cli.status_rows import alarm, row, warning
from assent.events import Level
from assent.node import Node
from cluster.admin.status_replies import Heads, PeerShown
from cluster.errors import StateError
from cluster.protocol.machine.clock_skew import format_skew
from cluster.protocol.messages.holds import HoldKind
from cluster.protocol.records.log import NO_ANCHOR

__all__ = ["head_lines", "quarantine"]

_OWN_WARNING = """\
By ending the quarantine, you accept that records are lost. Every budget counts as used up until its window has passed.
Afterwards, see `assent status`: it lists the freezes, suspensions and revoked grants that have come back."""

_NOTHING_TO_END = "this node is not in quarantine, and signs already; go on with your next step"

_PEER_WARNING = (
    "End this only if you know that a single process of that node runs, "
    "and that its owner has dealt with the lost records."
)

_SET_AN_ANCHOR = (
    "    for next time: an anchor, and it starts alone (`anchor:` in config.yaml, docs/guides/run-a-node.md)"
)

_NO_WRONG_CLOCKS: Mapping[str, int] = {}

_RESTORE_THE_ANCHOR = "    or stop it, bring back the anchor that it last wrote, and start it again"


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


def head_lines(
    heads: Heads, clock_off_ms: int = 0, wrong_clocks: Mapping[str, int] = _NO_WRONG_CLOCKS
) -> list[str]:
    """Return status lines that say whether this node or a peer may be running on an old copy of its data.

    A wrong clock makes a peer's messages look expired. Such a peer is shown with the clock error, not as
    unreachable.
    """
    rollback = heads.quarantine
    rows: list[str] = []
    if rollback is not None:
        counts = f"{rollback.records_here} records are here, and {rollback.seen_by} knows of {rollback.records_seen}"
        verdict = "an older copy, so nothing is signed (docs/guides/a-restored-disk.md)"
        rows.append(alarm(f"  QUARANTINE: {counts}: {verdict}"))
    elif not heads.settled and (clock_off_ms or wrong_clocks.keys() & set(heads.waits_of)):
        text = "  records unproven: nothing is signed yet; it goes on by itself once the clocks are right"
        rows.append(warning(text))
    elif not heads.settled:
        first, *ways_out = _unproven_lines(heads)
        rows += [warning(first), *ways_out]
    for hold in heads.restored:
        is_missed = hold.kind is HoldKind.POLICY
        text = f"  {'POLICY OUTDATED' if is_missed else 'applied again'}: {hold.text}; {hold.do}"
        rows.append(row(text, is_alarm=is_missed, is_warning=True))
    if heads.holds_trouble:
        rows.append(alarm(f"  a restore would LOSE your latest decisions: {heads.holds_trouble}"))
    own_clock_note = "not to be heard by this clock" if clock_off_ms else ""
    clock_notes = {name: f"its clock is {format_skew(ms)}" for name, ms in wrong_clocks.items()}
    return rows + [_peer_line(peer, clock_notes.get(peer.name, own_clock_note)) for peer in heads.peers]


def _unproven_lines(heads: Heads) -> list[str]:
    """Return status lines for a node that cannot sign until its peers confirm that its data is current.

    The lines name the peers that have not answered, and say what the owner can do.
    """
    count, peers = heads.waits_for, ", ".join(heads.waits_of)
    if not count:
        return ["  records unproven: nothing is signed for a few seconds more, in which its peers may object"]
    if count != len(heads.waits_of):
        peers = f"{count} of {peers}"
    return [
        f"  records unproven: nothing is signed yet; missing answers: {peers} (anchor: {heads.anchor})",
        "    either start and connect them: then it goes on by itself",
        "    or end the wait: `assent quarantine end`; budgets then count as used up until their windows have passed",
        _SET_AN_ANCHOR if heads.anchor == NO_ANCHOR.fault else _RESTORE_THE_ANCHOR,
    ]


def _peer_line(peer: PeerShown, clock: str) -> str:
    parts = [
        clock or ("not heard since this start" if peer.heard_s is None else f"heard {peer.heard_s} s ago")
    ]
    parts += [] if peer.records is None else [f"{peer.records} records"]
    parts += [f"FROZEN: {name}" for name in peer.frozen or ()]
    parts += ["HIDDEN: off, cut off, or kept from us by the coordinator"] if peer.hidden and not clock else []
    parts += [f"DOUBTED: {peer.doubt}, nothing is signed with it"] if peer.doubt else []
    text = f"  peer {peer.name}: {', '.join(parts)}"
    return row(text, is_alarm=peer.frozen or peer.doubt, is_warning=peer.hidden or clock)
