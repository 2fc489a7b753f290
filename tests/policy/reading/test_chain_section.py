"""The `chain:` section of a profile."""

from __future__ import annotations

from contextlib import suppress
from itertools import count

import pytest
from profiles.harness import PROFILE, overlay, profile
from profiles.oracles import FILTERS, FRIEND_KEY, HOME, OFFICE, SECTION

from cluster.io.settings.strict_yaml import SettingsError
from curve import Point
from policy.profile.oracles import MAX_AGE_EACH_BLOCK_MS, MAX_AGE_MS
from policy.profile.tree import ProfileError


def keys(form):
    for number in count(1):
        with suppress(ValueError):
            yield Point.from_xonly(bytes.fromhex(form.format(number))).xonly().hex()


def listing(number, need):
    listed = ", ".join(key for key, _ in zip(keys("a{:063x}"), range(number), strict=False))
    return f"chain: {{oracles: [{listed}], need: {need}}}\n"


def test_the_section_is_read() -> None:
    text = FILTERS.replace(OFFICE, f"{{key: {OFFICE}, signs: each-block}}")
    rule = profile(PROFILE + text).oracles
    assert [(oracle.name, oracle.key.hex(), oracle.max_age_ms) for oracle in rule.oracles] == [
        ("home", HOME, MAX_AGE_MS),
        ("office", OFFICE, MAX_AGE_EACH_BLOCK_MS),
        ("friend", FRIEND_KEY, MAX_AGE_MS),
    ]
    assert (rule.need, rule.by_filters) == (2, True)
    assert not profile(PROFILE + SECTION).oracles.by_filters
    assert len(profile(PROFILE + listing(16, 9)).oracles.keys) == 16


def test_names_order_and_case_do_not_change_the_digest() -> None:
    listed = f"chain: {{oracles: [{OFFICE.upper()}, {FRIEND_KEY}, {HOME}], need: 2, use: statements}}\n"
    assert profile(PROFILE + listed).digest == profile(PROFILE + SECTION).digest
    others = ("", SECTION, FILTERS, SECTION.replace("need: 2", "need: 3"))
    assert len({profile(PROFILE + text).digest for text in others}) == len(others)


@pytest.mark.parametrize("form", ["1{:063d}", "0{:063d}", "0b{:062x}", "12e{:061d}"])
def test_a_key_that_looks_like_a_number_is_a_key(form) -> None:
    key = next(keys(form))
    assert profile(PROFILE + SECTION.replace(HOME, key)).oracles.keys[0].hex() == key


@pytest.mark.parametrize(
    ("section", "words"),
    [
        ("chain: {oracles: [], need: 1}\n", "chain.oracles: is empty"),
        ("chain: {oracles: {}, need: 1}\n", "chain.oracles: is empty"),
        ("chain: {oracles: any, need: 1}\n", "chain.oracles: is a string"),
        ("chain: {need: 1}\n", "chain.oracles: is missing"),
        (
            SECTION.replace("  need: 2\n", ""),
            "chain.need: is missing; say how many oracles must agree: write 2 to 3",
        ),
        (SECTION.replace(OFFICE, HOME.upper()), "office: has the same key as `home`"),
        (SECTION.replace("office:", "home:"), "duplicate key"),
        (SECTION.replace("office:", "My Office:"), "is not a valid name"),
        (SECTION.replace(HOME, "f" * 64), "home: is not a valid public key"),
        (SECTION.replace(HOME, "0" * 63 + "5"), "home: is not a valid public key"),
        (SECTION.replace(HOME, "02" + HOME), "remove its first two digits"),
        (SECTION.replace(HOME, HOME[:-1]), "has 63 characters"),
        (SECTION.replace(HOME, "z" * 64), "is not hexadecimal"),
        (SECTION.replace(HOME, "12"), "write the 64 hex digits"),
        (SECTION.replace("need: 2", "need: 1"), "1 is not more than half of 3"),
        (listing(4, 2), "2 is not more than half of 4"),
        (SECTION.replace("need: 2", "need: 4"), "4 is more than the 3 listed"),
        (listing(17, 9), "has 17 oracles; the maximum is 16"),
        (SECTION.replace(HOME, f"{{key: {HOME}, signs: each-block}}"), "needs `use: filters`"),
        (FILTERS.replace(HOME, f"{{key: {HOME}, signs: daily}}"), "`daily` is unknown"),
        (SECTION + "  use: filter\n", "did you mean `filters`"),
    ],
)
def test_a_bad_section_is_refused_in_one_line(section, words) -> None:
    with pytest.raises((ProfileError, SettingsError)) as refusal:
        profile(PROFILE + section)
    assert words in str(refusal.value)
    assert "\n" not in str(refusal.value)


def test_an_extension_inherits_its_bases_oracles_and_cannot_name_others() -> None:
    base = PROFILE + SECTION
    assert profile(overlay(""), base).oracles == profile(base).oracles
    assert profile(overlay(SECTION.replace("home:", "flat:")), base).oracles == profile(base).oracles
    for other in (FILTERS, SECTION.replace("need: 2", "need: 3"), listing(3, 2)):
        with pytest.raises(ProfileError, match="differs from that of the base"):
            profile(overlay(other), base)
