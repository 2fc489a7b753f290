"""Lists what a policy's tiers still demand of payments under a grant, which replaces only the owner's approval."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from policy.profile.profile import Profile, Tier
from policy.profile.values import INVOICES, Destinations
from policy.profile.wording import duration, sats
from taproot import is_lightning_payee

__all__ = ["GrantDemand", "grant_demands"]

_CAPS = frozenset({"sent_up_to", "total_up_to", "each_up_to"})
_FLOORS = frozenset({"sent_above", "total_above", "each_above"})
_USUALLY_MET = frozenset({"velocity", "fee_up_to", "fee_rate_up_to", "fee_share_up_to"})


class GrantDemand(Struct, frozen=True):
    """What happens to a granted payment above `above_sats`, and up to `up_to_sats` if the grant allows more.

    `above_sats` is None if only a used budget or a high fee leads there. It `is_certain` if no other condition matters.
    """

    above_sats: int | None
    up_to_sats: int | None
    is_certain: bool
    outcome: str

    def describe(self) -> str:
        """Return the demand as one sentence."""
        if self.above_sats is None:
            return f"once a budget or fee limit of the lower tiers is exceeded, a payment {self.outcome}"
        bounds = [f" above {sats(self.above_sats)}"] if self.above_sats else []
        bounds += [f" up to {sats(self.up_to_sats)}"] if self.up_to_sats else []
        unsure = "" if self.is_certain else "depending on the tiers' other conditions, "
        return f"{unsure}a payment{' and'.join(bounds)} {self.outcome}"


def grant_demands(profile: Profile | None, payee: bytes, most_sats: int) -> list[GrantDemand]:
    """Return the demands of a profile and its bases on a payment of up to `most_sats`. It is for display only."""
    if profile is None:
        return [GrantDemand(0, None, True, "is refused, because this device has no policy")]
    demands: list[GrantDemand] = []
    while profile is not None:
        if profile.tiers or profile.base is None:
            demands += _of_layer(profile, payee, most_sats)
        profile = profile.base
    return list(dict.fromkeys(demands))


def _of_layer(layer: Profile, payee: bytes, most_sats: int) -> Iterator[GrantDemand]:
    # Earlier tiers take the amounts up to these: always, within their budgets and fee limits, or possibly.
    always_sats = usual_sats = possible_sats = 0
    for tier in (tier for tier in layer.tiers if _may_pay(tier, payee)):
        floor_sats, cap_sats = max([0, *_amounts(tier, _FLOORS)]), min([most_sats, *_amounts(tier, _CAPS)])
        if cap_sats <= max(always_sats, floor_sats):
            continue
        others = {clause.key for clause in tier.clauses} - _CAPS - _FLOORS - {"pays_only"}
        is_usual, above_sats = not tier.unless and others <= _USUALLY_MET, max(usual_sats, floor_sats)
        if outcome := _outcome(tier):
            if above_sats < cap_sats:
                up_to_sats = cap_sats if cap_sats < most_sats else None
                yield GrantDemand(above_sats, up_to_sats, is_usual and possible_sats <= above_sats, outcome)
            if max(always_sats, floor_sats) < usual_sats:
                yield GrantDemand(None, None, False, outcome)
        possible_sats = max(possible_sats, cap_sats)
        if is_usual and floor_sats <= usual_sats:
            usual_sats = max(usual_sats, cap_sats)
        if is_usual and not others and floor_sats <= always_sats:
            always_sats = cap_sats
    if usual_sats < most_sats:
        yield GrantDemand(usual_sats, None, possible_sats <= usual_sats, "fits no tier, and is refused")


def _may_pay(tier: Tier, payee: bytes) -> bool:
    names = {payee, INVOICES} if is_lightning_payee(payee) else {payee}
    lists = (c.value for c in tier.clauses if c.key == "pays_only" and isinstance(c.value, Destinations))
    return all(listed.anyone or names & listed.scripts for listed in lists)


def _amounts(tier: Tier, keys: frozenset[str]) -> list[int]:
    return [clause.value for clause in tier.clauses if clause.key in keys and isinstance(clause.value, int)]


def _outcome(tier: Tier) -> str:
    if tier.then.refuse or tier.then.freeze:
        return "freezes the wallet" if tier.then.freeze else "is refused"
    needs = list(_needs(tier))
    return f"still needs {' and '.join(needs)}" if needs else ""


def _needs(tier: Tier) -> Iterator[str]:
    ask, wait, quorum = tier.then.ask, tier.then.wait, tier.quorum
    if ask is not None and ask.owner and tier.then.grant:
        yield "your approval"
    if ask is not None and (ask.people.groups or ask.distinct):
        yield "its approvers"
    if wait is not None:
        yield f"a delay of {duration(wait.delay_ms)}"
    if quorum is None:
        return
    if quorum.need_nodes:
        yield f"{quorum.need_nodes} signers"
    yield from (f"a signer other than {' or '.join(sorted(never))}" for never in quorum.never_only)
    if quorum.roles:
        instead = "" if tier.or_after_ms is None else f" (or {duration(tier.or_after_ms)} without a refusal)"
        yield f"the signature of {' and '.join(quorum.roles)}{instead}"
