"""What an owner chooses in the set-up `tiers`, and how it is written into that ready policy and read from it."""

from __future__ import annotations

import re
from collections.abc import Mapping

from msgspec import Struct

from policy.profile.profile import Profile
from policy.profile.ready_amounts import TIERS_BUDGET_FACTOR

__all__ = ["DEVICES", "POLICIES", "THRESHOLD", "TIERS", "Tiers", "tiers_in", "with_tiers"]

TIERS = "tiers"
"""The name of the set-up, and of the ready policy of its two online nodes."""

POLICIES = (TIERS, "drawer")
"""The ready policies of the online nodes and of the air-gapped signer."""

DEVICES, THRESHOLD = 3, 2


class Tiers(Struct, frozen=True, forbid_unknown_fields=True):
    """The most that the two lower tiers pay, and the node that must sign above them. The defaults are the file's."""

    small_sats: int = 200_000
    larger_sats: int = 10_000_000
    signer: str = "offline"


def with_tiers(profiles: Mapping[str, str], tiers: Tiers | None) -> Mapping[str, str]:
    """Return the ready policies, by name, with `tiers` filled in. The test cases, which fit only the defaults, go."""
    if tiers is None:
        return profiles
    filled = dict(zip(_phrases(Tiers()), _phrases(tiers), strict=True))
    filled["sent_up_to: 1btc"] = (
        f"sent_up_to: {tiers.larger_sats:_}sat"  # above this, the signer wants the number too
    )
    phrases = re.compile("|".join(map(re.escape, filled)))
    rules = {name: profiles[name].partition("\ntests:\n")[0] for name in POLICIES if name in profiles}
    return {
        **profiles,
        **{name: phrases.sub(lambda old: filled[old[0]], text) for name, text in rules.items()},
    }


def tiers_in(*profiles: Profile) -> Tiers | None:
    """Return the choices in the first policy that has the shape of the ready one. Its other rules may differ."""
    for profile in profiles:
        amounts = [c.value for tier in profile.tiers for c in tier.clauses if c.key == "sent_up_to"]
        match amounts, sorted(profile.awaited_roles):
            case [int(small_sats), int(larger_sats)], [signer] if small_sats < larger_sats:
                return Tiers(small_sats, larger_sats, signer)
    return None


def _phrases(tiers: Tiers) -> tuple[str, ...]:
    return (
        f"sent_up_to: {tiers.small_sats:_}sat",
        f"sent_up_to: {tiers.larger_sats:_}sat",
        f"sum: {tiers.larger_sats * TIERS_BUDGET_FACTOR:_}sat",
        f"roles: [{tiers.signer}]",
    )
