"""Attack 25: spend the coins that pay for an exit, through quorums of which none sees the last one go.

The members are real nodes. The hostile one signs anything, and every owner approves what a node asks about.
"""

from msgspec.structs import replace
from worlds.channel_gate import CLAIMS_SATS, EXIT_SATS, FEE_SATS, SATS, GateWorld

from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.membership import Membership
from cluster.signer.judge.judgement import Gated
from lightning.log.state import Accepted, InvoiceLock, Part
from policy.judging.lightning.exit_coins import htlcs_cost_sats


def spend_all(monkeypatch, t, n, quorums):
    """Open a channel beside one exit coin for each quorum, and return which quorums then sign their coin away."""
    world = GateWorld(t, n, coins=(SATS + FEE_SATS + 1_000, *[EXIT_SATS + CLAIMS_SATS] * len(quorums)))
    funding, (_, *coins) = world.pending(), world.coins
    assert world.sign(funding)
    world.mine(funding)
    monkeypatch.setattr(world.member(world.node_names[-1]).judging.gate, "check", lambda _: Gated())
    named = [[world.node_names[i] for i in quorum] for quorum in quorums]
    return [
        bool(world.sign(world.psbt([coin]), names, owner=True))
        for coin, names in zip(coins, named, strict=True)
    ]


TWO = (2, 3, [(0, 2), (1, 2)])
THREE = (3, 4, [(0, 1, 3), (1, 2, 3), (0, 2, 3)])


def test_two_quorums_of_t_spend_nothing(monkeypatch):
    assert spend_all(monkeypatch, *TWO) == [False, False]


def test_quorums_of_w_leave_the_last_coin(monkeypatch):
    assert spend_all(monkeypatch, 2, 3, [(0, 1, 2)] * 2) == [True, False]


def test_without_the_rule_two_quorums_spend_every_exit_coin(monkeypatch):
    monkeypatch.setattr(FundingGate, "_signers", lambda *_: 0)
    assert spend_all(monkeypatch, *TWO) == [True, True]


def test_three_quorums_of_w_leave_a_coin(monkeypatch):
    assert spend_all(monkeypatch, *THREE) == [True, False, False]


def test_all_members_together_can_spend_beside_an_unconfirmed_spend(monkeypatch):
    assert spend_all(monkeypatch, 3, 4, [(0, 1, 3), (0, 1, 2, 3), (0, 1, 2, 3)]) == [True, True, False]


def test_if_w_signers_always_sufficed_three_quorums_would_spend_every_exit_coin(monkeypatch):
    monkeypatch.setattr(FundingGate, "_signers", lambda *_: 3)
    assert spend_all(monkeypatch, *THREE) == [True, True, True]


def test_a_wallet_that_can_be_paid_also_keeps_the_coins_for_claiming_htlcs():
    world = GateWorld(2, 3, coins=(SATS + FEE_SATS + 1_000, EXIT_SATS, 50_000))
    funding, (*_, spare) = world.pending(), world.coins
    assert world.sign(funding)
    world.mine(funding)
    assert not world.sign(world.psbt([spare]), world.node_names, owner=True)
    world.give(htlcs_cost_sats(30, 0, 25_000))
    assert world.sign(world.psbt([spare], fee_sats=501), world.node_names, owner=True)


def test_a_funding_cannot_take_the_coins_for_which_a_preimage_was_opened(monkeypatch):
    world = GateWorld(2, 3, coins=(SATS + FEE_SATS + 1_000, EXIT_SATS, 50_000))
    funding, newest = world.pending(), Membership.newest.fget
    paid = Accepted(InvoiceLock(bytes(32), 10**7, bytes(129)), (Part(bytes(32), 0, 10**7, 500),))
    monkeypatch.setattr(Membership, "newest", property(lambda self: replace(newest(self), accepted=(paid,))))
    assert not world.sign(funding)
