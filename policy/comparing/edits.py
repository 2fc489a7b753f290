"""Splits the difference between two profiles into single edits, so that each can be rated on its own."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from heapq import nsmallest

from policy.comparing.clause_words import (
    action_words,
    change_words,
    clause_words,
    proofs_words,
    quorum_words,
    rescue_words,
    value_words,
    velocity_words,
)
from policy.comparing.layers import Layer, Layers, layers_of
from policy.profile.named_wallets import wallet_of
from policy.profile.profile import Clause, Deny, Profile, Tier
from policy.profile.setting import SETTINGS
from policy.profile.values import CoinSet, Destinations, Value
from policy.profile.windows import Per, Velocity, Window
from policy.profile.wording import duration
from taproot import payee_text


@dataclass(frozen=True, slots=True)
class Edit:
    """One difference between two policies. `layers` is the old policy with only this change made, for rating it."""

    path: str
    line: int
    text: str
    layers: Layers


@dataclass(frozen=True, slots=True)
class _Pair:
    """Two versions of one policy file: the bare rules (`old`, `new`) and the full profiles (`was`, `now`)."""

    old: Layer
    new: Layer
    was: Profile
    now: Profile


Part = tuple[str, int, str, Layer]
"""An edit of one profile file (`Layer`): key path, line, description, and the file with the edit applied."""


def edits(old: Profile, new: Profile) -> Iterator[Edit]:
    """Yield every difference between two profiles, ignoring those without effect, such as the order of deny rules."""
    before, after = layers_of(old), layers_of(new)
    old_profiles, new_profiles = _chain(old), _chain(new)
    pairs = _paired(before, after)
    for old_index, new_index in pairs:
        pair = _Pair(before[old_index], after[new_index], old_profiles[old_index], new_profiles[new_index])
        where = "" if new_index == 0 else f"{pair.now.name}: "
        for path, line, text, layer in _layer_edits(pair):
            yield Edit(where + path, line, text, (*before[:old_index], layer, *before[old_index + 1 :]))
    yield from _listed(old, new, before, after)
    for old_index in sorted(set(range(len(before))) - {old_index for old_index, _ in pairs}):
        yield Edit(
            "extends",
            0,
            f"no longer judged with `{before[old_index].name}`",
            (*before[:old_index], *before[old_index + 1 :]),
        )
    for new_index in sorted(set(range(len(after))) - {new_index for _, new_index in pairs}):
        index = 0 if new_index == 0 else len(before)
        layers = (*before[:index], after[new_index], *before[index:])
        yield Edit("extends", 0, f"judged with `{after[new_index].name}` as well", layers)


def _chain(profile: Profile) -> list[Profile]:
    profiles = [profile]
    while profiles[-1].base is not None:
        profiles.append(profiles[-1].base)
    return profiles


def _paired(old: Layers, new: Layers) -> list[tuple[int, int]]:
    """Match the files of two policies (profile and parents) by name, or else by order. Return index pairs."""
    names = {layer.name: index for index, layer in enumerate(new)}
    pairs = [(index, names[layer.name]) for index, layer in enumerate(old) if layer.name in names]
    left = (index for index in range(len(old)) if index not in {at for at, _ in pairs})
    free = (index for index in range(len(new)) if index not in {to for _, to in pairs})
    return sorted([*pairs, *zip(left, free, strict=False)])


def _listed(old: Profile, new: Profile, before: Layers, after: Layers) -> Iterator[Edit]:
    """Report added or removed payees as one change. It matters even for unused lists, as `listed_for` reads
    them all.
    """
    if old.listed_scripts == new.listed_scripts:
        return
    listed = after[0].ground.listed
    layers = tuple(replace(layer, ground=replace(layer.ground, listed=listed)) for layer in before)
    more, fewer = listed - old.listed_scripts, old.listed_scripts - listed
    text = _more_fewer(len(more), len(fewer), "destination")
    if old.missing_payees or new.missing_payees:
        text = _MISSING_PAYEES
    elif old.payee_files or new.payee_files:  # payees in files do not appear in the profile's text
        text += "".join(
            f"; {word}: {_some(scripts, new)}"
            for word, scripts in (("new", more), ("gone", fewer))
            if scripts
        )
    yield Edit("lists", 0, f"the lists hold {text}", layers)


_MISSING_PAYEES = "different payees, in a file that is not available"
_FEW = 5


def _some(scripts: frozenset[bytes], profile: Profile) -> str:
    """Format the first few of `scripts` as addresses."""
    few = nsmallest(_FEW, scripts)
    names = [str(wallet_of(script) or payee_text(script, profile.network) or script.hex()) for script in few]
    return ", ".join([*names, *(["..."] if len(scripts) > _FEW else [])])


def _more_fewer(more: int, fewer: int, what: str) -> str:
    parts = [
        f"{count} {word} {what}{'' if count == 1 else 's'}"
        for count, word in ((more, "more"), (fewer, "fewer"))
        if count
    ]
    return " and ".join(parts)


# One layer.


def _layer_edits(pair: _Pair) -> Iterator[Part]:
    yield from _plain(pair)
    yield from _settings(pair)
    yield from _channels(pair)
    yield from _proofs(pair)
    yield from _velocity(pair)
    yield from _deny(pair)
    yield from _tiers(pair)


def _plain(pair: _Pair) -> Iterator[Part]:
    """Yield the changes to a profile's simple top-level keys, such as `name`, `network` and `zone`."""
    old, new, was, now = pair.old, pair.new, pair.was, pair.now
    if old.name != new.name:
        yield "name", 0, f"`name`: {old.name} -> {new.name}", replace(old, name=new.name)
    if old.network is not new.network:
        text = f"`network`: {old.network.value} -> {new.network.value}"
        yield "network", now.network_line, text, replace(old, network=new.network)
    if old.ground.zone != new.ground.zone:
        text = f"`zone`: {old.ground.zone or 'none'} -> {new.ground.zone or 'none'}"
        yield "zone", 0, text, replace(old, ground=replace(old.ground, zone=new.ground.zone))
    if old.ground.evil != new.ground.evil:
        text = f"`evil_nodes`: {_evil(was)} -> {_evil(now)}"
        yield "evil_nodes", 0, text, replace(old, ground=replace(old.ground, evil=new.ground.evil))
    if old.receive_only is not new.receive_only:
        text = "`receive_only`: now nothing may be spent" if new.receive_only else "`receive_only` is gone"
        line = now.receive_only.line
        yield "receive_only", line, text, replace(old, receive_only=new.receive_only)
    if old.leaves != new.leaves:
        text = f"`leaves`: {_leaves(old.leaves)} -> {_leaves(new.leaves)}"
        yield "leaves", now.leaves.line, text, replace(old, leaves=new.leaves)
    if old.frozen != new.frozen:
        text = f"`coins.frozen`: {_differing(old.frozen, new.frozen)}"
        yield "coins.frozen", 0, text, replace(old, frozen=new.frozen)
    if old.intents != new.intents:
        texts = [
            "none needed" if rule is None else f"from {', '.join(sorted(rule.devices)) or 'any device'}"
            for rule in (old.intents, new.intents)
        ]
        line = 0 if now.intents is None else now.intents.line
        yield "intents", line, f"`intents`: {' -> '.join(texts)}", replace(old, intents=new.intents)
    if old.freeze_ms != new.freeze_ms:
        text = f"`freeze.by_others_up_to`: {_length(old.freeze_ms)} -> {_length(new.freeze_ms)}"
        yield "freeze", now.freeze_ms.line, text, replace(old, freeze_ms=new.freeze_ms)
    if old.drills != new.drills:
        text = f"`drills`: {_drills(old.drills)} -> {_drills(new.drills)}"
        yield "drills", now.drills.line, text, replace(old, drills=new.drills)
    if old.rescue != new.rescue:
        line = 0 if now.rescue is None else now.rescue.line
        text = f"`rescue`: {rescue_words(old.rescue)} -> {rescue_words(new.rescue)}"
        yield "rescue", line, text, replace(old, rescue=new.rescue)
    if old.change != new.change:
        text = f"`change`: {change_words(old.change)} -> {change_words(new.change)}"
        yield "change", now.change.line, text, replace(old, change=new.change)
    if old.oracles != new.oracles and (was.chain or now.chain):
        from policy.comparing.oracle_words import (
            oracle_change,  # imported late: most profiles name no oracles
        )

        text = f"`chain`: {oracle_change(was.oracles, now.oracles)}"
        yield "chain", 0 if now.chain is None else now.chain.line, text, replace(old, oracles=new.oracles)


