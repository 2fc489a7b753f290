"""Tells an owner who can take the coins of a proposed wallet, and which loss would lock it.

The sentences hold only our own words and validated names, so a peer cannot put a fake confirmation code in them.

Who can spend everything follows from the charter and never from a policy, because enough shares sign without any.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from msgspec import Struct

from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.features.pairing.protocol.set_ups import LEAST_TREASURERS, TREASURER
from cluster.features.pairing.protocol.tiers import TIERS
from cluster.protocol.wallets.parties import membership_of
from policy.linting.losses import Party, single_losses

__all__ = ["Risk", "plan_risks", "plan_warnings", "threshold_note", "true_threshold"]

_NUMBERS = {2: "two", 3: "three", 4: "four", 5: "five"}

_NOTES = {
    "": "",
    "treasurers": " Treasurers hold no share, so they bind only honest nodes.",
    "spare": " One partner with the spare can take all.",
    "others": " One partner with the other devices can take all.",
    TIERS: " The tiers bind only honest devices, so keep the seed phrases in different places.",
    "till": " The till is added later, and never counts.",
}

_WARNINGS = {
    "cannot-pay": "With these members and policies, the wallet could never pay a new payee.",
    "loss-locks": "Losing {whom} locks the wallet until it is recovered from its seed phrase.",
    "no-spare": (
        "This is a {t}-of-{n} wallet: if one device is lost with its seed phrase, "
        "the coins are gone for good. Add a spare device, which may stay switched off."
    ),
    "both-treasurers": "Both treasurers must approve, so neither can be away. Three treasurers are safer.",
    "no-rescue": (
        "There is no rescue address, so `assent rescue` cannot move the coins after a theft or a loss. "
        "Adding one later takes a policy change, and its delay, on each device."
    ),
}


class Risk(Struct, frozen=True):
    """A warning as a code, for a front end with its own texts. `names` are the parties that it is about."""

    code: str
    names: tuple[str, ...] = ()


def true_threshold(plan: CheckedPlan) -> str:
    """Return one or two sentences that say who can spend everything, whatever the policies demand."""
    t, n = plan.charter.t, plan.charter.n
    kind = "nodes" if plan.roster.people else "devices"
    who = "both" if n == 2 else f"{'any' if t < n else 'all'} {_NUMBERS.get(t, t)}"
    text = f"True threshold: {who} {kind}, or their seed phrases, can spend everything, whatever the policies say."
    return text + _NOTES[threshold_note(plan)]


def threshold_note(plan: CheckedPlan) -> str:
    """Return the code of what the true threshold means for this set-up, or ""."""
    t, n, set_up = plan.charter.t, plan.charter.n, plan.plan.set_up
    if plan.roster.people:
        return "treasurers"
    if set_up == TIERS:
        return TIERS
    if set_up == "couple" and t < n:
        return "spare" if n == 3 else "others"
    return "till" if set_up == "shop" and plan.plan.version > 1 else ""  # in version 1 the till holds a share


def plan_warnings(plan: CheckedPlan, built_in: Collection[str], now_ms: int) -> tuple[str, ...]:
    """Return `plan_risks` as sentences."""
    return tuple(
        _WARNINGS[risk.code].format(whom=_any_of(risk.names), t=plan.charter.t, n=plan.charter.n)
        for risk in plan_risks(plan, built_in, now_ms)
    )


def plan_risks(plan: CheckedPlan, built_in: Collection[str], now_ms: int) -> tuple[Risk, ...]:
    """Return what an owner should know before approving. `built_in` names the nodes whose policies are ready ones."""
    risks = list(_losses(plan, built_in, now_ms))
    if sum(TREASURER in person.roles for person in plan.roster.people) == LEAST_TREASURERS:
        risks.append(Risk("both-treasurers"))
    if all(profile.rescue is None for profile in plan.profiles):
        risks.append(Risk("no-rescue"))
    return tuple(risks)


def _any_of(names: tuple[str, ...]) -> str:
    return names[0] if len(names) == 1 else f"any one of {', '.join(names)}"


def _losses(plan: CheckedPlan, built_in: Collection[str], now_ms: int) -> Iterator[Risk]:
    # A custom policy could put its own words into the analysis's reasons, so only names are shown.
    nodes = zip(plan.roster.nodes, plan.profiles, strict=True)
    profiles = {node.name: profile for node, profile in nodes if node.name in built_in}
    locks = single_losses(membership_of(plan.roster, plan.charter, profiles), now_ms=now_ms)
    if any(lock.party is Party.NOBODY for lock in locks):
        yield Risk("cannot-pay")
    elif locks:
        yield Risk("loss-locks", tuple(lock.name for lock in locks))
    if plan.charter.t == plan.charter.n:
        yield Risk("no-spare")
