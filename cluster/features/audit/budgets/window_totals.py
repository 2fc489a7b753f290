"""Running totals that give upper bounds on the spending in a time window.

`budget_model` scans every spend for each query, which is quadratic over a whole audit. If these bounds are
within a limit, the scan cannot find a breach and is skipped. The bounds never produce a finding themselves.
"""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from cluster.features.audit.budgets.budget_model import Bookings, Coin, Spend, inside, start_of
from policy.profile.windows import Per, Velocity

_Scope = bytes | str | bool | None
"""The key for spends that count together: a recipient's script, an initiator's name, a kind, or None for all."""


class RuleTotals:
    """Running totals for quickly checking a wallet against one spending limit, per recipient or initiator if needed."""

    def __init__(self, rule: Velocity) -> None:
        self._rule = rule
        self._bookings = Bookings()
        self._scopes: defaultdict[_Scope, _Totals] = defaultdict(lambda: _Totals(rule))
        self._newest: Sequence[_Totals] = ()

    def add(self, spend: Spend) -> None:
        """Add the wallet's next signed spend to the running totals that it counts towards."""
        coin, costs = self._bookings.book(spend), self._costs(spend)
        self._newest = [self._scopes[scope] for scope in costs]
        for totals, sats in zip(self._newest, costs.values(), strict=True):
            totals.add(spend, coin, sats)

    def surely_within(self, limits: Mapping[str, int], now_ms: int, ahead_ms: int = 0) -> bool:
        """Return True if every total that the newest spend adds to is certainly within `limits` at `now_ms`.

        Args:
            ahead_ms: How far `now_ms` and the times of the spends are ahead of wall-clock time.
        """
        return all(totals.surely_within(limits, now_ms, ahead_ms) for totals in self._newest)

    def _costs(self, spend: Spend) -> dict[_Scope, int]:
        if self._rule.per is Per.RECIPIENT:
            costs: dict[_Scope, int] = {}
            for script, sats in spend.payments:
                costs[script] = costs.get(script, 0) + sats
            return costs
        if self._rule.per is Per.KIND:
            return {spend.by_channel: spend.leaving_sats}
        return {spend.initiator if self._rule.per is Per.INITIATOR else None: spend.leaving_sats}


class _Group(NamedTuple):
    """What a set of conflicting spends (such as fee bumps) counts as: their latest time, top cost and top fee."""

    at_ms: int = 0
    sats: int = 0
    fee_sats: int = 0


class _Totals:
    """Running totals of the spends in a limit's time window, for one recipient, one initiator or the whole wallet."""

    def __init__(self, rule: Velocity) -> None:
        self._window = rule.window
        self._counts_recipients = rule.recipients is not None
        self._groups: OrderedDict[Coin, _Group] = OrderedDict()
        self._paid_ms: OrderedDict[bytes, int] = OrderedDict()
        self._sats = self._fee_sats = self._latest_ms = 0
        self._expired_ms: int | None = None

    def add(self, spend: Spend, coin: Coin, sats: int) -> None:
        # If the clock ran backwards, the spend counts as newer than it is, and so stays longer.
        self._latest_ms = max(self._latest_ms, spend.at_ms)
        old = self._groups.pop(coin, _Group())
        new = _Group(self._latest_ms, max(old.sats, sats), max(old.fee_sats, spend.fee_sats))
        self._groups[coin] = new
        self._sats += new.sats - old.sats
        self._fee_sats += new.fee_sats - old.fee_sats
        for script, _ in spend.payments if self._counts_recipients else ():
            self._paid_ms.pop(script, None)
            self._paid_ms[script] = self._latest_ms

    def surely_within(self, limits: Mapping[str, int], now_ms: int, ahead_ms: int) -> bool:
        def is_past(at_ms: int) -> bool:
            # The start of a calendar window comes from the policy engine, so the model has to agree.
            at_ms -= ahead_ms
            return start_ms is not None and at_ms < start_ms and not inside(self._window, at_ms, end_ms)

        end_ms = now_ms - ahead_ms
        start_ms = start_of(self._window, end_ms)
        if self._expired_ms is not None and not is_past(self._expired_ms):
            return False  # the window moved back over spends that were dropped
        while self._groups and is_past(next(iter(self._groups.values())).at_ms):
            _, group = self._groups.popitem(last=False)
            self._sats -= group.sats
            self._fee_sats -= group.fee_sats
            self._expired_ms = max(group.at_ms, self._expired_ms or 0)
        while self._paid_ms and is_past(next(iter(self._paid_ms.values()))):
            _, at_ms = self._paid_ms.popitem(last=False)
            self._expired_ms = max(at_ms, self._expired_ms or 0)
        bounds = {
            "sum": self._sats,
            "count": len(self._groups),
            "fees": self._fee_sats,
            "recipients": len(self._paid_ms),
        }
        return all(bounds[key] <= limit for key, limit in limits.items())