def _length(length_ms: int | None) -> str:
    return "inherited" if length_ms is None else duration(length_ms)


def _drills(number: int | None) -> str:
    return "inherited" if number is None else f"{number} a day"


def _leaves(leaves: frozenset[str] | None) -> str:
    return "inherited" if leaves is None else ", ".join(sorted(leaves)) or "none"


def _evil(profile: Profile) -> str:
    return "default" if profile.evil_nodes is None else str(profile.evil_nodes)


def _settings(pair: _Pair) -> Iterator[Part]:
    for index, setting in enumerate(SETTINGS):
        was, now = pair.old.settings[index], pair.new.settings[index]
        if was != now:
            values = (*pair.old.settings[:index], now, *pair.old.settings[index + 1 :])
            text = f"`{setting.key}`: {setting.show(was)} -> {setting.show(now)}"
            yield setting.key, pair.now.line(setting), text, replace(pair.old, settings=values)
    if pair.old.swaps != (swaps := pair.new.swaps):
        text = f"`limits.swaps`: {pair.old.swaps or 'not written'} -> {swaps or 'not written'}"
        layer = replace(pair.old, swaps=swaps, refuses_swaps=pair.new.refuses_swaps)
        yield "limits.swaps", 0 if swaps is None else swaps.line, text, layer


