"""The word `or_after`: how it is read, inherited, explained and compared."""

from __future__ import annotations

import pytest
from profiles.harness import PROFILE, overlay, profile

from cluster.requests.policy_changes import rule_of
from policy.explaining.prose import explain_profile
from policy.profile.tree import ProfileError

DAY = 86_400_000


@pytest.mark.parametrize(
    ("change", "days"),
    [
        ("", 14),
        ("change: {cooldown: 48h}", 14),
        ("change: {cooldown: 30d}", 30),
        ("change: {cooldown: 48h, or_after: 2d}", 2),
        ("change: {cooldown: 48h, or_after: 21d}", 21),
    ],
)
def test_a_contested_change_waits_14_days_unless_written_and_never_less_than_the_cooldown(
    change: str, days: int
) -> None:
    made = profile(PROFILE + change)
    assert rule_of(made).contested_delay_ms == days * DAY
    assert any("change of members" in sentence.text for sentence in explain_profile(made))


def test_a_delay_below_the_cooldown_is_refused() -> None:
    with pytest.raises(ProfileError, match=r"change\.or_after.*at least 48h"):
        profile(PROFILE + "change: {cooldown: 48h, or_after: 47h}")


@pytest.mark.parametrize(
    ("base", "mine", "days"),
    [
        (", or_after: 7d", "", 7),
        (", or_after: 7d", "change: {cooldown: 10d}", 10),
        (", or_after: 7d", "change: {cooldown: 1h, or_after: 9d}", 9),
        (", or_after: 7d", "change: {cooldown: 1h, or_after: 3d}", 7),
        ("", "change: {cooldown: 1h, or_after: 3d}", 14),
    ],
)
def test_an_overlay_inherits_the_delay_and_can_only_lengthen_it(base: str, mine: str, days: int) -> None:
    made = profile(overlay(mine), base=PROFILE + f"change: {{cooldown: 48h{base}}}")
    assert rule_of(made).contested_delay_ms == days * DAY


def test_the_digest_covers_the_delay_of_a_change() -> None:
    delays = ("", ", or_after: 7d", ", or_after: 8d")
    assert len({profile(PROFILE + f"change: {{cooldown: 48h{d}}}").digest for d in delays}) == 3
