"""Marks the lines of `assent status` that are alarms or warnings, and words those about records and peers."""

from __future__ import annotations

from collections.abc import Mapping

from assent.events import Level
from cluster.admin.control.status_replies import Alarm, Heads, PeerShown
from cluster.errors import one_line
from cluster.protocol.machine.clock_skew import format_skew
from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.records.log import NO_ANCHOR

__all__ = ["HIDDEN", "Row", "alarm", "head_lines", "row", "warning"]

HIDDEN = "HIDDEN: off, cut off, or kept from us by the coordinator"


class Row(str):
    """A line with the level that gives it its colour. A plain string is only information."""

    level: Level = Level.INFO


def row(text: str, do: str = "", *, is_alarm: object = False, is_warning: object = False) -> Row:
    """Return an escaped line, with the highest level whose condition holds. `do` is the next step, if any."""
    made = Row(one_line(f"{text}; {do}" if do else text))
    made.level = Level.REFUSAL if is_alarm else Level.WARNING if is_warning else Level.INFO
    return made


def alarm(text: str, do: str) -> Row:
    """Return a line about something that stops signing, or can lose coins."""
    return row(text, do, is_alarm=True)


def warning(text: str) -> Row:
    """Return a line about something that needs the owner."""
    return row(text, is_warning=True)


def head_lines(
    heads: Heads, clock_off_ms: int = 0, wrong_clocks: Mapping[str, int] | None = None
) -> list[str]:
    """Return status lines that say whether this node or a peer may be running on an old copy of its data.

    A wrong clock makes a peer's messages look expired. Such a peer is shown with the clock error, not as
    unreachable.
    """
    clock_notes = {name: f"its clock is {format_skew(ms)}" for name, ms in (wrong_clocks or {}).items()}
    rows: list[str] = []
    if (old := heads.quarantine) is not None:
        counts = f"{old.records_here} records are here, and {old.seen_by} knows of {old.records_seen}"
        rows.append(alarm(f"  OLD COPY: {counts}, so nothing is signed", Alarm.of("rollback", "").do))
    elif not heads.settled and (clock_off_ms or clock_notes.keys() & set(heads.waits_of)):
        text = "  records unproven: nothing is signed yet; it goes on by itself once the clocks are right"
        rows.append(warning(text))
    elif not heads.settled:
        first, *ways_out = _unproven_lines(heads)
        rows += [warning(first), *ways_out]
    for hold in heads.restored:
        is_missed = hold.kind is HoldKind.POLICY
        text = f"  {'POLICY OUTDATED' if is_missed else 'applied again'}: {hold.text}"
        rows.append(row(text, hold.do, is_alarm=is_missed, is_warning=True))
    if heads.holds_trouble:
        text = f"  a restore would LOSE your latest decisions: {heads.holds_trouble}"
        rows.append(alarm(text, "give this node a new key with `assent member replace NAME --new-words`"))
    own_clock_note = "not to be heard by this clock" if clock_off_ms else ""
    return rows + [_peer_line(peer, clock_notes.get(peer.name, own_clock_note)) for peer in heads.peers]


def _unproven_lines(heads: Heads) -> list[str]:
    count, peers = heads.waits_for, ", ".join(heads.waits_of)
    if not count:
        return ["  records unproven: nothing is signed for a few seconds more, in which its peers may object"]
    if count != len(heads.waits_of):
        peers = f"{count} of {peers}"
    return [
        f"  records unproven: nothing is signed yet; missing answers: {peers} (guard file: {heads.anchor})",
        "    either start and connect them: then it goes on by itself",
        "    or end the wait: `assent quarantine end`; budgets then count as used up until their windows have passed",
        "    for next time: with a guard file it starts alone (`anchor:` in config.yaml, `assent pages run-a-node`)"
        if heads.anchor == NO_ANCHOR.fault
        else "    or stop it, bring back the guard file that it last wrote, and start it again",
    ]


def _peer_line(peer: PeerShown, clock: str) -> str:
    heard = "not heard since this start" if peer.heard_s is None else f"heard {peer.heard_s} s ago"
    parts = [clock or heard]
    parts += [] if peer.records is None else [f"{peer.records} records"]
    parts += [f"FROZEN: {name}" for name in peer.frozen or ()]
    parts += [HIDDEN] if peer.hidden and not clock else []
    parts += [f"DOUBTED: {peer.doubt}, nothing is signed with it"] if peer.doubt else []
    code = peer.doubt or (
        "peer-frozen" if peer.frozen else "peer-hidden" if peer.hidden and not clock else ""
    )
    do = code and Alarm.of(code, peer.name).do
    text = f"  peer {peer.name}: {', '.join(parts)}"
    return row(text, do, is_alarm=peer.frozen or peer.doubt, is_warning=peer.hidden or clock)