def _channels(pair: _Pair) -> Iterator[Part]:
    if pair.old.channels != (rule := pair.new.channels):
        from policy.comparing.channels import channel_change  # imported late: most profiles allow no channels

        text = f"`channels`: {channel_change(pair.old.channels, rule)}"
        yield "channels", 0 if rule is None else rule.line, text, replace(pair.old, channels=rule)


def _proofs(pair: _Pair) -> Iterator[Part]:
    if pair.old.proofs != (ask := pair.new.proofs):
        text = f"`proofs`: {proofs_words(pair.old.proofs)} -> {proofs_words(ask)}"
        yield "proofs", pair.now.proofs.line, text, replace(pair.old, proofs=ask)


def _velocity(pair: _Pair) -> Iterator[Part]:
    def key(rule: Velocity) -> tuple[Window, Per | None]:
        return rule.window, rule.per

    old, new = pair.old.velocity, pair.new.velocity
    removed = [rule for rule in old if rule not in new]
    added = [rule for rule in new if rule not in old]
    for rule in removed:
        rest = tuple(each for each in old if each != rule)
        replacement = next((each for each in added if key(each) == key(rule)), None)
        if replacement is None:
            yield (
                "limits.velocity",
                0,
                f"window {velocity_words(rule)}: removed",
                replace(pair.old, velocity=rest),
            )
        else:
            added.remove(replacement)
            text = f"window {velocity_words(rule)} -> {velocity_words(replacement)}"
            yield "limits.velocity", replacement.line, text, replace(pair.old, velocity=(*rest, replacement))
    for rule in added:
        text = f"window {velocity_words(rule)}: added"
        yield "limits.velocity", rule.line, text, replace(pair.old, velocity=(*old, rule))


# Rules.


def _deny(pair: _Pair) -> Iterator[Part]:
    old = {rule.name: rule for rule in pair.old.deny}
    new = {rule.name: rule for rule in pair.new.deny}
    written = {rule.name: rule for rule in pair.now.deny}
    for name, rule in old.items():
        rest = tuple(each for each in pair.old.deny if each.name != name)
        if name not in new:
            yield f"deny.{name}", 0, f"deny `{name}`: removed", replace(pair.old, deny=rest)
            continue
        for path, line, text, changed in _deny_edits(rule, new[name], written[name], pair):
            layer = replace(pair.old, deny=(*rest, changed))
            yield f"deny.{name}.{path}", line, f"deny `{name}`: {text}", layer
    for name, rule in new.items():
        if name not in old:
            text = f"deny `{name}`: added, {clause_words(rule.clauses, pair.now.zone)}"
            layer = replace(pair.old, deny=(*pair.old.deny, rule))
            yield f"deny.{name}", written[name].line, text, layer


