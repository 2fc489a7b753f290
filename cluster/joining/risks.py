"""Tells an owner who can take the coins of a proposed wallet, and which loss would lock it.

The sentences hold only our own words and validated names, so a peer cannot put a fake confirmation code in them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from cluster.joining.plan import CheckedPlan
from cluster.joining.set_ups import LEAST_TREASURERS, TREASURER
from cluster.wallets.parties import membership_of
from policy.linting.losses import Party, single_losses

__all__ = ["plan_warnings", "true_threshold"]

_NUMBERS = {2: "two", 3: "three", 4: "four", 5: "five"}


def true_threshold(plan: CheckedPlan) -> str:
    """Return one or two sentences that say who can spend everything, whatever the policies demand."""
    t, n, set_up = plan.charter.t, plan.charter.n, plan.plan.set_up
    kind = "nodes" if plan.roster.people else "devices"
    who = "both" if n == 2 else f"{'any' if t < n else 'all'} {_NUMBERS.get(t, t)}"
    text = f"True threshold: {who} {kind}, or their seed phrases, can spend everything, whatever the policies say."
    if plan.roster.people:
        return f"{text} Treasurers hold no share, so they bind only honest nodes."
    if set_up == "couple" and t < n:
        return f"{text} One partner with the {'spare' if n == 3 else 'other devices'} can take all."
    if set_up == "shop" and plan.plan.version > 1:  # in version 1 the till holds a share
        return f"{text} The till is added later, and never counts."
    return text


def plan_warnings(plan: CheckedPlan, built_in: Collection[str], now_ms: int) -> tuple[str, ...]:
    """Return what an owner should know before approving. `built_in` names the nodes whose policies are ready ones."""
    warnings = list(_losses(plan, built_in, now_ms))
    if sum(TREASURER in person.roles for person in plan.roster.people) == LEAST_TREASURERS:
        warnings.append("Both treasurers must approve, so neither can be away. Three treasurers are safer.")
    if all(profile.rescue is None for profile in plan.profiles):
        warnings.append(
            "There is no rescue address, so `assent rescue` cannot move the coins after a theft or a loss. "
            "Adding one later takes a policy change, and its delay, on each device."
        )
    return tuple(warnings)


def _losses(plan: CheckedPlan, built_in: Collection[str], now_ms: int) -> Iterator[str]:
    # A custom policy could put its own words into the analysis's reasons, so only names are shown.
    nodes = zip(plan.roster.nodes, plan.profiles, strict=True)
    profiles = {node.name: profile for node, profile in nodes if node.name in built_in}
    locks = single_losses(membership_of(plan.roster, plan.charter, profiles), now_ms=now_ms)
    if any(lock.party is Party.NOBODY for lock in locks):
        yield "With these members and policies, the wallet could never pay a new payee."
    elif locks:
        names = ", ".join(lock.name for lock in locks)
        whom = names if len(locks) == 1 else f"any one of {names}"
        yield f"Losing {whom} locks the wallet until it is recovered from its seed phrase."
    if plan.charter.t == plan.charter.n:
        yield (
            f"This is a {plan.charter.t}-of-{plan.charter.n} wallet: if one device is lost with its seed phrase, "
            "the coins are gone for good. Add a spare device, which may stay switched off."
        )
