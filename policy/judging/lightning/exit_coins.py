"""The rule that a channel wallet keeps coins with which it can pay for the forced close of every channel."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from heapq import nlargest
from typing import TYPE_CHECKING

from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.channels import Violation, Violations, limits_of
from policy.profile.wording import rate, sats

if TYPE_CHECKING:
    from policy.profile.profile import Profile

FEE_COINS = 3
"""The most wallet coins that pay for one commitment."""

EXITS_PER_COIN = 8
"""A coin pays for one transaction in a block, and an exit needs two to four: at most 32 of an HTLC's last 36."""

_COMMITMENT_WEIGHT, _HTLC_WEIGHT = 968, 172
_CHILD_WEIGHT, _COIN_WEIGHT = 444, 230
"""The weight of a child with the anchor input and one output, and of each wallet input that it adds."""

_SECOND_LEVEL_WEIGHT = 664
"""What one HTLC adds to an HTLC-success transaction. It adds less to an HTLC-timeout transaction."""

_CHANGE_SATS = 330


def exit_rate(profile: Profile | None) -> int:
    """Return the fee rate, in sat per 1,000 vB, at which exits must be affordable."""
    return max(rule.exit_rate for rule in limits_of(profile))


def exit_cost_sats(max_htlcs: int, fee_rate: int) -> int:
    """Return the cost of a commitment with every HTLC that the peer may add, and of its child. Its own fee is extra."""
    weight = _COMMITMENT_WEIGHT + max_htlcs * _HTLC_WEIGHT + _CHILD_WEIGHT + FEE_COINS * _COIN_WEIGHT
    return -(-weight * fee_rate // 4_000) + _CHANGE_SATS


def htlcs_cost_sats(incoming: int, outgoing: int, fee_rate: int) -> int:
    """Return what it costs, beyond `exit_cost_sats`, to take HTLCs from our commitments to the second level."""
    weight = (incoming + outgoing) * _SECOND_LEVEL_WEIGHT + outgoing * _HTLC_WEIGHT
    return -(-weight * fee_rate // 4_000)


def exits_cost_sats(max_htlcs: Sequence[int], fee_rate: int, incoming: int, outgoing: int) -> int:
    """Return what a wallet must keep for the exits of its channels, and for this many HTLCs in all of them."""
    commitments_sats = sum(exit_cost_sats(count, fee_rate) for count in max_htlcs)
    return commitments_sats + htlcs_cost_sats(incoming, outgoing, fee_rate)


def receiving_cost_sats(max_htlcs: int, fee_rate: int) -> int:
    """Return the cost of one channel's exit, and of claiming all that its peer may add."""
    return exit_cost_sats(max_htlcs, fee_rate) + htlcs_cost_sats(max_htlcs, 0, fee_rate)


def channels_covered(profile: Profile | None, max_htlcs: int, coins_sats: Iterable[int]) -> int:
    """Return for how many channels the coins can pay `receiving_cost_sats`."""
    return sum(nlargest(FEE_COINS, coins_sats)) // receiving_cost_sats(max_htlcs, exit_rate(profile))


def exits_in_time(profile: Profile | None, max_htlcs: int, coins_sats: Iterable[int]) -> int:
    """Return in how many channels the coins can claim HTLCs before one deadline, if their sum covers that."""
    cost_sats = receiving_cost_sats(max_htlcs, exit_rate(profile))
    return max(EXITS_PER_COIN, sum(min(EXITS_PER_COIN, coin // cost_sats) for coin in coins_sats))


def missing_coin_sats(needed_sats: int, coins_sats: Iterable[int]) -> int:
    """Return the smallest further coin that is not dust and with which the coins can pay `needed_sats`, or 0."""
    largest = nlargest(FEE_COINS, coins_sats)
    # Only three coins pay for an exit, so a new one takes the place of the third.
    return (
        0 if sum(largest) >= needed_sats else max(needed_sats - sum(largest[: FEE_COINS - 1]), _CHANGE_SATS)
    )


def exit_violations(
    profile: Profile | None,
    max_htlcs: Sequence[int],
    coins_sats: Iterable[int],
    incoming: int = 0,
    outgoing: int = 0,
) -> Violations:
    """Yield a violation unless the coins can pay for the exits. `max_htlcs` has one entry for each channel.

    `incoming` and `outgoing` count the HTLCs of all channels that we may have to claim or time out.
    """
    fee_rate = exit_rate(profile)
    needed = exits_cost_sats(max_htlcs, fee_rate, incoming, outgoing)
    largest = nlargest(FEE_COINS, coins_sats)
    if missing := missing_coin_sats(needed, largest):
        text = (
            f"the wallet would keep {sats(sum(largest))} in confirmed, unused coins, and closing its channels by "
            f"force at {rate(fee_rate)} takes {sats(needed)}; send it another coin of {sats(missing)} and let it "
            "confirm, or close a channel"
        )
        yield Violation(tags.EXIT_COIN, text)
