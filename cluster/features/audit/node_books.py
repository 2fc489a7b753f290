"""What one node has counted against its budgets, as the audit replays its record log."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from cluster.features.audit.budget_model import Spend, breaches
from cluster.features.audit.window_totals import RuleTotals
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.windows import Velocity


@dataclass(slots=True)
class NodeBook:
    """The signed spends and active policies, per wallet, found so far while replaying one node's record log."""

    policies: dict[bytes, PolicyRecord] = field(default_factory=dict)
    spends: dict[bytes, list[Spend]] = field(default_factory=dict)
    used: dict[bytes, tuple[int, int]] = field(default_factory=dict)
    yes: dict[bytes, bool] = field(default_factory=dict)
    rescues: set[bytes] = field(default_factory=set)
    unheard: set[bytes] = field(default_factory=set)
    heights: dict[bytes, int] = field(default_factory=dict)
    exhausted_ms: int | None = None
    exhausted_by: str = "a recovery"
    signed_in: dict[bytes, Wallet] = field(default_factory=dict)
    ahead_ms: int = 0
    is_air_gapped: bool = False
    booked: set[tuple[bytes, bytes]] = field(default_factory=set)
    totals: dict[tuple[bytes, Velocity], RuleTotals] = field(default_factory=dict)

    def add(self, wallet_id: bytes, spend: Spend) -> None:
        """Add the wallet's next spend."""
        self.spends.setdefault(wallet_id, []).append(spend)
        self.booked.add((wallet_id, spend.spend_id))

    def breaches(self, wallet_id: bytes, rule: Velocity, part: dict[str, int]) -> list[str]:
        """Return a text for each spending limit that the wallet's newest spend breaks. `part` has this node's
        limits.
        """
        if (wallet_id, rule) not in self.totals:
            self.totals[wallet_id, rule] = RuleTotals(rule)
        spends, totals = self.spends[wallet_id], self.totals[wallet_id, rule]
        for spend in spends[totals.added :]:
            totals.add(spend)
        if totals.surely_within(part, spends[-1].at_ms, self.ahead_ms):
            return []
        return list(breaches(rule, self.by_the_hour(wallet_id), part))

    def by_the_hour(self, wallet_id: bytes) -> list[Spend]:
        """Return a wallet's spends, dated by the wall clock instead of the node's policy clock, for calendar limits."""
        spends = self.spends.get(wallet_id, [])
        return (
            [replace(spend, at_ms=spend.at_ms - self.ahead_ms) for spend in spends]
            if self.ahead_ms
            else spends
        )
