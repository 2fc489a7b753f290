"""`assent quarantine`: a node whose records are an older copy, or a peer of which two live; how an owner ends it."""

from __future__ import annotations

from collections.abc import Mapping

import click

from assent.cli.asking import ask, proven
from assent.cli.call import Call, common, passphrase_options
from cluster.admin.replies import Heads, NodeStatus, PeerShown
from cluster.errors import Refused
from cluster.machine.clocks_apart import apart_words
from cluster.records.log import NO_ANCHOR

__all__ = ["head_lines", "quarantine"]

_LOST = """\
Ending it means: you accept that records are lost. Every budget counts as used up until its window has passed.
Look afterwards whether the policy (assent policy show), grants and freezes are the newest: what is old stays old."""

_DEALT = """\
Ending it means: you know that only one process of this node runs, and that its owner has dealt with what was lost."""

_NEXT_TIME = (
    "    for next time: an anchor, and it starts alone (`anchor:` in config.yaml, docs/howto/run-a-node.md)"
)

ALL_RIGHT: Mapping[str, int] = {}
"""No clock is wrong."""

_ITS_DISK = "    or stop it, bring back the anchor that it last wrote, and start it again"


@click.group()
def quarantine() -> None:
    """Records that are an older copy: this node's own, or a peer's."""


@quarantine.command("show")
@common
def show(call: Call) -> None:
    """Show whether this node's records are the newest, and how its peers stand."""
    facts = ask(call.locate(), {"do": "status"}, NodeStatus)
    call.output.give(facts.heads, "\n".join(head_lines(facts.heads, facts.clock_off_ms, facts.wrong_clocks)))


@quarantine.command("end")
@common
@passphrase_options
@click.option("--peer", default="", help="End what this node holds against that peer, instead of its own.")
@click.option("--yes", is_flag=True, help="Do not ask (for scripts).")
def end(call: Call, *, peer: str, yes: bool) -> None:
    """Let this node sign again although records are lost; or with that peer again."""
    call.output.talk(_DEALT if peer else _LOST)
    if not yes and call.passphrase.asks and not click.confirm("End the quarantine?", err=True):
        raise Refused("not ended; nothing was changed")
    reply = proven(call, call.locate(), {"do": "end-quarantine", "peer": peer}, dict[str, object])
    text = f"ended for {peer}" if peer else f"ended: the records go on as lineage {reply['lineage']}"
    call.output.give({"peer": peer, "ended": True, "lineage": reply["lineage"]}, text)


def head_lines(heads: Heads, clock_off_ms: int = 0, wrong_clocks: Mapping[str, int] = ALL_RIGHT) -> list[str]:
    """How record chains stand, in lines; a machine whose clock is wrong is not called a missing one."""
    kept, rows = heads.quarantine, []
    if kept is not None:
        rows.append(
            f"  QUARANTINE: {kept.records_here} records are here, and {kept.seen_by} knows of "
            f"{kept.records_seen}: an older copy, so nothing is signed (docs/howto/a-restored-disk.md)"
        )
    elif not heads.settled and (clock_off_ms or wrong_clocks.keys() & set(heads.waits_of)):
        rows.append(
            "  records unproven: nothing is signed yet; it goes on by itself once the clocks are right"
        )
    elif not heads.settled:
        rows += _unproven_lines(heads)
    unheard = "not to be heard by this clock" if clock_off_ms else ""
    wrong = {name: f"its clock is {apart_words(ms)}" for name, ms in wrong_clocks.items()}
    return rows + [_peer_line(peer, wrong.get(peer.name, unheard)) for peer in heads.peers]


def _unproven_lines(heads: Heads) -> list[str]:
    """What a node that may not be the newest waits for, and the ways out."""
    count, peers = heads.waits_for, ", ".join(heads.waits_of)
    if not count:
        return ["  records unproven: nothing is signed for a few seconds more, in which its peers may object"]
    if count != len(heads.waits_of):
        peers = f"{count} of {peers}"
    return [
        f"  records unproven: nothing is signed yet; missing answers: {peers} (anchor: {heads.anchor})",
        "    either start and connect them: then it goes on by itself",
        "    or end the wait: `assent quarantine end`; budgets then count as used up until their windows have passed",
        _NEXT_TIME if heads.anchor == NO_ANCHOR.fault else _ITS_DISK,
    ]


def _peer_line(peer: PeerShown, clock: str) -> str:
    parts = [
        clock or ("not heard since this start" if peer.heard_s is None else f"heard {peer.heard_s} s ago")
    ]
    parts += [] if peer.records is None else [f"{peer.records} records"]
    parts += [f"FROZEN: {name}" for name in peer.frozen or ()]
    parts += ["HIDDEN: off, cut off, or kept from us by the coordinator"] if peer.hidden and not clock else []
    parts += [f"DOUBTED: {peer.doubt}, nothing is signed with it"] if peer.doubt else []
    return f"  peer {peer.name}: {', '.join(parts)}"
