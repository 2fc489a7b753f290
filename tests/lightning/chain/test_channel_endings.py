# tier: ci
"""Every way in which a channel ends, from the members' view of the chain to the coins in the wallet."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import BALANCES, OUR_DELAY, PEER_SCRIPT, SATS, Blocks, Parties, Watchers

from assent.demo.regtest import RegtestChain
from cluster.errors import ChainError
from cluster.features.channels.protocol.members.orders import Done
from cluster.features.channels.signer.chain.claiming import FRESH_MS
from cluster.protocol.machine.step import Now
from lightning.bolt3.tx import Input, Output, Tx
from lightning.log.certificates import check_verdict
from lightning.log.state import Stage
from lightning.log.steps import FactKind
from lightning.terms import Balances
from lightning.values import Refusal
from lightning.views import ChannelView, ClaimKind, Ending

OURS_SATS = 600_000 - 244 - 660


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    return Watchers(parties, tmp_path)


@pytest.fixture(params=[(2, 3), (3, 4)], ids=str)
def validated(request, tmp_path):
    """Members on a chain whose blocks Bitcoin Core's code validates."""
    with RegtestChain(tmp_path / "kernel") as kernel:
        yield Watchers(Parties(*request.param), tmp_path, Blocks(kernel))


def view(world):
    return world.report().views[0]


def kinds(world):
    return [claim.kind for claim in world.report().claims]


def returned_sats(world):
    return sum(output.sats for output in world.chain.unspent(world.parties.wallet_script).values())


def test_our_forced_close_is_paid_for_by_its_anchor_and_swept_after_the_delay(validated):
    world = validated
    world.feerate = 5_000
    world.give(4_000, 4_000, 4_000)
    ours = world.parties.commitment(world.fund(), is_ours=True)
    assert set(world.publish(ours)) == {Done()}
    assert (view(world).ending, view(world).closing_height, view(world).waiting_sats) == (
        Ending.OURS,
        0,
        OURS_SATS,
    )
    world.lead()
    parent, child = world.broadcast()
    assert (parent.txid(), len(child.inputs)) == (ours.txid(), 4)
    assert (parent.fee_sats() + child.fee_sats()) * 1000 // (parent.weight() + child.weight()) == 5_000
    world.mine(parent, child, empty=OUR_DELAY - 2)
    assert (kinds(world), world.broadcast()) == ([], [])
    world.mine(empty=1)
    assert (kinds(world), view(world).sweep_height) == ([ClaimKind.DELAYED], world.chain.height + 1)
    world.lead()
    [sweep] = world.broadcast(-1)
    world.mine(sweep)
    assert returned_sats(world) == OURS_SATS + 12_330 - child.fee_sats() - sweep.fee_sats()
    assert (view(world).waiting_sats, view(world).returned_sats) == (0, sweep.outputs[0].sats)
    assert (kinds(world), world.broadcast()) == ([], [])


def test_a_revoked_commitment_loses_both_main_outputs(validated):
    world = validated
    older = Balances(100_000_000, 900_000_000, 253)
    revoked = world.parties.commitment(world.fund(), is_ours=False, number=1, balances=older)
    world.mine(revoked)
    assert (view(world).ending, kinds(world)) == (Ending.REVOKED, [ClaimKind.TO_REMOTE, ClaimKind.JUSTICE])
    world.lead()
    claims = world.broadcast()
    forged = replace(claims[1], outputs=(Output(claims[1].outputs[0].sats, PEER_SCRIPT),))
    with pytest.raises(ChainError):
        world.mine(forged)
    world.mine(*claims)
    assert (
        returned_sats(world) == view(world).returned_sats == SATS - 904 - sum(tx.fee_sats() for tx in claims)
    )


@pytest.mark.parametrize(("number", "is_known"), [(3, True), (4, False), (2**47, False)])
def test_our_output_is_swept_from_any_commitment_of_the_peer(world, number, is_known):
    world.mine(world.parties.commitment(world.fund(), is_ours=False, number=number))
    assert (view(world).ending, view(world).waiting_sats) == (Ending.THEIRS, OURS_SATS)
    world.lead(1)
    world.mine(*world.broadcast(), empty=98)
    assert returned_sats(world) > OURS_SATS - 200
    assert world.facts() == [FactKind.CLOSED]
    world.set(stage=Stage.CLOSED)
    assert world.facts() == []
    world.mine(empty=1)
    assert world.facts() == [FactKind.RESOLVED] * is_known


def test_our_output_is_swept_from_a_spend_that_is_no_commitment(world):
    theirs = world.parties.commitment(world.fund(), is_ours=False)
    world.mine(world.parties.signed(world.channel, replace(theirs, locktime=0)))
    assert kinds(world) == [ClaimKind.TO_REMOTE]


def test_a_member_that_does_not_know_our_commitment_never_calls_it_resolved_unswept(world):
    ours = world.parties.commitment(world.fund(stage=Stage.CLOSED), is_ours=True, number=4)
    world.mine(ours, empty=300)
    assert (view(world).ending, world.facts(), kinds(world)) == (Ending.OURS, [], [])
    takers = [Input(ours.txid(), n, 1) for n, output in enumerate(ours.outputs) if output.sats > 330]
    world.mine(Tx(tuple(takers), (Output(1_000, PEER_SCRIPT),)), empty=99)
    assert world.facts() == [FactKind.RESOLVED]