def _deny_edits(old: Deny, new: Deny, written: Deny, pair: _Pair) -> Iterator[tuple[str, int, str, Deny]]:
    for path, line, text, clauses in _clause_edits("when", old.clauses, new.clauses, written.clauses, pair):
        yield path, line, text, replace(old, clauses=clauses)
    for path, line, text, clauses in _clause_edits("unless", old.unless, new.unless, written.unless, pair):
        yield path, line, text, replace(old, unless=clauses)
    if old.freeze is not new.freeze:
        text = "freezes the wallet" if new.freeze else "no longer freezes the wallet"
        yield "then", written.line, text, replace(old, freeze=new.freeze)
    if old.notify is not new.notify:
        yield "notify", written.line, _notify(new.notify), replace(old, notify=new.notify)


def _notify(now: bool) -> str:
    return "notifies the owner" if now else "no longer notifies the owner"


def _tiers(pair: _Pair) -> Iterator[Part]:
    old, new, written = pair.old.tiers, pair.new.tiers, {tier.name: tier for tier in pair.now.tiers}
    if old is None or new is None:
        if old != new:
            text = "now has its own tiers" if old is None else "now uses only the tiers of its base"
            yield "tiers", pair.now.tiers_line, text, replace(pair.old, tiers=new)
        return

    def with_tiers(tiers: tuple[Tier, ...]) -> Layer:
        return replace(pair.old, tiers=tiers)

    after = {tier.name: tier for tier in new}
    for index, tier in enumerate(old):
        name = tier.name
        if name not in after:
            yield f"tiers.{name}", 0, f"tier `{name}`: removed", with_tiers((*old[:index], *old[index + 1 :]))
            continue
        for path, line, text, changed in _tier_edits(tier, after[name], written[name], pair):
            tiers = (*old[:index], changed, *old[index + 1 :])
            yield f"tiers.{name}.{path}", line, f"tier `{name}`: {text}", with_tiers(tiers)
    before = {tier.name: tier for tier in old}
    for index, tier in enumerate(new):
        if tier.name not in before:
            at = _insertion_index(new[:index], old)
            words = f"{clause_words(tier.clauses, pair.now.zone)}, then {action_words(tier.then)}"
            words += f", {_unlocked(True)}" if tier.unlocked else ""
            text = f"tier `{tier.name}`: added, {words}"
            tiers = (*old[:at], tier, *old[at:])
            yield f"tiers.{tier.name}", written[tier.name].line, text, with_tiers(tiers)
    yield from _order(old, new, pair)


def _insertion_index(earlier: tuple[Tier, ...], old: tuple[Tier, ...]) -> int:
    """Return where to insert an added tier into `old`, so that it follows the tiers that precede it (`earlier`)."""
    names = {tier.name for tier in earlier}
    return max((index + 1 for index, tier in enumerate(old) if tier.name in names), default=0)


def _order(old: tuple[Tier, ...], new: tuple[Tier, ...], pair: _Pair) -> Iterator[Part]:
    tiers = {tier.name: tier for tier in old}
    names = {tier.name for tier in new}
    was = [tier.name for tier in old if tier.name in names]
    now = [tier.name for tier in new if tier.name in tiers]
    if was != now and len(tiers) == len(old):
        order = iter(now)
        moved = tuple(tiers[next(order)] if tier.name in names else tier for tier in old)
        text = f"order of the tiers: {', '.join(was)} -> {', '.join(now)}"
        yield "tiers", pair.now.tiers_line, text, replace(pair.old, tiers=moved)


