"""Runs the scenario tests with both FROST and MuSig2 wallets (a quorum tree where t < n)."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from worlds.repeats import ALL, FEW
from worlds.world import World

SCHEMES = ("frost", "musig2")
EVERY_SCHEME = {
    "test_property_keygen",
    "test_property_letters",
    "test_property_psbt",
    "test_property_signing",
    "test_quorums_on_chain",
    "test_story_away",
    "test_story_crash",
    "test_story_drill",
    "test_story_rescue",
    "test_story_rescue_people",
    "test_story_evil_coordinator",
    "test_story_evil_node",
    "test_story_guards",
    "test_story_honest",
    "test_story_index",
    "test_story_leaves",
    "test_story_limits",
    "test_story_network",
    "test_story_robust",
    "test_story_second_locks",
    "test_story_stale_orders",
}
"""The modules whose tests run once for each scheme."""

ABOVE_THE_SCHEME = {
    "test_attack_policy",
    "test_hostile_policies",
    "test_property_budget",
    "test_story_clocks",
    "test_story_freeze",
    "test_story_policy_actions",
}
"""These test policy decisions, which do not depend on the scheme. They run for both only with `ASSENT_STORIES=all`."""

OF_THE_SCHEME = {
    "test_story_evil_node",
    "test_story_guards",
    "test_story_honest",
    "test_story_leaves",
    "test_story_second_locks",
}
"""These are about the signing itself, so they run for both schemes even with `ASSENT_STORIES=few`."""

if ALL:
    EVERY_SCHEME |= ABOVE_THE_SCHEME


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Parametrise the scenario tests by scheme."""
    module = metafunc.module.__name__.rpartition(".")[2]
    if module in EVERY_SCHEME:
        marks = {mark.name for mark in metafunc.definition.iter_markers()}
        frost_only = "frost_only" in marks or ("one_scheme" in marks and not ALL)
        is_once = frost_only or (FEW and module not in OF_THE_SCHEME)
        metafunc.parametrize("scheme", SCHEMES[:1] if is_once else SCHEMES, indirect=True, scope="module")


@pytest.fixture(autouse=True, scope="module")
def scheme(request: pytest.FixtureRequest) -> Iterator[str]:
    """The scheme of every wallet that a `World` makes."""
    before = World.scheme
    World.scheme = getattr(request, "param", before)
    yield World.scheme
    World.scheme = before
