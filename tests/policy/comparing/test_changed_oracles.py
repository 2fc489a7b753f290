"""A change of oracles is never applied at once, and the diff says what it is."""

from __future__ import annotations

import pytest
from profiles.cases_base import amount, deny
from profiles.harness import PROFILE, overlay, profile
from profiles.oracles import FILTERS, FRIEND_KEY, HOME, OFFICE, SECTION

from policy.comparing.diff import Direction, compare

TWO = SECTION.replace(f"    friend: {FRIEND_KEY}\n", "")
AT_ONCE = {Direction.SAME, Direction.TIGHTER}


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("", SECTION, f"believes the statements of 2 of these oracles: home ({HOME}), office"),
        (SECTION, "", "oracles are no longer used"),
        (TWO, SECTION, f"oracle friend ({FRIEND_KEY}) added; needs 2 of 2 -> 2 of 3"),
        (SECTION, TWO, f"oracle friend ({FRIEND_KEY}) removed"),
        (
            TWO,
            TWO.replace(OFFICE, FRIEND_KEY),
            f"oracle office ({OFFICE}) removed; oracle office ({FRIEND_KEY}) added",
        ),
        (SECTION, SECTION.replace("need: 2", "need: 3"), "needs 2 of 3 -> 3 of 3"),
        (SECTION, FILTERS, "uses statements -> filters"),
        (
            FILTERS,
            FILTERS.replace(HOME, f"{{key: {HOME}, signs: each-block}}"),
            "home stays fresh for 10min -> 2h",
        ),
    ],
)
def test_every_change_of_oracles_waits(old, new, words) -> None:
    diff = compare(profile(PROFILE + old), profile(PROFILE + new))
    [change] = diff.changes
    assert not {diff.direction, change.direction} & AT_ONCE
    assert change.path == "chain"
    assert words in change.text


def test_a_new_name_is_no_change_and_a_tighter_rule_still_applies_at_once() -> None:
    renamed = SECTION.replace("home:", "flat:")
    diff = compare(profile(PROFILE + SECTION), profile(PROFILE + renamed))
    assert (diff.direction, diff.changes) == (Direction.SAME, ())
    assert compare(profile(PROFILE + SECTION), profile(amount("{sent: 1btc}") + renamed)).direction in AT_ONCE
    tighter = overlay("limits: {amount: {sent: 1btc}}\n" + SECTION)
    assert compare(profile(overlay(SECTION), PROFILE), profile(tighter, PROFILE)).direction in AT_ONCE


def test_giving_a_rule_the_oracles_facts_is_a_loosening() -> None:
    base = amount("{sent: unlimited, share: 10%}")
    old = profile(overlay(SECTION), base)
    section_moved = profile(overlay(""), base + SECTION)
    rule_moved = profile(overlay("limits: {amount: {share: 10%}}\n" + SECTION), PROFILE)
    assert compare(old, section_moved).direction not in AT_ONCE
    assert compare(old, rule_moved).direction not in AT_ONCE


def test_a_condition_that_lifts_a_deny_rule_from_the_rescue_is_a_loosening() -> None:
    old = (
        deny("when: {sent_above: 1btc}\n    unless: {fee_up_to: 500sat}")
        + "rescue: {to: FRIEND, fee: 5_000sat}\n"
    )
    new = old.replace("500sat}", "500sat, confirmations: 6}")
    assert compare(profile(old), profile(new)).direction is Direction.TIGHTER
    assert compare(profile(old + SECTION), profile(new + SECTION)).direction not in AT_ONCE
