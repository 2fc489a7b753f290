"""Compares a node's newest spend with its part of the limits and of the tiers' budgets, for rule N4."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from cluster.features.audit.budget_model import (
    Spend,
    limits,
    part_of,
)
from cluster.features.audit.node_books import NodeBook
from cluster.features.audit.tiers import Way
from cluster.protocol.wallets.channel_wallet import channel_quorum
from cluster.protocol.wallets.wallet import Wallet
from policy.judging.asked import budgets_of
from policy.profile.profile import Profile, Tier
from policy.profile.windows import Per, Velocity


@dataclass(frozen=True, slots=True)
class LimitCheck:
    """The spend that was last added to `book`. `wallets` has its wallet in each share epoch that can apply."""

    book: NodeBook
    wallets: Sequence[Wallet]
    spend: Spend

    def breaches(self, layer: Profile, rule: Velocity) -> Iterator[str]:
        """Yield each way in which the spend breaks the node's part of one limit."""
        if self.book.is_exhausted(rule, self.spend):
            yield f"signed after {self.book.exhausted_by}, before the limit's window ({rule.window}) had passed"
        for breach in self.book.breaches(self.wallets[0].wallet_id, rule, self._parts(layer, rule)):
            yield f"exceeded its share of a spending limit: {breach}"

    def tier_breach(self, way: Way) -> str:
        """Return a breach if the spend fits the budgets of no tier of some file that had to approve it, or ""."""
        for layer, tiers in way:
            # Describing a breach scans all spends, and an honest node often exceeds one tier and uses the next.
            if any(self._surely_fits(layer, tier) for tier in tiers):
                continue
            texts = [
                [text for rule in budgets_of(tier) for text in self.breaches(layer, rule)] for tier in tiers
            ]
            if all(texts):
                return f"{texts[0][0]}, in tier `{tiers[0].name}`"
        return ""

    def _surely_fits(self, layer: Profile, tier: Tier) -> bool:
        return all(
            not self.book.is_exhausted(rule, self.spend)
            and self.book.is_surely_within(self.wallets[0].wallet_id, rule, self._parts(layer, rule))
            for rule in budgets_of(tier)
        )

    def _parts(self, layer: Profile, rule: Velocity) -> dict[str, int]:
        of_payments = self.spend.by_channel and rule.per is Per.KIND
        return {
            key: max(_part(limit, layer, wallet, of_payments=of_payments) for wallet in self.wallets)
            for key, limit in limits(rule).items()
        }


def _part(limit: int, layer: Profile, wallet: Wallet, *, of_payments: bool) -> int:
    """Return how much of a wallet's `limit` one node may sign for, assuming the smallest quorum that can spend."""
    allowed = layer.allowed_leaves
    thresholds = [
        route.approvals
        for name, route in wallet.routes.items()
        if not name or allowed is None or name in allowed
    ]
    w = channel_quorum(wallet.charter) if of_payments else 0
    return part_of(limit, layer, t=max(1, min(thresholds)), n=wallet.charter.n, w=w)