def test_a_mutual_close_is_closed_at_6_blocks_and_resolved_at_100(world):
    close = world.parties.close(world.fund())
    world.publish(close)
    assert (view(world).ending, view(world).waiting_sats, view(world).returned_sats) == (
        Ending.MUTUAL,
        599_500,
        0,
    )
    world.mine(*world.broadcast(), empty=4)
    assert (world.facts(), world.broadcast(), view(world).returned_sats) == ([], [], 599_500)
    world.mine(empty=1)
    [(fact, verdict)] = world.report(2).facts
    check_verdict(world.parties.group, fact, verdict)
    assert (fact.kind, verdict.member) == (FactKind.CLOSED, 2)
    world.set(stage=Stage.CLOSED)
    world.mine(empty=93)
    assert world.facts() == []
    world.mine(empty=1)
    assert world.facts() == [FactKind.RESOLVED]


def test_an_output_too_small_to_sweep_does_not_keep_the_channel(world):
    channel = world.fund(we_fund=False, balances=Balances(400_000, 999_600_000, 253), stage=Stage.CLOSED)
    world.mine(world.parties.commitment(channel, is_ours=False), empty=99)
    assert (kinds(world), world.facts()) == ([], [FactKind.RESOLVED])


def test_a_reorganisation_that_replaces_the_close_replaces_the_duties(world):
    ours = world.parties.commitment(world.fund(), is_ours=True)
    world.publish(ours)
    world.mine(ours, empty=4)
    world.chain.undo(5)
    world.mine(empty=6)
    assert (world.facts(), view(world).closing_height, world.broadcast()[0].txid()) == ([], 0, ours.txid())
    world.mine(world.parties.commitment(world.channel, is_ours=False))
    world.lead(1)
    [sweep] = world.broadcast()
    world.mine(sweep)
    assert world.broadcast() == []
    world.chain.undo(1)
    world.mine(empty=1)
    assert (world.broadcast(), view(world).returned_sats) == ([sweep], 0)
    world.chain.undo(2)
    world.mine(world.parties.commitment(world.channel, is_ours=False, number=0, balances=BALANCES), empty=1)
    assert (world.broadcast(), len(kinds(world))) == ([], 2)


def test_the_peers_missing_funding_is_abandoned_after_2016_blocks_and_still_watched(world):
    funding = world.chain.pay(world.parties.funding_script(), SATS)
    world.add(world.parties.channel(funding.txid(), world.chain.height, we_fund=False, stage=Stage.FUNDING))
    world.mine(empty=2_015)
    assert (world.facts(), view(world)) == ([], ChannelView(world.channel.id))
    world.mine(empty=1)
    assert world.facts() == [FactKind.ABANDONED]
    world.set(stage=Stage.ABANDONED)
    world.mine(empty=99)
    assert world.facts() == []
    world.mine(empty=1)
    assert world.facts() == [FactKind.RESOLVED]
    world.mine(funding, empty=6)
    assert world.facts() == []
    world.mine(world.parties.commitment(world.channel, is_ours=False))
    assert kinds(world) == [ClaimKind.TO_REMOTE]


def test_our_funding_is_abandoned_only_when_a_conflict_is_100_deep(world):
    world.add(world.parties.channel(b"f" * 32, world.chain.height, stage=Stage.FUNDING))
    world.mine(empty=3_000)
    assert world.facts() == []
    world.conflicts[world.channel.id] = world.chain.height
    world.mine(empty=98)
    assert world.facts() == []
    world.mine(empty=1)
    assert world.facts() == [FactKind.ABANDONED]


def test_a_funded_channel_is_never_abandoned_by_a_view_that_lacks_its_coin(world):
    world.add(world.parties.channel(b"f" * 32, world.chain.height, we_fund=False))
    world.mine(empty=3_000)
    assert world.facts() == []


def test_a_stale_or_doubted_view_and_a_member_without_records_state_no_facts_but_claim(world):
    world.mine(world.parties.commitment(world.fund(), is_ours=False), empty=5)
    claiming = world.members[0].claiming
    assert claiming.report(Now(0, FRESH_MS)).facts
    world.members[1].doubts_chain = True
    for report in (
        claiming.report(Now(0, FRESH_MS + 1)),
        claiming.report(Now(0, 0, FRESH_MS + 1)),
        world.report(1),
    ):
        assert (report.facts, report.tip, len(report.claims)) == ((), 0, 1)
    world.members[2].continuity.fault = lambda: Refusal("lost", "records")
    assert world.facts(2) == []
    world.lead(answers=lambda member, order, reply: reply if member else None)
    assert len(world.broadcast()) == 1


def test_a_scan_for_another_funding_coin_says_nothing_about_the_channel(world):
    world.fund(stage=Stage.FUNDING)
    world.mine(empty=5)
    world.set(terms=replace(world.channel.terms, txid=b"x" * 32))
    assert (world.facts(), world.report().views) == ([], ())
