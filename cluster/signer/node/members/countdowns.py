"""A node's forecast of when it will sign a change of members. It is for display only, and no rule reads it.

The forecast assumes that nobody answers any more, that running nodes stay on, and that the others stay off.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import (
    MAX_MISSING,
    MAX_MISSING_LETTERS,
    REPORT_EVERY_MS,
    TOLERANCE_MS,
    Answer,
    Countdown,
    Timing,
)
from cluster.protocol.messages.types import MAX_NODES
from cluster.signer.node.members.member_rules import Delay


@dataclass(frozen=True, slots=True)
class Outlook:
    """What a node knows of its peers at `wall_ms`.

    `hidden` has those whose heartbeats have stopped, and `heard` the time until it would accept each as a spare.
    """

    roster_store: RosterStore
    wall_ms: int
    hidden: Collection[bytes]
    heard: Mapping[bytes, int]

    def running_age_ms(self, change: Change, node: bytes) -> int | None:
        """Return for how long a peer has known a change, or None unless it is on and counts that time."""
        vote, said = (
            self.roster_store.votes(change.id).get(node),
            self.roster_store.countdowns(change.id).get(node),
        )
        if vote is None or node in self.hidden:
            return None
        if said is not None:
            return said.body.age_at(self.wall_ms) if said.body.is_running(self.wall_ms) else None
        since_ms = self.wall_ms - vote.stored_ms[-1]  # its countdown has not arrived
        return vote.body.age_ms + since_ms if since_ms <= REPORT_EVERY_MS + TOLERANCE_MS else None


def forecast(change: Change, outlook: Outlook, delay: Delay, own: Countdown) -> Countdown:
    """Return this node's countdown `own`, completed with its delay and with its reasons for a longer one."""
    roster_store = outlook.roster_store
    ends = dict(_silences(change, outlook, delay, own.age_ms)) if delay.long_ms > delay.short_ms else {}
    awaited = sorted(node for node, end_ms in ends.items() if end_ms > delay.short_ms + TOLERANCE_MS)
    is_contested = bool(delay.refused or delay.missing)
    counting = (
        key for key, said in roster_store.countdowns(change.id).items() if said.body.timing is not Timing.ASKS
    )
    return replace(
        own,
        short_ms=delay.short_ms,
        long_ms=delay.long_ms,
        delay_ms=delay.long_ms if is_contested else min(delay.long_ms, max((delay.short_ms, *ends.values()))),
        awaited=tuple(awaited[:MAX_NODES]),
        refused=tuple(sorted(delay.refused)[:MAX_NODES]),
        missing=tuple(text[:MAX_MISSING_LETTERS] for text in delay.missing[:MAX_MISSING]),
        off=tuple(sorted(key for key in counting if key in outlook.hidden)[:MAX_NODES]),
    )


def _silences(change: Change, outlook: Outlook, delay: Delay, age_ms: int) -> Iterator[tuple[bytes, int]]:
    """Yield each node that this one waits for, with the age of the change at which it will no longer do so."""
    roster_store, edits = outlook.roster_store, change.body.edits
    for node in (node.identity for node in roster_store.roster.nodes):
        vote = roster_store.votes(change.id).get(node)
        has_reported = vote and (vote.body.answer is not Answer.NONE or vote.body.age_ms >= delay.short_ms)
        is_spare = node in edits.spares
        if (
            node == roster_store.me
            or node in edits.removed
            or not roster_store.may_vote(node)
            or has_reported
            or (is_spare and node not in outlook.heard)
        ):
            continue
        end_ms = age_ms + outlook.heard[node] if is_spare else delay.long_ms
        if (known_ms := outlook.running_age_ms(change, node)) is not None:
            end_ms = min(
                end_ms, age_ms + _first_report_ms(roster_store, change, node, delay.short_ms) - known_ms
            )
        yield node, end_ms


def _first_report_ms(roster_store: RosterStore, change: Change, node: bytes, least_ms: int) -> int:
    """Return the first age from `least_ms` on that a peer will report: a whole hour, or the end of its delay."""
    hour_ms, said = (
        -(-least_ms // REPORT_EVERY_MS) * REPORT_EVERY_MS,
        roster_store.countdowns(change.id).get(node),
    )
    return said.body.short_ms if said and least_ms <= said.body.short_ms < hour_ms else hour_ms


def has_changed(old: Countdown, new: Countdown) -> bool:
    """Return True unless `new` says what a reader of `old` would expect by now."""
    drifts = (new.delay_ms - old.delay_ms, new.age_ms - old.age_at(new.at_ms))
    rest = replace(new, serial=old.serial, at_ms=old.at_ms, age_ms=old.age_ms, delay_ms=old.delay_ms)
    return rest != old or any(abs(drift_ms) > TOLERANCE_MS for drift_ms in drifts)
