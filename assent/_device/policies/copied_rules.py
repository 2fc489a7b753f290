"""Copies rules of a node's own policy into a channel wallet's policy again, and keeps the rest of that policy."""

from __future__ import annotations

from collections.abc import Collection
from enum import StrEnum
from itertools import zip_longest

from assent._device.policies.profile_files import profile_of
from cluster.features.channels.signer.setup.carried_rules import (
    BASE_NAME,
    approvers_of,
    needed_lists,
    pays_anyone,
    words_in,
)
from cluster.io.settings.policy_merge import section_at, tiers_of
from cluster.io.settings.policy_text import Section, read_values, write_values
from cluster.signer.judge.profiles import Texts
from policy.profile.profile import Profile
from policy.profile.values import Plain
from taproot.scripts import script_to_address

__all__ = ["Copied", "differs", "rescue_addresses", "rescue_rules", "with_copies", "with_rescue_to"]

_RESCUE_FEE = "5_000_000sat"
_LIST_KEYS = ("lists", "coins")


class Copied(StrEnum):
    """What can be copied. Removals of deny rules stand apart, so that a new rule never waits for their cooldown."""

    RESCUE = "rescue"
    DENY = "deny"
    DENY_REMOVALS = "deny-removals"
    APPROVERS = "approvers"


def differs(wallet: Texts, own: Texts, part: Copied) -> bool:
    """Return True if copying `part` would change the wallet's rules. Raise SettingsError if it does not fit them."""
    before, after = (profile_of(_copy(wallet, own, parts)) for parts in ((), (part,)))
    return before.digest != after.digest


def with_copies(wallet: Texts, own: Texts, parts: Collection[Copied]) -> Texts:
    """Return the wallet's policy with these parts of the node's `own`. Raise SettingsError if they do not fit it."""
    differing = [part for part in parts if differs(wallet, own, part)]
    return _copy(wallet, own, differing) if differing else wallet


def rescue_rules(profile: Profile) -> set[Plain]:
    """Return the rescue rules of a policy and its base, in a form that can be compared."""
    return {layer.rescue.plain() for layer in _layers(profile) if layer.rescue}


def rescue_addresses(profile: Profile) -> list[str]:
    """Return the addresses that a rescue may pay, sorted."""
    return sorted(
        script_to_address(script, profile.network) or f"script:{script.hex()}"
        for script in profile.rescue_scripts
    )


def with_rescue_to(wallet: Texts, addresses: list[str]) -> Texts:
    """Return the policy with these rescue addresses. A first rescue asks the owner and the wallet's approvers."""
    profile, files = profile_of(wallet), _files(wallet)
    if rescue_addresses(profile) == addresses:
        return wallet
    for values, layer in zip(files, _layers(profile), strict=True):
        if not rescue_rules(profile):
            ask = approvers_of(layer) | {"owner": True, "match": True}
            values["rescue"] = {"to": None, "fee": _RESCUE_FEE, "then": {"ask": ask}}
        if rescue := section_at(values, "rescue"):
            rescue["to"] = addresses[0] if len(addresses) == 1 else [*addresses]
    return _written(files, wallet, wallet)


def _copy(wallet: Texts, own: Texts, parts: Collection[Copied]) -> Texts:
    files, sources, layers = _files(wallet), _files(own), _layers(profile_of(wallet))
    if len(files) < len(
        sources
    ):  # the rules of a base must stay in a base, to combine as they do at the node
        files, layers = _as_base_and_extension(wallet), layers * 2
    names = {name for source in sources for name in _deny_rules(source)}
    asks = [approvers_of(layer) for layer in _layers(profile_of(own))]
    for values, layer, source, ask in zip_longest(files, layers, sources, asks):
        if Copied.RESCUE in parts:
            values["rescue"] = section_at(source, "rescue") or None
        if Copied.DENY in parts:
            _copy_deny_rules(values, section_at(source), names)
        if Copied.DENY_REMOVALS in parts:
            values["deny"] = [rule for name, rule in _deny_rules(values).items() if name in names] or None
        if Copied.APPROVERS in parts:
            _set_approvers(values, layer, section_at(ask))
    _copy_lists(files, sources, [part.value for part in (Copied.RESCUE, Copied.DENY) if part in parts])
    return _written(files, wallet, own)


def _as_base_and_extension(wallet: Texts) -> list[Section]:
    base = read_values(wallet.text) | {"name": BASE_NAME, "tests": None}
    extension = read_values(wallet.text) | {"extends": BASE_NAME}
    for key in ("chain", "deny", "rescue", *_LIST_KEYS):
        extension.pop(key, None)
    return [base, extension]


def _deny_rules(values: Section) -> Section:
    rules = values.get("deny")
    return {str(section_at(rule).get("name")): rule for rule in rules} if isinstance(rules, list) else {}


def _copy_deny_rules(values: Section, source: Section, names: set[str]) -> None:
    others = [rule for name, rule in _deny_rules(values).items() if name not in names]
    values["deny"] = [*_deny_rules(source).values(), *others] or None
    if source.get("deny") and "zone" in source:
        values["zone"] = source["zone"]


def _set_approvers(values: Section, layer: Profile, ask: Section) -> None:
    """Set who is asked in the last tier that asks about payments to anyone."""
    for tier in reversed(layer.tiers):
        if (asked := tier.then.ask) and pays_anyone(tier):
            if ask or asked.people.groups or asked.distinct:
                written = section_at(tiers_of(values), tier.name)
                written["then"] = section_at(written, "then") | {
                    "ask": ask or {"owner": True, "match": asked.match}
                }
            return


def _copy_lists(files: list[Section], sources: list[Section], sections: list[str]) -> None:
    """Copy the lists that these sections name. Each replaces the wallet's list of the same name."""
    used = set[str]()
    for values, source in reversed(list(zip(files, sources, strict=False))):
        used.update(words_in([source.get(section) for section in sections]))
        for key in _LIST_KEYS:
            needed = needed_lists(section_at(source, key), used)
            for file in files:
                file[key] = {
                    name: items for name, items in section_at(file, key).items() if name not in needed
                } or None
            values[key] = needed | section_at(values, key) or None


def _layers(profile: Profile) -> list[Profile]:
    return [profile] if profile.base is None else [profile.base, profile]


def _files(texts: Texts) -> list[Section]:
    """Return the values of a policy's files, with the base first."""
    values = read_values(texts.text)
    return [read_values(texts.base), values] if "extends" in values else [values]


def _written(files: list[Section], wallet: Texts, own: Texts) -> Texts:
    *base, text = (
        write_values(
            {key: value for key, value in file.items() if value is not None}, (wallet.text, wallet.base)
        )
        for file in files
    )
    return Texts(text, "".join(base), tuple(dict((*wallet.payees, *own.payees)).items()))
