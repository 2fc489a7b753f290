"""Carries an owner's edits of one ready policy over to a newer one.

Three versions of each value are compared: the `old` ready policy's, the `owner`'s and the `new` ready policy's.
Whatever the owner changed stays, and the rest comes from the new policy. None stands for a missing key.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from cluster.io.settings.policy_text import Section, Value, inline

__all__ = ["Merge", "differences", "section_at", "tiers_of"]

_FEE_LIMITS = {
    "max": ("fee_up_to", "100_000sat"),
    "max_rate": ("fee_rate_up_to", "200sat/vB"),
    "max_share": ("fee_share_up_to", "10%"),
}
"""For each key of `limits.fee`, the tier condition that means the same, and the key's default."""


def section_at(values: Value, *keys: str) -> Section:
    """Return the mapping at the path `keys`, or an empty one if there is none."""
    for key in keys:
        values = values.get(key) if isinstance(values, dict) else None
    return values if isinstance(values, dict) else {}


def tiers_of(policy: Section) -> Section:
    """Return a policy's tiers by name, in order."""
    tiers = policy.get("tiers")
    return {str(section_at(tier).get("name")): tier for tier in tiers} if isinstance(tiers, list) else {}


def differences(old: Value, new: Value, path: str) -> Iterator[str]:
    """Yield a line such as `limits.fee.max: 50_000sat` for each value in which `new` differs from `old`."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            yield from differences(old.get(key), new.get(key), f"{path}.{key}" if path else key)
    elif old != new:
        yield f"{path}: {'removed' if new is None else inline(new)}"


@dataclass(slots=True)
class Merge:
    """One merge, and a line for each of the owner's edits that it `kept` or `dropped`."""

    kept: list[str] = field(default_factory=list)
    dropped: list[str] = field(default_factory=list)

    def policy(self, old: Section, owner: Section, new: Section) -> Section:
        """Return the policy `new` with the edits that turned `old` into `owner`."""
        merged = {
            key: self._tiers(old, owner, new)
            if key == "tiers"
            else self._value(old.get(key), owner.get(key), new.get(key), key)
            for key in new | owner
        }
        return {key: value for key, value in merged.items() if value is not None}

    def _value(self, old: Value, owner: Value, new: Value, path: str) -> Value:
        if owner in (old, new):
            return new
        if not (isinstance(old, dict) and isinstance(owner, dict) and isinstance(new, dict)):
            self.kept += differences(old, owner, path)
            return owner
        merged = {
            key: self._value(old.get(key), owner.get(key), new.get(key), f"{path}.{key}")
            for key in new | owner
        }
        return {key: value for key, value in merged.items() if value is not None}

    def _tiers(self, *policies: Section) -> Value:
        old, owner, new = map(tiers_of, policies)
        if list(old) != list(new) and list(owner.items()) != list(old.items()):
            # The first matching tier decides, so an edit may mean something else among other tiers.
            self.dropped += [*differences(old, owner, "tiers")] or [f"the order of tiers: {', '.join(owner)}"]
        if list(old) != list(new):
            return list(new.values())
        self.kept += [f"tiers.{name}: removed" for name in old if name not in owner]
        old_fee, own_fee, new_fee = (section_at(policy, "limits", "fee") for policy in policies)
        fee = None if old_fee == new_fee else own_fee
        return [self._tier(name, old.get(name), owner[name], new.get(name), fee) for name in owner] or None

    def _tier(self, name: str, old: Value, owner: Value, new: Value, fee: Section | None) -> Value:
        """Merge one tier. `fee` is the owner's `limits.fee` before the upgrade, or None if that stays."""
        old, owner, new = section_at(old), section_at(owner), section_at(new)
        has_other_action = {**old, "when": None} != {**owner, "when": None}
        if has_other_action and old.get("when") != new.get("when"):
            # With the new conditions, a payment with a high fee would skip what the owner demands in this tier.
            new = new | {"when": _counting_as(section_at(old, "when"), section_at(new, "when"))}
        tier = section_at(self._value(old or None, owner, new or None, f"tiers.{name}"))
        return (
            _with_fee_limits(tier, fee)
            if fee is not None and has_other_action and _signs_unasked(tier)
            else tier
        )


def _counting_as(when: Section, new: Section) -> Section:
    """Return a tier's conditions, with a window that counts the same spends as that of the conditions `new`."""
    window, counts = section_at(when, "velocity"), section_at(new, "velocity").get("counts")
    return when | {"velocity": window | {"counts": counts}} if window and counts else when


def _signs_unasked(tier: Section) -> bool:
    then = tier.get("then")
    return "ask" not in then if isinstance(then, dict) else then not in ("ask", "refuse", "freeze")


def _with_fee_limits(tier: Section, fee: Section) -> Section:
    """Give an owner's own tier the fee limits that held for it so far, because `limits.fee` is about to rise."""
    limits = {condition: fee.get(key, default) for key, (condition, default) in _FEE_LIMITS.items()}
    bounded = {condition: limit for condition, limit in limits.items() if limit != "unlimited"}
    return tier | {"limits": bounded | section_at(tier, "limits")} if bounded else tier
