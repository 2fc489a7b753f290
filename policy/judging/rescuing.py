"""The rescue: a spend to a destination fixed in the profile, which is allowed even while the wallet is frozen.

A spend whose outputs all go there is judged twice: as an ordinary spend, and as a rescue. A rescue is subject
only to the baseline, the deny rules, its own fee limit and its approvals, which always include the owner's.
Budgets, amount limits, intents and freezes do not apply. The more permissive judgement wins. In a profile
that names oracles, neither do deny rules on the chain, or whoever silences the oracles could stop a rescue.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import lru_cache

from msgspec import structs

from policy.judging.facts import Facts
from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS
from policy.profile.profile import Clause, Deny, Profile, RescueRule, Tier, Written
from policy.profile.setting import FEE_MAX, SETTINGS
from policy.verdict import Judgement
from taproot import Spend

_LIMITS = "limits."


def is_rescue(profile: Profile, spend: Spend) -> bool:
    """Return True if every output of `spend` pays the profile's rescue (emergency sweep) destinations."""
    scripts = profile.rescue_scripts
    return spend.channel_payment is None and (
        bool(scripts) and bool(spend.outputs) and all(out.script_pubkey in scripts for out in spend.outputs)
    )


def with_rescue(profile: Profile, facts: Facts, judge: Callable[[Profile, Facts], Judgement]) -> Judgement:
    """Judge a spend and, if it is a rescue (emergency sweep), judge it again under the rescue rules.

    The more permissive judgement wins; on a tie, that of the rescue.
    """
    everyday = judge(profile, facts)
    try:
        rescue_profile = rescue_way(profile) if is_rescue(profile, facts.spend) else None
    except Exception:
        return everyday
    if rescue_profile is None:
        return everyday
    rescue = judge(rescue_profile, structs.replace(facts, frozen="", grants=()))
    if rescue.outcome > everyday.outcome:
        return everyday
    return structs.replace(
        rescue,
        policy_digest=profile.digest,
        notices=tuple(dict.fromkeys((*everyday.notices, *rescue.notices))),
        freezes=everyday.freezes or rescue.freezes,
    )


@lru_cache(maxsize=64)
def rescue_way(profile: Profile) -> Profile | None:
    """Return `profile` reduced to the rules for a rescue (emergency sweep), or None if it allows no rescue."""
    base = None if profile.base is None else rescue_way(profile.base)
    if base is None and (profile.base is not None or profile.rescue is None):
        return None
    return replace(
        profile,
        written=_written(profile),
        velocity=None,
        deny=tuple(rule for rule in profile.deny if profile.oracles is None or not reads_chain(rule)),
        tiers=() if profile.rescue is None else (rescue_tier(profile.rescue),),
        intents=None,
        rescue=None,
        base=base,
    )


def reads_chain(rule: Deny) -> bool:
    """Return True if a deny rule has a condition on the chain. With oracles, it then does not apply to a rescue."""
    return any(CONDITIONS[clause.key].source == CHAIN for clause in (*rule.clauses, *rule.unless))


def rescue_tier(rule: RescueRule) -> Tier:
    """Express the policy's emergency sweep rule as an ordinary tier, so that the normal judge can apply it."""
    return Tier("rescue", (Clause("pays_only", rule.to, rule.line),), (), rule.then, rule.line)


def _written(profile: Profile) -> dict[str, Written[int | None]]:
    """Return the settings used to judge an emergency sweep. Its own maximum fee replaces everything under `limits`."""
    kept = {key: value for key, value in profile.written.items() if not key.startswith(_LIMITS)}
    none: dict[str, Written[int | None]] = {
        setting.key: Written(None) for setting in SETTINGS if setting.key.startswith(_LIMITS)
    }
    rule = profile.rescue
    return kept | none | ({} if rule is None else {FEE_MAX.key: Written(rule.fee_sats, rule.line)})