def _tier_edits(old: Tier, new: Tier, written: Tier, pair: _Pair) -> Iterator[tuple[str, int, str, Tier]]:
    for path, line, text, clauses in _clause_edits("when", old.clauses, new.clauses, written.clauses, pair):
        yield path, line, text, replace(old, clauses=clauses)
    for path, line, text, clauses in _clause_edits("unless", old.unless, new.unless, written.unless, pair):
        yield path, line, text, replace(old, unless=clauses)
    for path, line, text, clauses in _clause_edits("limits", old.limits, new.limits, written.limits, pair):
        yield path, line, text, replace(old, limits=clauses)
    if old.then != new.then:
        text = f"then {action_words(old.then)} -> {action_words(new.then)}"
        yield "then", written.line, text, replace(old, then=new.then)
    if (old.quorum, old.or_after_ms) != (new.quorum, new.or_after_ms):
        text = f"quorum {quorum_words(old)} -> {quorum_words(new)}"
        yield "quorum", written.line, text, replace(old, quorum=new.quorum, or_after_ms=new.or_after_ms)
    if old.unlocked is not new.unlocked:
        yield "unlocked", written.line, _unlocked(new.unlocked), replace(old, unlocked=new.unlocked)
    if old.notify is not new.notify:
        yield "notify", written.line, _notify(new.notify), replace(old, notify=new.notify)


def _unlocked(now: bool) -> str:
    return f"{'accepts' if now else 'no longer accepts'} the owner's approval from an unlocked terminal"


def _clause_edits(
    group: str, old: tuple[Clause, ...], new: tuple[Clause, ...], written: tuple[Clause, ...], pair: _Pair
) -> Iterator[tuple[str, int, str, tuple[Clause, ...]]]:
    """Yield the edits to a rule's `when`, `unless` or `limits` conditions; `group` names which of the three."""
    prefix = "" if group == "when" else f"{group} "
    lines = {clause.key: clause.line for clause in written}
    before, after = {clause.key: clause for clause in old}, {clause.key: clause for clause in new}
    for key in dict.fromkeys((*before, *after)):
        was, now = before.get(key), after.get(key)
        rest = tuple(clause for clause in old if clause.key != key)
        path, line = f"{group}.{key}", lines.get(key, 0)
        if was is not None and now is None:
            yield path, 0, f"{prefix}{key} {value_words(key, was.value, pair.was.zone)} removed", rest
        elif was is None and now is not None:
            text = f"{prefix}{key} {value_words(key, now.value, pair.now.zone)} added"
            yield path, line, text, (*rest, now)
        elif was is not None and now is not None and was != now:
            text = (
                _counting(was.value, now.value)
                or (key == "pays_only" and _growing(was.value, now.value))
                or f"{prefix}{key} {_from_to(key, was.value, now.value, pair)}"
            )
            yield path, line, text, (*rest, now)


def _counting(was: Value, now: Value) -> str:
    """Describe a window of which only `counts` has changed, or return ""."""
    if (
        isinstance(was, Velocity)
        and isinstance(now, Velocity)
        and replace(was, only_unasked=now.only_unasked) == now
    ):
        return f"approved spends {'no longer' if now.only_unasked else 'now also'} count against its budget"
    return ""


def _growing(was: Value, now: Value) -> str:
    """Describe payees that differ only in whether proposals add to them, or return ""."""
    if (
        isinstance(was, Destinations)
        and isinstance(now, Destinations)
        and replace(was, grows=now.grows) == now
    ):
        return f"{'now also' if now.grows else 'no longer'} covers the payees that later proposals add"
    return ""


def _from_to(key: str, was: Value, now: Value, pair: _Pair) -> str:
    before, after = value_words(key, was, pair.was.zone), value_words(key, now, pair.now.zone)
    if before != after:
        return f"{before} -> {after}"
    # The spelling is unchanged, so the content of a named list has changed.
    return (
        f"{after}, which now holds {_differing(was, now)}"
        if isinstance(was, Destinations | CoinSet)
        else after
    )


def _differing(was: Value, now: Value) -> str:
    match was, now:
        case Destinations(), Destinations() if was.missing or now.missing:
            return _MISSING_PAYEES
        case Destinations(), Destinations():
            more, fewer = len(now.scripts - was.scripts), len(was.scripts - now.scripts)
            proposed = f"{'also' if now.grows else 'no longer'} the payees that later proposals add"
            parts = (_more_fewer(more, fewer, "destination"), proposed if was.grows != now.grows else "")
            return " and ".join(filter(None, parts)) or "different destinations"
        case CoinSet(), CoinSet():
            have, had = (
                {*now.outpoints, *now.paths},
                {*was.outpoints, *was.paths},
            )
            return _more_fewer(len(have - had), len(had - have), "entry").replace("entrys", "entries")
        case _:
            return "something else"
