"""What one node has counted against its budgets, as the audit replays its record log."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from cluster.features.audit.budgets.budget_model import Spend, breaches, start_of
from cluster.features.audit.budgets.window_totals import RuleTotals
from cluster.features.audit.replies import Replies
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import NodeJoined, SeatTaken
from cluster.protocol.records.signer.clocks import HourRecord, RecoveredRecord
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.windows import Velocity


@dataclass(slots=True)
class NodeBook:
    """The signed spends and active policies, per wallet, found so far while replaying one node's record log."""

    replies: Replies
    dates: Mapping[int, int] | None = None
    """The wall time of each spend by its record's height, if that replaces the node's own clock."""
    joined_ms: int = 0
    policies: dict[bytes, PolicyRecord] = field(default_factory=dict)
    spends: dict[bytes, list[Spend]] = field(default_factory=dict)
    yes: dict[bytes, bool] = field(default_factory=dict)
    rescues: set[bytes] = field(default_factory=set)
    unheard: set[bytes] = field(default_factory=set)
    heights: dict[bytes, int] = field(default_factory=dict)
    exhausted_ms: int | None = None
    lost_until_ms: int = 0
    exhausted_by: str = "a recovery"
    signed_in: dict[bytes, Wallet] = field(default_factory=dict)
    ahead_ms: int = 0
    is_air_gapped: bool = False
    booked: set[tuple[bytes, bytes]] = field(default_factory=set)
    totals: dict[tuple[bytes, Velocity], RuleTotals] = field(default_factory=dict)
    totalled: dict[tuple[bytes, Velocity], int] = field(default_factory=dict)

    def apply(self, body: Body) -> None:
        """Take the log's next record, for what it says of the clock and of exhausted budgets."""
        if self.dates is not None:
            return
        match body:
            case RecoveredRecord(at_ms=at_ms, confirmed=confirmed):
                self.exhausted_ms = at_ms if confirmed else max(self.exhausted_ms or 0, at_ms)
                self.exhausted_by = self.exhausted_by if confirmed else "a recovery"
            case NodeJoined(at_ms=at_ms) | SeatTaken(at_ms=at_ms):
                self.exhausted_ms, self.exhausted_by = max(self.exhausted_ms or 0, at_ms), "joining"
            case HourRecord(ahead_ms=ahead_ms):
                self.ahead_ms = ahead_ms
            case _:
                pass

    def dated(self, spend: Spend, height: int) -> Spend:
        """Return the spend of the record at `height`, with the time at which this book counts it."""
        return spend if self.dates is None else replace(spend, at_ms=self.dates[height])

    def add(self, wallet_id: bytes, spend: Spend) -> None:
        """Add the wallet's next spend."""
        self.spends.setdefault(wallet_id, []).append(spend)
        self.booked.add((wallet_id, spend.spend_id))

    def is_exhausted(self, rule: Velocity, spend: Spend) -> bool:
        """Return True if a spend's window reaches back to a time of which the node has no records."""
        ends = [] if self.exhausted_ms is None else [self.exhausted_ms - self.ahead_ms]
        ends += filter(None, (self.lost_until_ms, self.joined_ms))
        start_ms = start_of(rule.window, spend.at_ms - self.ahead_ms)
        return any(start_ms is None or start_ms <= end_ms for end_ms in ends)

    def is_surely_within(self, wallet_id: bytes, rule: Velocity, part: dict[str, int]) -> bool:
        """Return True if running totals show that the wallet's newest spend fits `part`, this node's limits."""
        if (wallet_id, rule) not in self.totals:
            self.totals[wallet_id, rule] = RuleTotals(rule)
        spends, totals = self.spends[wallet_id], self.totals[wallet_id, rule]
        for spend in spends[self.totalled.get((wallet_id, rule), 0) :]:
            if not (rule.only_unasked and spend.is_asked):
                totals.add(spend)
        self.totalled[wallet_id, rule] = len(spends)
        is_spared = rule.only_unasked and spends[-1].is_asked
        return is_spared or totals.surely_within(part, spends[-1].at_ms, self.ahead_ms)

    def breaches(self, wallet_id: bytes, rule: Velocity, part: dict[str, int]) -> list[str]:
        """Return a text for each limit in `part` that the wallet's newest spend breaks."""
        if self.is_surely_within(wallet_id, rule, part):
            return []
        counted = [it for it in self.by_the_hour(wallet_id) if not (rule.only_unasked and it.is_asked)]
        return list(breaches(rule, counted, part))

    def by_the_hour(self, wallet_id: bytes) -> list[Spend]:
        """Return a wallet's spends, dated by the wall clock instead of the node's policy clock, for calendar limits."""
        spends = self.spends.get(wallet_id, [])
        return (
            [replace(spend, at_ms=spend.at_ms - self.ahead_ms) for spend in spends]
            if self.ahead_ms
            else spends
        )
