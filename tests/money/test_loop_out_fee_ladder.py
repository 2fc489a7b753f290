# tier: quick
"""A loop out's bid follows the market, stays within what Bitcoin Core broadcasts, and reaches its cap in time."""

from itertools import pairwise

import pytest

from assent._client.channels.loop_out import rules
from assent._client.channels.loop_out.rules import CLAIM_VSIZE
from cluster.protocol.records.client.loop_outs import LoopClaim, LoopOffer

LARGE_SATS, TIMEOUT, COIN = 4_974_692, 1_144, (bytes(32), 0)
CORE_CAP_SATS = 1_512_500


def bids(blocks_left, rate, sats=LARGE_SATS):
    """Return the fees of a client that runs with these blocks left, after a first claim at 3 sat/vB."""
    offer = LoopOffer("", b"", bytes(32), sats, sats, 3 * CLAIM_VSIZE, b"", b"", TIMEOUT, 1_000)
    locked = rules.Locked(COIN, sats, None, 1_001)
    last, fees = LoopClaim(bytes(32), COIN, 0, 3 * CLAIM_VSIZE, TIMEOUT - 72), []
    for left in blocks_left:
        fees.append(rules.next_fee_sats(offer, locked, last, TIMEOUT - left, rate * CLAIM_VSIZE))
        if fees[-1] != last.fee_sats:
            last = LoopClaim(bytes(32), COIN, 0, fees[-1], TIMEOUT - left)
    return fees


@pytest.mark.parametrize("left", [6, 1, -3])
def test_a_late_claim_of_a_large_loop_out_is_one_that_bitcoin_core_takes(left):
    assert bids([left], 20)[0] <= 10_000 * CLAIM_VSIZE


@pytest.mark.parametrize("sats", [500_000, LARGE_SATS])
@pytest.mark.parametrize("left", [30, 10, 6])
def test_a_client_that_was_off_first_bids_the_market(sats, left):
    assert bids([left, left], 20, sats) == [20 * CLAIM_VSIZE] * 2


@pytest.mark.parametrize("sats", [30_000, LARGE_SATS, 10**9])
@pytest.mark.parametrize("rate", [0, 20, 10**9])
def test_the_bid_reaches_its_cap_before_the_timeout_whatever_the_estimate(sats, rate):
    cap_sats = min(sats // 2, CORE_CAP_SATS)
    assert cap_sats - CLAIM_VSIZE < bids(range(71, 5, -1), rate, sats)[-1] <= cap_sats
    for back_at in range(2, 40):
        for every in (1, 2, 5):
            fees = bids([*range(back_at, 2, -every), 2], rate, sats)
            assert cap_sats - CLAIM_VSIZE < fees[-1] <= cap_sats
            assert all(new == old or new - old >= CLAIM_VSIZE for old, new in pairwise(fees))


def test_a_late_client_climbs_in_even_steps():
    assert all(4 * old < new < 6 * old for old, new in pairwise(bids(range(6, 1, -1), 20)))


def test_an_estimate_counts_only_up_to_a_tenth_of_the_coins():
    assert bids([70], 10**9) == [LARGE_SATS // 10]


def test_a_stored_bid_that_bitcoin_core_refuses_need_not_be_outbid():
    taken, refused = (
        LoopClaim(bytes(32), COIN, 0, fee_sats, 1_100) for fee_sats in (CORE_CAP_SATS, LARGE_SATS // 2)
    )
    assert rules.last_claim([taken, refused], COIN) == taken
    assert rules.last_claim([refused], COIN) is None
