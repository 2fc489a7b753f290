"""Real members under the ready policy count a coin only if an exit can spend it."""

import pytest
from worlds.channel_gate import EXIT_SATS, FEE_SATS, SATS, GateWorld

from cluster.features.channels.admin.health import member_health
from cluster.protocol.messages.kinds import Decision
from cluster.signer.judge.chain_report import SPENT_BLOCKS
from policy.judging.lightning.channel_tags import EXIT_COIN
from taproot import OutPoint

REFUSED = Decision.REFUSE, (EXIT_COIN,)


def covered(world, name="node0"):
    return world.member(name).judging.gate.channels_covered()


def missing_sats(world):
    parts = world.node("node0"), world.watch.judges["node0"], world.member("node0")
    return member_health(*parts, world.now).exit_coins_missing_sats


def with_a_channel():
    world = GateWorld()
    funding = world.pending()
    assert world.sign(funding)
    world.mine(funding)
    return world


def test_one_deposit_opens_the_first_channel_and_its_change_serves_no_other_until_it_is_mined():
    world = GateWorld(coins=(SATS + 200_000,))
    funding, inputs = world.pending(), {(coin.txid, coin.vout) for coin in world.coins}
    assert world.sign(funding)
    offer = world.ask(world.proposal(we_fund=False))
    assert (missing_sats(world), covered(world), world.refusal(offer)) == (0, 0, EXIT_COIN)
    assert world.member("node0").claiming._doubts.used == inputs
    world.mine(funding)
    assert (missing_sats(world), covered(world), world.refusal(offer)) == (0, 1, None)


def test_a_channel_that_would_take_the_last_coin_is_refused_before_it_costs_a_book():
    world = with_a_channel()
    assert world.refusal(world.ask(world.proposal())) == EXIT_COIN
    world.give(EXIT_SATS)
    assert world.sign(world.pending())


def test_a_funding_does_not_take_the_last_coin_and_its_refusal_binds_none():
    world = with_a_channel()
    world.give(EXIT_SATS)
    before, funding = covered(world), world.begin().fund(world.draft(list(world.coins)))
    world.presign()
    assert (world.verdict(funding), covered(world)) == (REFUSED, before)


def test_the_change_of_a_waiting_funding_does_not_replace_the_coin_of_an_open_channel():
    world = with_a_channel()
    payment = world.psbt(world.give(EXIT_SATS))
    assert world.sign(world.pending())
    assert (world.verdict(payment), missing_sats(world), covered(world)) == (REFUSED, 0, 0)
    del world.coins[list(world.coins)[-1]]
    world.show_chain()
    assert missing_sats(world) == EXIT_SATS


def test_a_funding_does_not_rely_on_the_change_of_another():
    world = GateWorld(coins=(5 * SATS, SATS + FEE_SATS + 1_000))
    assert world.sign(world.pending())
    funding = world.begin().fund(world.draft(list(world.coins)[1:]))
    world.presign()
    assert world.verdict(funding) == REFUSED


def test_a_member_without_records_of_a_funding_takes_its_inputs_from_the_log():
    world = GateWorld(3, 4)
    funding = world.pending(judges=world.node_names[:3])
    assert world.sign(funding, world.node_names[:3])
    assert covered(world, "node3") == 0
    world.mine(funding)
    assert covered(world, "node3") > 0


def lose_to_a_rival(*, by_its_parent=False):
    """Sign a spend of the large coin, and mine a rival that takes only the small one. Return the coins before."""
    world = GateWorld(coins=(5_000_000, 100_000))
    (large, small), before = world.coins, dict(world.coins)
    other = small
    if by_its_parent:
        parent = world.psbt([small])
        assert world.sign(parent, owner=True)
        spend = world.subject(parent).spend
        other = OutPoint(spend.txid, spend.change_outputs[0].index)
    assert world.sign(world.psbt([large, other]), owner=True)
    rival = world.psbt([small], fee_sats=900)
    assert world.sign(rival, owner=True)
    assert covered(world) == 0
    world.mine(rival)
    return world, before


@pytest.mark.parametrize("by_its_parent", [False, True])
def test_a_spend_that_has_lost_binds_no_coin_six_weeks_and_a_restart_later(by_its_parent):
    world, _ = lose_to_a_rival(by_its_parent=by_its_parent)
    count = covered(world)
    world.tip, world.spent = world.tip + SPENT_BLOCKS + 1, set()
    world.show_chain()
    assert covered(world) == count > 0
    world.snapshot("node0")
    world.restart("node0")
    world.show_chain()
    assert covered(world) == count


def test_a_reorganisation_that_removes_the_rival_binds_the_coin_again():
    world, before = lose_to_a_rival()
    # At first, a report has the inputs of a removed transaction neither as spent nor as unspent.
    for coins, blocks in ((dict(list(before.items())[:1]), 1), (before, SPENT_BLOCKS)):
        world.coins, world.spent, world.tip = coins, set(), world.tip + blocks
        world.show_chain()
        assert covered(world) == 0
