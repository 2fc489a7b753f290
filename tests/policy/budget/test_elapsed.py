"""Which jumps of the policy clock count towards a cooldown or delay."""

from __future__ import annotations

import pytest

from policy.budget.clock import SPREAD_MS
from policy.budget.elapsed import Correction, Corrections, Moment

HOUR = 3_600_000


def elapsed(sure: bool, *jumps: tuple[int, int, bool]) -> int:
    """Return the time that has safely passed between hour 10 and hour 100, given jumps in hours."""
    corrections = Corrections()
    corrections.all += [Correction(before * HOUR, after * HOUR, peers) for before, after, peers in jumps]
    return corrections.elapsed_ms(Moment(10 * HOUR, sure), 100 * HOUR)


@pytest.mark.parametrize(("sure", "by_peers"), [(True, False), (False, False), (False, True)])
def test_a_jump_does_not_count_unless_peers_confirmed_both_ends(sure: bool, by_peers: bool) -> None:
    assert elapsed(sure, (20, 50, by_peers)) == 60 * HOUR - SPREAD_MS


def test_downtime_between_two_confirmations_by_peers_counts() -> None:
    assert elapsed(True, (20, 50, True)) == 90 * HOUR
    assert elapsed(False, (20, 50, True), (60, 90, True)) == 60 * HOUR - SPREAD_MS


def test_jumps_before_the_moment_cost_nothing() -> None:
    assert elapsed(False, (1, 5, False), (6, 10, False)) == 90 * HOUR


def test_a_restart_that_resumes_before_the_moment_hides_no_jump() -> None:
    assert elapsed(True, (9, 50, False)) == 50 * HOUR - SPREAD_MS


def test_a_confirmation_just_after_an_unsure_moment_only_starts_the_wait_again() -> None:
    assert elapsed(False, (10, 50, True)) == 50 * HOUR
