"""Proves that one profile is at least as strict as another, for all possible facts.

"At least as strict" means no more permissive outcome, no weaker quorum requirement, no lost freeze or
notification, and no easier way to change the profile. The proof is conservative: it may fail for a stricter
profile, but must never succeed for a looser one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from policy.comparing.demands import at_least_the_action, at_least_the_signers
from policy.comparing.implying import (
    Effort,
    Fit,
    Ground,
    Held,
    Known,
    clash,
    covers,
    denied,
    fits,
    implies,
    may_fit,
)
from policy.comparing.layers import Layer, Layers, rescue_ways
from policy.comparing.proofs import at_least_as_strict_on_proofs
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import Deny, IntentRule
from policy.profile.setting import SETTINGS, Stricter
from policy.profile.values import CoinSet, Plain
from policy.profile.windows import Velocity
from policy.quorum import MAX_TOLD_SETS


def at_least_as_strict(new: Layers, old: Layers, effort: Effort) -> bool:
    """Return True if `new` is provably at least as strict as `old`. Raise TooHard if the proof exceeds `effort`."""
    return at_least_as_strict_on_proofs(new, old) and at_least_as_strict_but_for_proofs(new, old, effort)


def at_least_as_strict_but_for_proofs(new: Layers, old: Layers, effort: Effort) -> bool:
    """Like `at_least_as_strict`, but ignore what is demanded before a text is signed."""
    return all(part(new, old) for part in PARTS) and all(part(new, old, effort) for part in COSTLY)


# Rules that apply to every spend.


def _network(new: Layers, old: Layers) -> bool:
    return {layer.network for layer in new} == {layer.network for layer in old}


def _oracles(new: Layers, old: Layers, effort: Effort) -> bool:
    """Return True if the oracles are the same, and no rule has moved between files that do and do not use them.

    Even removing oracles can loosen: a swap's height is then estimated, an air-gapped signer counts blocks by
    locktime, and a stale chain backend is believed.
    """
    sources = {layer.oracles for layer in old}
    if sources != {layer.oracles for layer in new}:
        return False

    def using(source: Plain, layers: Layers) -> Layers:
        return tuple(layer for layer in layers if layer.oracles == source)

    return len(sources) == 1 or all(
        at_least_as_strict(using(source, new), using(source, old), effort) for source in sources
    )


def _evil(new: Layers, old: Layers) -> bool:
    return max(layer.ground.evil for layer in new) >= max(layer.ground.evil for layer in old)


def _settings(new: Layers, old: Layers) -> bool:
    """Return True if the new policy relaxes no numeric setting, such as the maximum fee."""
    for index, setting in enumerate(SETTINGS):
        lower = setting.stricter is Stricter.LOWER
        old_values = [value for layer in old if (value := layer.settings[index]) is not None]
        new_values = [value for layer in new if (value := layer.settings[index]) is not None]
        if old_values and not new_values:
            return False
        if old_values and not (
            min(new_values) <= min(old_values) if lower else max(new_values) >= max(old_values)
        ):
            return False
    return True


def _velocity(new: Layers, old: Layers, effort: Effort) -> bool:
    """Return True if the new policy keeps or tightens every spending limit and the malicious node count behind it."""
    windows = [sum(len(layer.velocity) for layer in layers) for layers in (new, old)]
    effort.spend(4 * windows[0] * windows[1])
    return all(
        any(
            mine.implies(theirs) and layer.ground.evil >= other.ground.evil
            for layer in new
            for mine in layer.velocity
        )
        for other in old
        for rule in other.velocity
        for theirs in _single(rule)
    )


def _single(rule: Velocity) -> Iterator[Velocity]:
    bare = replace(rule, sum_sats=None, count=None, fees_sats=None, recipients=None)
    if rule.sum_sats is not None:
        yield replace(bare, sum_sats=rule.sum_sats)
    if rule.count is not None:
        yield replace(bare, count=rule.count)
    if rule.fees_sats is not None:
        yield replace(bare, fees_sats=rule.fees_sats)
    if rule.recipients is not None:
        yield replace(bare, recipients=rule.recipients)


def _leaves(new: Layers, old: Layers) -> bool:
    """Return True if the new policy lets this node sign for no additional Taproot recovery script (leaf)."""
    mine, theirs = _allowed(new), _allowed(old)
    return theirs is None or (mine is not None and mine <= theirs)


def _allowed(layers: Layers) -> frozenset[str] | None:
    """Return the Taproot recovery scripts that a profile and its parents all allow, or None if unrestricted."""
    named = [layer.leaves for layer in layers if layer.leaves is not None]
    return frozenset.intersection(*named) if named else None


def _swaps(new: Layers, old: Layers) -> bool:
    """Return True if the new policy neither enables Lightning swaps nor raises any effective limit on them."""
    if any(layer.refuses_swaps for layer in new):
        return True
    mine = [layer.swaps.bounds for layer in new if layer.swaps is not None]
    return not any(layer.refuses_swaps for layer in old) and all(
        any(bounds[at] <= most for bounds in mine)
        for layer in old
        if layer.swaps is not None
        for at, most in enumerate(layer.swaps.bounds)
    )


def _channels(new: Layers, old: Layers) -> bool:
    """Return True if the new policy neither enables Lightning channels nor relaxes any limit on them."""
    if not any(layer.channels for layer in (*new, *old)):
        return True
    from policy.comparing.channels import (
        at_least_as_strict_on_channels,
    )  # imported late: few profiles get here

    return at_least_as_strict_on_channels(new, old)


def _receive_only(new: Layers, old: Layers) -> bool:
    return any(layer.receive_only for layer in new) or not any(layer.receive_only for layer in old)


def _frozen(new: Layers, old: Layers) -> bool:
    held = CoinSet(
        frozenset().union(*(layer.frozen.outpoints for layer in new)),
        frozenset().union(*(layer.frozen.paths for layer in new)),
    )
    return all(layer.frozen.within(held) for layer in old)


def _intents(new: Layers, old: Layers) -> bool:
    return all(
        any(_intent(layer.intents, other.intents) for layer in new)
        for other in old
        if other.intents is not None
    )


def _intent(new: IntentRule | None, old: IntentRule) -> bool:
    """Return True if the new rule lets no additional device sign payment intents (advance payment orders)."""
    return new is not None and (not old.devices or (bool(new.devices) and new.devices <= old.devices))


# Emergencies.


def _alarms(new: Layers, old: Layers) -> bool:
    """Return True if the new policy neither shortens emergency freezes nor allows more test signatures per day."""
    longest = [max((layer.freeze_ms or 0 for layer in layers), default=0) for layers in (new, old)]
    fewest = [
        min((layer.drills for layer in layers if layer.drills is not None), default=0)
        for layers in (new, old)
    ]
    return longest[0] >= longest[1] and fewest[0] <= fewest[1]


def _rescue(new: Layers, old: Layers, effort: Effort) -> bool:
    """Return True if `new` allows no rescue (emergency sweep), or allows one under rules no looser than `old`."""
    mine, theirs = rescue_ways(new), rescue_ways(old)
    return mine is None or (theirs is not None and at_least_as_strict(mine, theirs, effort))


# Policy changes.


def _change(new: Layers, old: Layers) -> bool:
    """Return True if loosening the policy needs at least the same approvals and delay under `new` as under `old`."""
    mine, theirs = _together(new), _together(old)
    return (
        set(mine.nodes) >= set(theirs.nodes)
        and mine.people.within(theirs.people)
        and mine.cooldown_ms >= theirs.cooldown_ms
        and mine.contested_delay_ms >= theirs.contested_delay_ms
        and set(mine.cancel) >= set(theirs.cancel)
        and (bool(theirs.payees) or not mine.payees)
        and (theirs.amounts or not mine.amounts)
    )


def _together(layers: Layers) -> ChangeRule:
    rule = layers[0].change
    return rule.over(_together(layers[1:])) if len(layers) > 1 else rule


# Deny rules.


def _denies(layers: Layers) -> list[tuple[Deny, Ground]]:
    return [(rule, layer.ground) for layer in layers for rule in layer.deny]


def _deny(new: Layers, old: Layers, effort: Effort) -> bool:
    """Return True if the new policy still refuses, freezes and notifies wherever an old deny rule did."""
    mine = _denies(new)
    for rule, ground in _denies(old):
        effort.spend(1 + len(mine))
        if (rule, ground) in mine:
            continue
        covering = [each for each, other in mine if covers(each, other, rule, ground, effort)]
        if not (
            covering
            and (not rule.freeze or any(each.freeze for each in covering))
            and (not rule.notify or any(each.notify for each in covering))
        ):
            return False
    return True


# The tiers.


def _at_least(new: Fit, old: Fit, holding: list[Held]) -> bool:
    """Return True if tier `new` is provably as strict as `old` for spends that meet the conditions in `holding`."""
    action, other = new.tier.then, old.tier.then
    # A node's share of a grant depends on the number of nodes assumed malicious.
    grants = other.grant or other.ask is not None
    if (action.grant or action.ask is not None) and grants and new.ground.evil < old.ground.evil:
        return False
    kept = [*holding, *(Held(clause, new.ground) for clause in new.tier.limits)]
    return (
        at_least_the_action(action, other)
        and (old.tier.unlocked or not new.tier.unlocked or other.ask is None or not other.ask.owner)
        and at_least_the_signers(new.tier, old.tier)
        and all(any(implies(held, Held(limit, old.ground)) for held in kept) for limit in old.tier.limits)
    )


def _tiers(new: Layers, old: Layers, effort: Effort) -> bool:
    """Return True if the new policy's tiers are at least as strict as the tiers in every file of the old
    policy.

    Old files that differ in `evil_nodes` (nodes assumed malicious) can refuse a spend by needing two
    pre-approvals at once. To preserve that refusal, each is then compared only with new files that have its
    `evil_nodes`.
    """
    denies, two = _denies(new), len({layer.ground.evil for layer in old}) > 1
    return all(
        any(
            _Pair.of(layer, other, denies, effort).holds()
            for layer in new
            if layer.tiers is not None and not (two and layer.ground.evil != other.ground.evil)
        )
        for other in old
        if other.tiers is not None
    )


def _verdict_overflow(new: Layers, old: Layers) -> bool:
    """Return True if the new policy keeps refusing spends whose signer requirements are too large for a
    verdict.

    This holds if the old policy could never exceed that size, or if the tiers are unchanged.
    """
    quorums = [tier.quorum for layer in old for tier in layer.tiers or () if tier.quorum is not None]
    never = {roles for conditions in quorums for roles in conditions.never_only}
    policies = {named for conditions in quorums for named in conditions.policies}
    return max(len(never), len(policies)) <= MAX_TOLD_SETS or [
        (layer.ground, layer.tiers) for layer in new
    ] == [(layer.ground, layer.tiers) for layer in old]


def _refuses(fit: Fit) -> bool:
    return fit.tier.then.refuse or fit.tier.then.freeze


@dataclass(frozen=True, slots=True)
class _Pair:
    """Compares the tier lists of a new and an old profile file. In each list, the first matching tier decides.

    Two fields only save work: `alike` is the length of the lists' common prefix, and `places` maps a new tier's
    name to its index.
    """

    new: tuple[Fit, ...]
    old: tuple[Fit, ...]
    denies: list[tuple[Deny, Ground]]
    alike: int
    places: dict[str, int]
    effort: Effort

    @classmethod
    def of(cls, new: Layer, old: Layer, denies: list[tuple[Deny, Ground]], effort: Effort) -> _Pair:
        """Build the comparison of the tiers in `new` and `old`. `denies` are the new profile's deny rules."""
        mine = tuple(Fit(tier, new.ground) for tier in new.tiers or ())
        theirs = tuple(Fit(tier, old.ground) for tier in old.tiers or ())
        alike = next(
            (index for index, (a, b) in enumerate(zip(mine, theirs, strict=False)) if a != b),
            min(len(mine), len(theirs)),
        )
        places = {fit.tier.name: at for at, fit in enumerate(mine)}
        return cls(mine, theirs, denies, alike, places, effort)

    def holds(self) -> bool:
        """Return True if the new tiers are provably at least as strict, including their notifications and freezes."""
        return all(self._kept(index) for index in range(self.alike, len(self.new))) and all(
            self._noticed(index) for index in range(self.alike, len(self.old))
        )

    def _kept(self, index: int) -> bool:
        """Return True if the new tier at `index` treats no spend more leniently than the old policy did.

        The tier is compared with each old tier in order, stopping at the first that certainly matches its
        spends.
        """
        mine = self.new[index]
        if _refuses(mine):
            return True
        known = Known(self.effort, (mine,))
        for other, theirs in enumerate(self.old):
            self.effort.spend(1 + len(mine.tier.clauses) * len(theirs.tier.limits))
            if mine == theirs:
                return True
            if self._shadowed_by(index, theirs):
                continue
            if not self._answered(index, other):
                return False
            if fits(theirs, known):
                return True
        # Possibly no old tier matches, in which case the old policy refused the spend.
        return self._never_first(self.new, index, known) or denied(self.denies, known)

    def _answered(self, new: int, old: int) -> bool:
        """Return True if no spend escapes the requirements of old tier number `old` by matching new tier number
        `new`.
        """
        mine, theirs = self.new[new], self.old[old]
        if _at_least(mine, theirs, mine.clauses):
            return True
        both = Known(self.effort, (mine, theirs))
        sure = (
            _at_least(mine, theirs, both.holding)
            or self._never_first_both(new, old)
            or denied(self.denies, both)
        )
        if not sure:
            return False
        # If the old tier is undecidable, an earlier new tier that may also match must require as much.
        known = Known(self.effort, (mine,), (theirs,))
        return (
            clash(known)
            or denied(self.denies, known)
            or any(_at_least(fit, theirs, mine.clauses) and may_fit(fit, known) for fit in self.new[:new])
        )

    def _shadowed_by(self, index: int, theirs: Fit) -> bool:
        """Return True if the new policy has an exact copy of the old tier `theirs` ahead of its tier number `index`."""
        at = self.places.get(theirs.tier.name, index)
        return at < index and self.new[at] == theirs

    def _noticed(self, index: int) -> bool:
        """Return True if the new policy keeps the owner notification and wallet freeze of the old tier at
        `index`.

        A notification about an approved spend may be dropped if the new policy refuses that spend.
        """
        theirs = self.old[index]
        notify, freeze = theirs.tier.notify, theirs.tier.then.freeze
        known = Known(self.effort, (theirs,))
        if not (notify or freeze) or denied(self._alarming_denies(notify, freeze), known):
            return True
        passes = not _refuses(theirs)
        for other, mine in enumerate(self.new):
            loud = (mine.tier.notify or not notify) and (mine.tier.then.freeze or not freeze)
            enough = loud or (passes and _refuses(mine))
            if not enough and not self._never_first_both(other, index):
                return False
            if fits(mine, known):
                return True
        return passes

    def _alarming_denies(self, notify: bool, freeze: bool) -> list[tuple[Deny, Ground]]:
        return [
            (rule, ground)
            for rule, ground in self.denies
            if (rule.notify or not notify) and (rule.freeze or not freeze)
        ]

    def _never_first_both(self, new: int, old: int) -> bool:
        """Return True if no spend can have both tier `new` of the new policy and tier `old` of the old as first
        match.
        """
        both = Known(self.effort, (self.new[new], self.old[old]))
        return clash(both) or self._never_first(self.new, new, both) or self._never_first(self.old, old, both)

    @staticmethod
    def _never_first(tiers: tuple[Fit, ...], index: int, known: Known) -> bool:
        """Return True if the hypothetical spend `known` never reaches tier `index`, because an earlier tier matches."""
        return any(fits(tier, known) for tier in tiers[:index])


PARTS: tuple[Callable[[Layers, Layers], bool], ...] = (
    _network, _evil, _settings, _receive_only, _leaves, _frozen, _intents, _change, _verdict_overflow, _alarms, _swaps,
    _channels,
)  # fmt: skip
"""The cheap comparisons, which run first. Each returns True if the new layers are at least as strict."""

COSTLY: tuple[Callable[[Layers, Layers, Effort], bool], ...] = (_oracles, _velocity, _deny, _tiers, _rescue)
"""The comparisons whose cost is quadratic or worse in a profile's size, and which are charged to an `Effort`."""
