"""A short account of who can do what with a wallet, for a screen that shows it before and after a change."""

from __future__ import annotations

from dataclasses import dataclass

from policy.exposure.losses import Loss
from policy.exposure.survey import MAX_NODES, daily_losses
from policy.linting.losses import Abilities, Ability, Can, Lock, Membership, abilities, single_losses
from policy.profile.wording import duration, sats

__all__ = ["Overview", "overview"]


@dataclass(frozen=True, slots=True)
class Overview:
    """What a wallet can do, which single losses lock it, and what the thief of each node can take in 24 hours.

    `thefts` has the losses by node name. It is empty if they cannot be computed, and `no_thefts` then says why.
    """

    membership: Membership
    abilities: Abilities
    locks: tuple[Lock, ...]
    thefts: tuple[tuple[str, Loss], ...]
    no_thefts: str = ""

    def lines(self) -> tuple[str, ...]:
        """Return the overview as sentences. Two overviews of a wallet can be compared line by line."""
        wallet, can = self.membership, self.abilities
        keys = [*(node.name for node in wallet.nodes), *wallet.outsiders]
        locking = ", ".join(lock.name or "it is locked already" for lock in self.locks)
        unknown = f"none known; the policy of {', '.join(wallet.unknown)} is unverified"
        return (
            f"true threshold: any {wallet.threshold} of {', '.join(keys)}",
            f"pay any amount to a new payee: {_answer(can.pay)}",
            f"loosen policies to that end: {'not needed' if can.pay.can is Can.YES else _answer(can.change)}",
            f"rescue: {_answer(can.rescue)}",
            f"single losses that lock the wallet: {locking or (unknown if wallet.unknown else 'none')}",
            f"a thief's take in 24h, with fees: {self._taken() or f'not computed, {self.no_thefts}'}",
        )

    def _taken(self) -> str:
        by_total: dict[int | None, list[str]] = {}
        for name, loss in self.thefts:
            by_total.setdefault(loss.total_sats, []).append(name)
        return "; ".join(f"{_amount(total)} with {' or '.join(names)}" for total, names in by_total.items())


def overview(membership: Membership, *, now_ms: int) -> Overview:
    """Summarise `assent policy who-can` and the analysis of single losses for one membership."""
    why_not = _why_no_thefts(membership)
    can, locks = abilities(membership, now_ms=now_ms), single_losses(membership, now_ms=now_ms)
    if why_not:
        return Overview(membership, can, locks, (), why_not)
    profiles = {node.role: node.profile for node in membership.nodes if node.profile is not None}
    losses = daily_losses(profiles, threshold=membership.threshold, now_ms=now_ms)
    names = (node.name for node in membership.nodes)
    return Overview(membership, can, locks, tuple(zip(names, losses, strict=True)))


def _why_no_thefts(membership: Membership) -> str:
    nodes = membership.nodes
    if membership.unknown:
        return f"as the policy of {', '.join(membership.unknown)} is unverified"
    if membership.outsiders:
        return "as keys outside the cluster can sign"
    if len({node.role for node in nodes}) < len(nodes):
        return "as two nodes share a role"
    if not membership.threshold <= len(nodes) <= MAX_NODES:
        return f"as that takes {membership.threshold} to {MAX_NODES} nodes"
    return ""


def _answer(ability: Ability) -> str:
    if ability.can is not Can.YES:
        return f"{ability.can} ({ability.why})"
    return f"yes, after {duration(ability.delay_ms)}" if ability.delay_ms else "yes"


def _amount(total_sats: int | None) -> str:
    return "everything" if total_sats is None else f"at most {sats(total_sats)}" if total_sats else "nothing"
