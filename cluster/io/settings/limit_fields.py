"""Finds the amounts in a policy that its owner edits in a form, and changes them in its text."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from cluster.io.settings.text_spans import with_values
from policy.profile.profile import Profile, Tier
from policy.profile.setting import AMOUNT_OUTPUT, AMOUNT_SENT, AMOUNT_TOTAL
from policy.profile.windows import Velocity
from policy.profile.wording import sats

__all__ = ["Limit", "limits_of", "with_limits"]

_SETTINGS = {"sent": AMOUNT_SENT, "total": AMOUNT_TOTAL, "each": AMOUNT_OUTPUT}
_CLAUSES = {"sent_up_to": "sent", "total_up_to": "total", "each_up_to": "each"}


@dataclass(frozen=True, slots=True)
class Limit:
    """An amount limit of one payment, or a `rule` over time, in one policy file.

    Attributes:
        path: where the amount is written, such as `tiers[0].when.sent_up_to`.
        tier: the tier's name, or "" for a limit on every payment.
        measure: `sent`, `total` (with the fee), `each` (per payee), or `sum` for a rule over time.
        sats: None for `unlimited`, and for a rule over time that has no sum.
        refuses: True if a payment above it is refused, and False if it goes to a later tier.
    """

    path: str
    tier: str
    measure: str
    sats: int | None
    refuses: bool
    rule: Velocity | None = None
    may_be_unlimited: bool = False

    @property
    def is_editable(self) -> bool:
        """True if the text has a value at `path`."""
        return self.sats is not None or self.may_be_unlimited

    @property
    def identity(self) -> tuple[object, ...]:
        """What is equal for this limit in two versions of a policy."""
        over_time = None if self.rule is None else (self.rule.window, self.rule.per)
        return self.tier, self.measure, self.refuses, over_time


def limits_of(profile: Profile) -> Iterator[Limit]:
    """Yield the limits that a profile's own file sets, without those of its base."""
    for measure, setting in _SETTINGS.items():
        if (written := profile.written.get(setting.key)) is not None:
            yield Limit(setting.key, "", measure, written.value, True, may_be_unlimited=setting.unlimited)
    for index, rule in enumerate(profile.velocity or ()):
        yield Limit(f"limits.velocity[{index}].sum", "", "sum", rule.sum_sats, True, rule)
    for index, tier in enumerate(profile.tiers):
        yield from _tier_limits(tier, f"tiers[{index}]")


def _tier_limits(tier: Tier, path: str) -> Iterator[Limit]:
    for group, clauses in (("when", tier.clauses), ("limits", tier.limits)):
        for clause in clauses:
            at, value, refuses = f"{path}.{group}.{clause.key}", clause.value, group == "limits"
            if isinstance(value, Velocity):
                yield Limit(f"{at}.sum", tier.name, "sum", value.sum_sats, refuses, value)
            elif clause.key in _CLAUSES and isinstance(value, int):
                yield Limit(at, tier.name, _CLAUSES[clause.key], value, refuses)


def with_limits(text: str, amounts: Mapping[str, int | None]) -> str:
    """Return a policy's text with new amounts at these paths of editable limits. All other text stays as it is."""
    return with_values(
        text, {path: "unlimited" if amount is None else sats(amount) for path, amount in amounts.items()}
    )
