"""Checks that one policy demands at least as much as another before its node signs a text."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import reduce

from policy.comparing.demands import at_least_the_action, at_least_the_quorum
from policy.comparing.layers import Layers
from policy.profile.actions import Action, Ask
from policy.profile.profile import Tier
from policy.profile.proof_rule import ProofRule, ProofSource, role_delays, rule_for_proofs
from policy.profile.values import NOBODY, People
from policy.quorum import NO_DEMANDS, Conditions


def at_least_as_strict_on_proofs(new: Layers, old: Layers) -> bool:
    """Return True if a proof needs at least the same approvals and signers under `new` as under `old`."""
    new_rules, old_rules = _rules(new), _rules(old)
    mine, theirs = [rule.tier for rule in new_rules], [rule.tier for rule in old_rules]
    if _refuses(new, mine) or _refuses(old, theirs):
        return _refuses(new, mine)
    demands = (part for tier in theirs if tier.then.ask is not None for part in _parts(tier.then.ask))
    is_asked = all(any(at_least_the_action(tier.then, Action(ask=ask)) for tier in mine) for ask in demands)
    is_awaited = all(
        any(role == other and delay_ms <= longer_ms for other, longer_ms in _awaited(new_rules))
        for role, delay_ms in _awaited(old_rules)
    )
    return is_asked and is_awaited and at_least_the_quorum(_quorum(mine), _quorum(theirs))


def _rules(layers: Layers) -> list[ProofRule]:
    files = [ProofSource(layer.proofs, layer.change.people, layer.tiers, layer.rescue) for layer in layers]
    return [rule_for_proofs(files[index:]) for index in range(len(files))]


def _awaited(rules: list[ProofRule]) -> Iterator[tuple[str, float]]:
    for rule in rules:
        for tier in (rule.tier, *rule.waits):
            yield from role_delays(tier).items()


def _refuses(layers: Layers, tiers: list[Tier]) -> bool:
    return any(layer.receive_only for layer in layers) or any(tier.then.refuse for tier in tiers)


def _parts(ask: Ask) -> Iterator[Ask]:
    """Split a demand into parts that different files may make."""
    yield replace(ask, people=NOBODY, distinct=0)
    groups = [ask.people] if ask.distinct else [People((group,)) for group in ask.people.groups]
    yield from (replace(ask, owner=False, match=False, people=people) for people in groups)


def _quorum(tiers: list[Tier]) -> Conditions:
    return reduce(Conditions.with_these, (tier.quorum or NO_DEMANDS for tier in tiers))
