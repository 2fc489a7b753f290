"""Adds up what public routes have lately taken, so that the owner hears a week before the channels are full."""

from __future__ import annotations

from cluster.features.channels.host.hosted import WalletParts

_HOUR_MS, _DAY_MS, _WEEK_DAYS = 3_600_000, 86_400_000, 7
_MAX_MSAT = 21 * 10**17
_KEY = b"days"


class Takings:
    """The sum of each of the last days. It is stored at most once an hour, so a restart forgets the rest."""

    def __init__(self, wallet: WalletParts) -> None:
        self._context = wallet.context
        self._shelf = wallet.shelves.add("takings", tuple[tuple[int, int], ...])
        self._unstored_msat, self._store_at_ms = 0, 0

    def add(self, msat: int) -> None:
        """Count a receipt."""
        if not self._unstored_msat:
            self._store_at_ms = self._context.now_ms + _HOUR_MS
        self._unstored_msat += msat

    def store(self) -> None:
        """Store the sums if that is due."""
        if self._unstored_msat and self._context.now_ms >= self._store_at_ms:
            self._shelf.put(tuple(self._days().items()), _KEY, is_open=True)
            self._unstored_msat = 0

    def week_msat(self) -> int:
        """Return a week's takings, at the pace since the first day of the last week that had any.

        A few days say little about a week, so the sum is at most doubled.
        """
        days = self._days()
        elapsed_ms, week_ms = self._wall_ms - _DAY_MS * min(days, default=0), _WEEK_DAYS * _DAY_MS
        return min(_MAX_MSAT, sum(days.values()) * week_ms // max(week_ms // 2, elapsed_ms))

    def _days(self) -> dict[int, int]:
        today = self._wall_ms // _DAY_MS
        days = {day: msat for day, msat in self._shelf.open.get(_KEY, ()) if 0 <= today - day <= _WEEK_DAYS}
        if self._unstored_msat:
            days[today] = min(_MAX_MSAT, days.get(today, 0) + self._unstored_msat)
        return days

    @property
    def _wall_ms(self) -> int:
        return self._context.turn.now.wall_ms
