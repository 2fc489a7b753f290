"""A wallet's entries in order, with sums over runs of them, so that a page or a chart reads only a few."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from assent._client.books.export import Period
from assent.ui.entries import Direction, Entry, check_amounts, moved_sats, search

__all__ = ["Timeline", "Totals"]

_RUN = 128
_MOST_POINTS = 240


class Totals(NamedTuple):
    """The sums that the page shows for some entries."""

    received_sats: int = 0
    sent_sats: int = 0
    fee_sats: int = 0
    channel_received_sats: int = 0
    channel_sent_sats: int = 0


class _Run(NamedTuple):
    earliest_s: int
    latest_s: int
    totals: Totals
    moved_sats: int


class _Move(NamedTuple):
    """The index of an entry that has moved money, and the latest time up to it."""

    place: int
    time_s: int


@dataclass(frozen=True, slots=True)
class Timeline:
    """The `entries`, oldest first. It never changes, so any thread may read it."""

    entries: tuple[Entry, ...] = ()
    _runs: tuple[_Run, ...] = ()
    _moves: tuple[_Move, ...] = ()

    def continued(self, start: int, newer: Iterable[Entry]) -> Timeline:
        """Return the first `start` entries followed by `newer`. Raise PeerError if the page could not show them."""
        entries = self.entries[:start] + tuple(newer)
        runs = self._runs[: start // _RUN]
        runs += tuple(_run(entries[at : at + _RUN]) for at in range(len(runs) * _RUN, len(entries), _RUN))
        check_amounts(sum(run.moved_sats for run in runs))
        moves = list(self._moves[: bisect_left(self._moves, start, key=lambda move: move.place)])
        for place, entry in enumerate(entries[start:], start):
            if entry.unpaid_sats is None:
                moves.append(_Move(place, max(entry.at_s, moves[-1].time_s if moves else 0)))
        return Timeline(entries, runs, tuple(moves))

    def matching(self, query: str, direction: Direction, period: Period) -> tuple[list[Entry], Totals]:
        """Return the entries that `search` finds, newest first, and their sums."""
        matches: list[Entry] = []
        sums = []
        for number, run in enumerate(self._runs):
            entries = self.entries[number * _RUN : (number + 1) * _RUN]
            if not query and not direction and period.has(run.earliest_s) and period.has(run.latest_s):
                matches += entries
                sums.append(run.totals)
            elif period.from_s is None or run.latest_s >= period.from_s:
                some = search(entries, query, direction, period)
                matches += some
                sums.append(_totals(some))
        return matches[::-1], Totals(*map(sum, zip(*sums, strict=True)))

    def balance_points(self, from_s: int | None, now_s: int) -> list[tuple[int, int]]:
        """Return the balance at `from_s` or before the first entry, after the changes since, and now.

        Of changes that lie too close together for a chart, only the last is kept.
        """
        if not (moves := self._moves):
            return []

        def count_before(time_s: int) -> int:
            return len(moves) if time_s > now_s else bisect_left(moves, time_s, key=lambda move: move.time_s)

        first_s = min(next((move.time_s for move in moves if move.time_s), now_s), now_s)
        start_s = first_s if from_s is None else from_s
        step_s = (now_s - start_s) // _MOST_POINTS + 1
        count = count_before(start_s)
        points = [(start_s, self._balance_after(count))]
        while count < len(moves):
            at_s = min(moves[count].time_s, now_s)
            count = count_before(at_s + step_s - (at_s - start_s) % step_s)
            points.append((min(moves[count - 1].time_s, now_s), self._balance_after(count)))
        return [*points, (now_s, self._balance_after(count))]

    def _balance_after(self, moves: int) -> int:
        entry = self.entries[self._moves[max(0, moves - 1)].place]
        sats = entry.balance_sats if moves else entry.balance_sats - entry.sats + entry.fee_sats
        return max(sats, 0)  # the page cannot write a negative amount


def _run(entries: Sequence[Entry]) -> _Run:
    times_s = [entry.at_s for entry in entries]
    return _Run(min(times_s), max(times_s), _totals(entries), moved_sats(entries))


def _totals(entries: Sequence[Entry]) -> Totals:
    paid = [entry.sats for entry in entries if entry.direction]
    return Totals(
        received_sats=sum(sats for sats in paid if sats > 0),
        sent_sats=-sum(sats for sats in paid if sats < 0),
        fee_sats=sum(entry.fee_sats + entry.channel_fee_sats for entry in entries),
        channel_received_sats=sum(max(0, entry.channel_sats or 0) for entry in entries),
        channel_sent_sats=-sum(min(0, entry.channel_sats or 0) for entry in entries),
    )
