"""A forward must meet every layer of a profile."""

from types import SimpleNamespace

from msgspec.structs import replace

from policy.judging.lightning.channel_tags import NO_ROUTING
from policy.judging.lightning.forwards import Exposure, forward_violations, joint_rule
from policy.profile.routing import BalanceRange, ForwardRule

A, B, C = (bytes([n]) * 32 for n in range(3))
RULE = ForwardRule((BalanceRange(A, 50_000, 90_000), BalanceRange(B, 0, 70_000)), 9_000, 1, 10)


def joined(*rules):
    return joint_rule(SimpleNamespace(channel_rules=[SimpleNamespace(forward=rule) for rule in rules]))


def test_the_strictest_limit_of_any_layer_applies():
    other = ForwardRule((BalanceRange(A, 0, 80_000), BalanceRange(C, 0, 70_000)), 20_000, 3, 5)
    strictest = ForwardRule((BalanceRange(A, 50_000, 80_000),), 9_000, 3, 10)
    assert joined(RULE, other) == joined(other, RULE) == strictest
    assert {joined(RULE, None), joined(None, RULE), joined(), joint_rule(None)} == {None}


def test_balances_may_move_towards_their_ranges_but_only_in_listed_channels():
    forward = Exposure(A, B, 5_000_999, 6_000, highest_msat=5_006_999, lowest_msat=10**9, open_msat=5_000_999)
    assert not list(forward_violations(RULE, forward))
    for change in ({"incoming": C}, {"outgoing": C}, {"fee_msat": 5_999}):
        assert [tag for tag, _ in forward_violations(RULE, replace(forward, **change))] == [NO_ROUTING]
