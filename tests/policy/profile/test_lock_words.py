"""A lock time draws a warning only if it may be in the future, and no reported height hides a far one."""

import pytest

from policy.profile.lock_words import UNKNOWN, Present, blocks_ahead
from policy.profile.spend_words import Unusual
from taproot import Locks, Network

HEIGHT, AT_MS = 900_000, 1_749_188_499_000
"""A mainnet block, and its time."""


def locked(present, network=Network.MAINNET, **locks):
    return Unusual(network, Locks(**locks), present=present)


@pytest.mark.parametrize("network", [Network.MAINNET, Network.REGTEST])
def test_only_a_lock_in_the_future_warns_and_says_how_far(network):
    current, later = (locked(Present(HEIGHT, AT_MS), network, height=HEIGHT + more) for more in (0, 432))
    assert not current.lines() and "900_000" in current.notes()[0]
    assert "432 blocks from now (about 3 days)" in later.lines()[0]


@pytest.mark.parametrize("reported", [None, HEIGHT + 5_000, HEIGHT + 4_999, 10**9])
def test_a_false_height_cannot_hide_a_far_lock(reported):
    assert blocks_ahead(HEIGHT + 5_000, Network.MAINNET, Present(reported, AT_MS)) >= 5_000


@pytest.mark.parametrize(("height", "when"), [(HEIGHT, "June 2025"), (499_999_999, "thousands of years")])
def test_a_device_without_a_height_gives_the_month_and_says_that_it_cannot_check(height, when):
    [line] = locked(UNKNOWN, height=height).lines()
    assert when in line and "cannot check" in line


def test_a_time_is_compared_with_the_own_clock():
    present, now_s = Present(wall_ms=AT_MS), AT_MS // 1000
    assert not locked(present, time_s=now_s).lines()
    assert "about 2 days from now" in locked(present, time_s=now_s + 2 * 86_400).lines()[0]
    assert locked(UNKNOWN, time_s=now_s).lines()
