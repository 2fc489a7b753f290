"""The built-in policies that pairing assigns to devices."""

from __future__ import annotations

from collections.abc import Mapping

from assent._device.shipped import shipped
from cluster.features.pairing.protocol.set_ups import READY_NAMES
from cluster.features.pairing.protocol.tiers import tiers_in
from policy.judging.asked import has_allowance
from policy.profile.profile import Profile

__all__ = ["built_in_policy_texts", "first_release", "has_new_keys"]


def built_in_policy_texts() -> Mapping[str, str]:
    """Return the text of each built-in policy that a set-up can assign, by name."""
    return {name: (shipped("configs") / f"{name}.yaml").read_text(encoding="utf-8") for name in READY_NAMES}


def has_new_keys(profile: Profile) -> bool:
    """Return True if a policy has `counts` or `change.payees`, which releases 0.12 and 0.13 cannot read."""
    has_own = has_allowance(profile) or bool(profile.change.payees)
    return has_own or (profile.base is not None and has_new_keys(profile.base))


def first_release(profile: Profile) -> int:
    """Return the first release, from 13 on, whose ready policies have what this policy has."""
    if profile.change.amounts or (has_allowance(profile) and tiers_in(profile) is not None):
        return 15
    return 14 if has_new_keys(profile) else 13
