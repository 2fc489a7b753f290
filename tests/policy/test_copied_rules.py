# tier: ci
"""Copying a node's rules again gives a channel wallet what a new one would get, also with lists and bases."""

from functools import cache
from pathlib import Path

import pytest
from worlds.repeats import few

from assent._device.policies.copied_rules import (
    Copied,
    differs,
    rescue_addresses,
    rescue_rules,
    with_copies,
    with_rescue_to,
)
from assent._device.policies.profile_files import profile_of, profiles_of, read_profile_files
from cluster.features.channels.signer.setup.policy import first_channel_texts
from cluster.protocol.records.log import NO_WALLET

NAMES = ["solo", "company", "home", "enterprise/security", "enterprise/cold"]
NEW = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"


@cache
def own(name):
    return read_profile_files(Path(__file__).parents[2] / "configs" / f"{name}.yaml", None, None)


@cache
def first(name):
    profiles = profiles_of("regtest")
    profiles.adopt(own(name), NO_WALLET, at_ms=1, policy_ms=1)
    return first_channel_texts(profiles, "regtest", ("laptop",))


def protections(texts):
    profile = profile_of(texts)
    layers = [layer for layer in (profile, profile.base) if layer]
    deny = {rule.name: [clause.value for clause in rule.clauses] for layer in layers for rule in layer.deny}
    return (
        rescue_rules(profile),
        deny,
        {group for layer in layers for group in layer.tiers[-1].then.ask.people.groups},
    )


@pytest.mark.parametrize("name", NAMES)
def test_a_new_channel_wallet_differs_in_nothing(name):
    assert with_copies(first(name), own(name), list(Copied)) == first(name)


@pytest.mark.parametrize("old", few(NAMES))
def test_one_part_after_another_gives_the_rules_of_a_new_wallet(old):
    for new in NAMES:
        texts = first(old)
        for part in Copied:
            texts = with_copies(texts, own(new), [part])
        assert protections(texts) == protections(first(new)), new
        assert not any(differs(texts, own(new), part) for part in Copied), new


@pytest.mark.parametrize("name", NAMES)
def test_any_channel_wallet_can_get_a_rescue_address(name):
    assert rescue_addresses(profile_of(with_rescue_to(first(name), [NEW]))) == [NEW]


def test_a_first_rescue_does_not_bypass_the_approvers():
    ask = profile_of(with_rescue_to(first("company"), [NEW])).rescue.then.ask
    assert ask.owner and ask.people.groups == (("treasurer", 2),)
