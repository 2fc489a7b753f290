"""Summarises all nodes' policies as one table that shows who must approve which payments.

A payment uses the first row that matches it. A row lists the fewest approvals that could get it signed. Rules
that the table cannot show (such as plain delays, pre-approvals and deny rules) are ignored, so the real policies may
be stricter than the table, but never looser.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from policy.profile.profile import Profile, Tier
from policy.profile.values import Destinations
from policy.profile.windows import Velocity

__all__ = ["Approvers", "Row", "Scope", "Wait", "approval_table"]

Roles = tuple[tuple[str, int], ...]
"""The number of approvers needed from each role."""


@dataclass(frozen=True, slots=True)
class Scope:
    """A class of payments, limited by amount, payees and spending budgets. A field that is None sets no limit."""

    max_sats: int | None = None
    payees: frozenset[str] | None = None
    budgets: frozenset[Velocity] = frozenset()

    def covers(self, other: Scope) -> bool:
        """Return True if every payment in `other` is also in this scope."""
        return (
            (self.max_sats is None or (other.max_sats is not None and other.max_sats <= self.max_sats))
            and (self.payees is None or (other.payees is not None and other.payees <= self.payees))
            and self.budgets <= other.budgets
        )


@dataclass(frozen=True, slots=True)
class Approvers:
    """Who must approve a payment: `roles` counts approvers by role, and `owners` of the `nodes` must also approve."""

    roles: Roles = ()
    owners: int = 0
    nodes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Wait:
    """A delay that applies unless the nodes in `roles` are all among the signers."""

    roles: tuple[str, ...]
    delay_ms: int


@dataclass(frozen=True, slots=True)
class Row:
    """A table row: payments in `scope` need any one of the approver sets in `alternatives`, or are refused if none."""

    scope: Scope
    alternatives: tuple[Approvers, ...]
    wait: Wait | None = None


@dataclass(frozen=True, slots=True)
class _Demand:
    """The approvals that one node needs before it signs."""

    owner: bool = False
    roles: Roles = ()
    wait: Wait | None = None


def approval_table(
    policies: Mapping[str, Profile | None], threshold: int, always_asking: Collection[str] = ()
) -> tuple[Row, ...]:
    """Return a table of who must approve which payments for `threshold` nodes to sign.

    Each tier that asks nobody or has a budget gets a row, and the last row has the rest. A node with an unknown
    policy (None) is assumed to sign everything. It might ignore spending budgets too, so the table then shows none.
    The nodes in `always_asking`, such as phones, ask their owner even where their policy does not.
    """
    has_budgets = all(policy is not None for policy in policies.values())
    tiers = [tier for policy in policies.values() if policy is not None for tier in _tiers(policy)]
    shown = [tier for tier in tiers if tier.then.ask is None or _scope(tier, has_budgets).budgets]
    scopes = sorted({Scope(), *(_scope(tier, has_budgets) for tier in shown)}, key=_narrowest_first)
    rows: list[Row] = []
    for index, scope in enumerate(scopes):
        demands = {
            name: _Demand() if policy is None else _demand(policy, scope, scopes[:index], has_budgets)
            for name, policy in policies.items()
        }
        for name in always_asking:
            if (demand := demands[name]) is not None:
                demands[name] = replace(demand, owner=True)
        row = Row(scope, _alternatives(demands, threshold), _common_wait(demands, threshold))
        while rows and replace(rows[-1], scope=scope) == row and scope.covers(rows[-1].scope):
            rows.pop()
        rows.append(row)
    return tuple(rows)


def _tiers(policy: Profile) -> tuple[Tier, ...]:
    return () if policy.receive_only.value else policy.tiers


def _scope(tier: Tier, has_budgets: bool) -> Scope:
    """Return the amount, payee and budget limits that a policy tier sets, ignoring its other conditions."""
    values = {clause.key: clause.value for clause in tier.clauses}
    amount, payees, budget = values.get("sent_up_to"), values.get("pays_only"), values.get("velocity")
    return Scope(
        amount if isinstance(amount, int) else None,
        frozenset(payees.words) if isinstance(payees, Destinations) and not payees.anyone else None,
        frozenset({budget} if has_budgets and isinstance(budget, Velocity) else ()),
    )


def _narrowest_first(scope: Scope) -> tuple[float, float, int, str]:
    return (
        math.inf if scope.max_sats is None else scope.max_sats,
        math.inf if scope.payees is None else len(scope.payees),
        -len(scope.budgets),
        repr((sorted(scope.payees or ()), [budget.plain() for budget in scope.budgets])),
    )


def _demand(policy: Profile, scope: Scope, earlier: Sequence[Scope], has_budgets: bool) -> _Demand | None:
    """Return the fewest approvals that one node's `policy` needs for the payments of the table row `scope`.

    Payments that match an `earlier` row are ignored. Return None if the policy refuses all the others.
    """
    shown = {"sent_up_to", "pays_only", "velocity"} if has_budgets else {"sent_up_to", "pays_only"}
    demands = []
    for tier in _tiers(policy):
        tier_scope, ask = _scope(tier, has_budgets), tier.then.ask
        if tier_scope in earlier:
            continue
        if not (tier.then.refuse or tier.then.freeze):
            demand = _Demand() if ask is None else _Demand(ask.owner, ask.people.groups)
            demands.append(replace(demand, wait=_wait(tier)))
        if (
            tier_scope.covers(scope)
            and not tier.unless
            and all(clause.key in shown for clause in tier.clauses)
        ):
            break  # every such payment fits this tier, so none reaches a later one
    if not demands:
        return None
    waits = {demand.wait for demand in demands}
    return _Demand(
        all(demand.owner for demand in demands),
        _common([demand.roles for demand in demands]),
        waits.pop() if len(waits) == 1 else None,
    )


def _wait(tier: Tier) -> Wait | None:
    if tier.quorum is None or tier.or_after_ms is None:
        return None
    return Wait(tuple(sorted(tier.quorum.roles)), tier.or_after_ms)


def _common_wait(demands: Mapping[str, _Demand | None], threshold: int) -> Wait | None:
    """Return the wait on which some member of every possible quorum insists, unless all of several must sign."""
    waits = [demand.wait for demand in demands.values() if demand is not None]
    unavoidable = (wait for wait in waits if wait and len(waits) - waits.count(wait) < threshold)
    return next(unavoidable, None) if len(waits) > threshold or len(demands) == 1 else None


def _common(demands: Sequence[Roles]) -> Roles:
    """Return the approver counts that every one of `demands` requires: the minimum count for each role."""
    counts = {role: min(dict(roles).get(role, 0) for roles in demands) for role, _ in demands[0]}
    return tuple(sorted((role, count) for role, count in counts.items() if count))


def _alternatives(demands: Mapping[str, _Demand | None], threshold: int) -> tuple[Approvers, ...]:
    willing = {name: demand for name, demand in demands.items() if demand is not None}
    without_roles = _approvers(
        {name: demand for name, demand in willing.items() if not demand.roles}, threshold, ()
    )
    asked_roles = [demand.roles for demand in willing.values() if demand.roles]
    with_roles = _approvers(willing, threshold, _common(asked_roles)) if asked_roles else None
    if with_roles is None or (without_roles is not None and not without_roles.owners):
        return () if without_roles is None else (without_roles,)
    return (with_roles,) if without_roles is None else (with_roles, without_roles)


def _approvers(demands: Mapping[str, _Demand], threshold: int, roles: Roles) -> Approvers | None:
    """Return who must approve so that `threshold` nodes sign, or None if `demands` has too few nodes."""
    if len(demands) < threshold:
        return None
    asking = tuple(name for name, demand in demands.items() if demand.owner)
    owners = threshold - (len(demands) - len(asking))
    return Approvers(roles, owners, asking) if owners > 0 else Approvers(roles)
