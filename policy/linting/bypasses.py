"""Finds tiers with a condition on the chain that take spends away from stricter tiers below them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from policy.comparing.demands import NO_YES, at_least_the_action, at_least_the_signers
from policy.comparing.implying import Held, ground_of, refutes
from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS
from policy.linting.remarks import Known, Remark
from policy.linting.rules import clash, implies
from policy.linting.tiers import covers, rank
from policy.profile.actions import Action, Ask
from policy.profile.profile import Clause, Profile, Tier
from policy.profile.values import Destinations

_LARGE = "balance_share_above"
_BOUNDS = frozenset({"sent_up_to", "total_up_to", "velocity"})
_ASK, _NUMBER = "`ask`", "the number"
_MOST_NAMED = 4

_MEND = (
    "remove it, and add `unless: {balance_share_above: 10%, round_trip: false}` to the milder tiers "
    "(docs/guides/write-a-policy.md); or repeat those demands in it"
)


def bypasses(profile: Profile, _known: Known) -> Iterator[Remark]:
    """Warn of each tier with a condition on the chain that demands less than a later tier for the same spends.

    A tier that the chain only narrows is meant to be milder. It draws a warning only if it has no bound on the
    amount and lifts more than the owner's approval.
    """
    for number, tier in enumerate(profile.tiers):
        yield from _skipped(profile, number)
        if rank(tier) == 3 or not any(map(_reads_chain, (*tier.clauses, *tier.unless))):
            continue
        is_for_risky = any(clause.key == _LARGE for clause in tier.clauses) or any(
            _reads_chain(clause) and clause.key != _LARGE for clause in tier.unless
        )
        if not is_for_risky and any(clause.key in _BOUNDS for clause in (*tier.clauses, *tier.limits)):
            continue
        if lost := list(_bypassed(profile, number, is_for_risky=is_for_risky)):
            more = f"; and {len(lost) - _MOST_NAMED} more" if len(lost) > _MOST_NAMED else ""
            yield Remark.warning(
                tier.line, f"tiers[{number}]",
                f"`{tier.name}` comes first, so its spends bypass {'; '.join(lost[:_MOST_NAMED])}{more}",
                _MEND if is_for_risky else "write `sent_up_to` under its `when`, or repeat those demands in it",
            )  # fmt: skip


def _skipped(profile: Profile, number: int) -> Iterator[Remark]:
    """Warn if a large share of the balance keeps a spend out of a tier, and a milder one then takes it."""
    tier = profile.tiers[number]
    others = tuple(clause for clause in tier.clauses if clause.key != "balance_share_up_to")
    if others == tier.clauses and not any(clause.key == _LARGE for clause in tier.unless):
        return
    large = replace(tier, clauses=others, unless=())
    later = next((later for later in profile.tiers[number + 1 :] if _takes_the_rest(later, large)), None)
    if later is not None and rank(later) < 3 and (lost := _lost(later, tier)):
        yield Remark.warning(
            tier.line, f"tiers[{number}]",
            f"spends of a larger share of the balance fall to `{later.name}`, and so bypass "
            f"{', '.join(lost)} of `{tier.name}`",
            f"remove the condition on the balance here, or repeat those demands in `{later.name}`",
        )  # fmt: skip


def _takes_the_rest(later: Tier, tier: Tier) -> bool:
    """Return True if `later` matches every payment that `tier` matches."""
    return covers(replace(later, clauses=tuple(c for c in later.clauses if not is_anyone(c))), tier)


def is_anyone(clause: Clause) -> bool:
    """Return True for `pays_only: anyone`."""
    return clause.key == "pays_only" and isinstance(clause.value, Destinations) and clause.value.anyone


def _reads_chain(clause: Clause) -> bool:
    return CONDITIONS[clause.key].source == CHAIN


def _bypassed(profile: Profile, number: int, *, is_for_risky: bool) -> Iterator[str]:
    tier, later_tiers = profile.tiers[number], profile.tiers[number + 1 :]
    for later in later_tiers:
        if _are_apart(profile, tier, later):
            continue
        lost = [word for word in _lost(tier, later) if is_for_risky or word not in {_ASK, _NUMBER}]
        if lost:
            yield f"{', '.join(lost)} of `{later.name}`"
        if _takes_the_rest(later, tier):
            return
    # A later tier for the other side of the same condition shows that this one was meant to take these spends.
    if is_for_risky and any(not any(map(_reads_chain, later.clauses)) for later in later_tiers):
        yield "the refusal of whatever matches no later tier"


def _are_apart(profile: Profile, first: Tier, later: Tier) -> bool:
    ground = ground_of(profile, frozenset())
    return any(
        clash(a, b) or clash(b, a) or refutes(Held(a, ground), Held(b, ground))
        for a in first.clauses
        for b in later.clauses
    ) or any(a.unless and implies(b.clauses, a.unless) for a, b in ((first, later), (later, first)))


def _lost(tier: Tier, later: Tier) -> list[str]:
    """Name what `later` demands and `tier` does not."""
    then = later.then
    if rank(later) == 3:
        return ["the freeze" if then.freeze else "the refusal"]
    ask = then.ask or NO_YES
    parts = {
        "`grant`": Action(grant=then.grant),
        _ASK: Action(ask=Ask(owner=ask.owner)),
        _NUMBER: Action(ask=Ask(owner=ask.match, match=ask.match)),
        "the approvers": Action(ask=replace(ask, owner=False, match=False, within_ms=None)),
        "`within`": Action(
            ask=None if ask.within_ms is None else replace(tier.then.ask or ask, within_ms=ask.within_ms)
        ),
        "`wait`": Action(wait=then.wait),
    }
    kept = {word: at_least_the_action(tier.then, part) for word, part in parts.items()}
    kept["`quorum`" if later.or_after_ms is None else "`quorum` with `or_after`"] = at_least_the_signers(
        tier, later
    )
    kept["`limits`"] = implies((*tier.clauses, *tier.limits), later.limits)
    kept["the passphrase"] = not (tier.unlocked and ask.owner and not later.unlocked)
    kept["`notify`"] = tier.notify or not later.notify
    return [word for word, is_kept in kept.items() if not is_kept]
