"""The policy clock never runs backwards or faster than real time, whatever the wall clock says."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from policy.budget.clock import NO_HOUR, SLACK_MS, SPREAD_MS, PolicyClock, peers_agree

HOUR = 3_600_000
YEAR = 365 * 24 * HOUR


def sure(wall_ms: int, *, by_peers: bool = True) -> PolicyClock:
    """Return a clock that was correct at its first start and confirmed at once."""
    first = PolicyClock.first(wall_ms=wall_ms, monotonic_ms=0)
    return first.confirm(wall_ms=wall_ms, monotonic_ms=0, by_peers=by_peers)


@given(
    st.lists(st.tuples(st.integers(0, HOUR), st.integers(-(10**12), 10**12), st.booleans()), max_size=30),
    st.booleans(),
)
def test_bounded_by_monotonic_time_whatever_the_wall_says(
    steps: list[tuple[int, int, bool]], confirmed: bool
) -> None:
    start, monotonic = 10**12, 500
    clock = PolicyClock.restarted(last_ms=start, monotonic_ms=monotonic, hour=NO_HOUR)
    if confirmed:
        clock = clock.confirm(wall_ms=start, monotonic_ms=monotonic, by_peers=True)
    base = monotonic
    for elapsed, offset, _ in steps:
        monotonic += elapsed
        before = clock.now_ms
        clock = clock.read(wall_ms=start + (monotonic - base) + offset, monotonic_ms=monotonic)
        assert clock.now_ms >= before
        passed_ms = clock.now_ms - start - (monotonic - base)
        assert -SLACK_MS <= passed_ms <= (SLACK_MS if confirmed else 0)


def test_many_small_steps_gain_no_more_than_one() -> None:
    clock = sure(0)
    for second in range(1, 1000):
        clock = clock.read(wall_ms=second * 119_000, monotonic_ms=second * 1000)
    assert clock.now_ms <= 999_000 + SLACK_MS
    assert clock.in_doubt


def test_the_first_hour_is_in_doubt_like_any_other() -> None:
    clock = PolicyClock.first(wall_ms=HOUR, monotonic_ms=0)
    assert (clock.now_ms, clock.in_doubt) == (HOUR, True)
    assert clock.read(wall_ms=HOUR + 9, monotonic_ms=9).in_doubt
    assert not sure(HOUR).read(wall_ms=HOUR + 9, monotonic_ms=9).in_doubt


def test_a_jump_rolls_nothing_until_it_is_confirmed() -> None:
    clock = sure(0).read(wall_ms=10 * HOUR, monotonic_ms=1000)
    assert (clock.now_ms, clock.in_doubt) == (1000, True)
    clock = clock.confirm(wall_ms=10 * HOUR, monotonic_ms=1000, by_peers=True)
    assert (clock.now_ms, clock.in_doubt) == (10 * HOUR, False)
    assert clock.read(wall_ms=10 * HOUR + 5000, monotonic_ms=6000).now_ms == 10 * HOUR + 5000


def test_a_restart_goes_on_where_it_stood() -> None:
    clock = PolicyClock.restarted(last_ms=5 * HOUR, monotonic_ms=7, hour=NO_HOUR)
    clock = clock.read(wall_ms=50 * HOUR, monotonic_ms=7 + 1000)
    assert (clock.now_ms, clock.in_doubt) == (5 * HOUR + 1000, True)
    clock = clock.read(wall_ms=5 * HOUR + 60_000, monotonic_ms=7 + 2000)
    assert (clock.now_ms, clock.in_doubt) == (5 * HOUR + 2000, True)


def test_a_clock_set_back_stops_no_time() -> None:
    clock = sure(5 * HOUR).read(wall_ms=HOUR, monotonic_ms=1000)
    assert (clock.now_ms, clock.in_doubt) == (5 * HOUR + 1000, True)
    assert clock.read(wall_ms=HOUR, monotonic_ms=HOUR).now_ms == 6 * HOUR
    assert clock.read(wall_ms=5 * HOUR + 9000, monotonic_ms=0).now_ms == 5 * HOUR + 9000


def test_a_clock_that_fell_behind_is_in_doubt_until_it_is_right_again() -> None:
    clock = sure(5 * HOUR)
    assert not clock.read(wall_ms=6 * HOUR - SLACK_MS, monotonic_ms=HOUR).in_doubt
    held = clock.read(wall_ms=6 * HOUR - SLACK_MS - 1, monotonic_ms=HOUR)
    assert held.in_doubt
    assert not held.read(wall_ms=7 * HOUR, monotonic_ms=2 * HOUR).in_doubt


def test_a_clock_held_back_is_in_doubt_beyond_the_slack() -> None:
    """Otherwise slowing the clock would keep approvals, grants and intents valid for ever, and stretch office hours."""
    at = {late: sure(0).read(wall_ms=HOUR - late, monotonic_ms=HOUR) for late in (SLACK_MS, SLACK_MS + 1)}
    assert [(one.now_ms, one.in_doubt) for one in at.values()] == [(HOUR - SLACK_MS, False), (HOUR, True)]
    right = at[SLACK_MS + 1].read(wall_ms=HOUR + 1, monotonic_ms=HOUR + 1)
    assert (right.now_ms, right.in_doubt) == (HOUR + 1, False)


# A confirmed wall time that is behind the policy time.


@pytest.mark.parametrize("by_peers", [True, False])
def test_a_first_hour_that_was_ahead_stops_no_time(by_peers: bool) -> None:
    clock = PolicyClock.first(wall_ms=YEAR, monotonic_ms=0)
    clock = clock.confirm(wall_ms=HOUR, monotonic_ms=HOUR, by_peers=by_peers)
    assert (clock.now_ms, clock.reading.now_ms, clock.in_doubt) == (YEAR, HOUR, False)
    clock = clock.read(wall_ms=3 * HOUR, monotonic_ms=3 * HOUR)
    assert (clock.now_ms, clock.reading.now_ms, clock.in_doubt) == (YEAR + 2 * HOUR, 3 * HOUR, False)
    again = PolicyClock.restarted(last_ms=clock.now_ms, monotonic_ms=0, hour=clock.hour)
    assert (again.reading.now_ms, again.reading.in_doubt) == (3 * HOUR, True)
    again = again.confirm(wall_ms=9 * HOUR, monotonic_ms=0, by_peers=by_peers)
    assert (again.now_ms, again.reading.now_ms) == (YEAR + 8 * HOUR, 9 * HOUR), "the time off counts too"


@pytest.mark.parametrize("back", [True, False])
@pytest.mark.parametrize("then", [True, False])
def test_an_hour_that_is_set_back_and_right_again_wins_nothing(back: bool, then: bool) -> None:
    """This holds for any confirmation: peers may be off by minutes, an owner by days."""
    clock = sure(YEAR)
    wrong_ms = YEAR - (SLACK_MS if back else 3 * 24 * HOUR)
    for minute in range(1, 200, 2):
        at_ms = minute * 60_000
        clock = clock.confirm(wall_ms=wrong_ms + at_ms, monotonic_ms=at_ms, by_peers=back)
        at_ms += 60_000
        right_ms = YEAR + at_ms + (SLACK_MS if then else 0)
        clock = clock.confirm(wall_ms=right_ms, monotonic_ms=at_ms, by_peers=then)
        assert YEAR + at_ms <= clock.now_ms <= YEAR + at_ms + SLACK_MS
        assert clock.reading.now_ms == clock.now_ms


def test_peers_bring_back_the_hour_that_an_owner_got_wrong() -> None:
    clock = sure(HOUR).confirm(wall_ms=YEAR, monotonic_ms=0, by_peers=False)
    assert clock.reading.now_ms == YEAR
    clock = clock.confirm(wall_ms=2 * HOUR, monotonic_ms=HOUR, by_peers=True)
    assert (clock.now_ms, clock.reading.now_ms) == (YEAR, 2 * HOUR)
    clock = PolicyClock.restarted(last_ms=YEAR, monotonic_ms=0, hour=clock.hour)
    clock = clock.confirm(wall_ms=5 * HOUR, monotonic_ms=0, by_peers=True)
    assert (clock.now_ms, clock.reading.now_ms) == (YEAR + 3 * HOUR, 5 * HOUR)


def test_what_an_owner_said_of_the_hour_wins_no_time_once_peers_speak() -> None:
    """If an owner sets the clock back three days and peers then correct it, no policy time has passed."""
    first = PolicyClock.restarted(last_ms=YEAR, monotonic_ms=0, hour=NO_HOUR)
    clock = first.confirm(wall_ms=YEAR - 72 * HOUR, monotonic_ms=0, by_peers=False)
    clock = clock.confirm(wall_ms=YEAR + HOUR, monotonic_ms=HOUR, by_peers=True)
    assert (clock.now_ms, clock.reading.now_ms) == (YEAR + HOUR, YEAR + HOUR)


def test_honest_clocks_may_differ_by_minutes() -> None:
    clock = sure(HOUR).confirm(wall_ms=HOUR - SPREAD_MS, monotonic_ms=0, by_peers=True)
    assert (clock.now_ms, clock.reading.now_ms, clock.hour.ahead_ms) == (HOUR, HOUR, 0)


@pytest.mark.parametrize(
    ("peers", "n", "t", "agree"),
    [
        ([0, 0], 3, 2, True),
        ([0], 3, 2, False),
        ([0, SLACK_MS + 1], 3, 2, False),
        ([0, -SLACK_MS, SLACK_MS], 5, 3, True),
        ([0], 2, 2, True),
        ([], 1, 1, False),
    ],
)
def test_peers_agree(peers: list[int], n: int, t: int, agree: bool) -> None:
    assert peers_agree(10**9, [10**9 + offset for offset in peers], n=n, t=t) is agree
