"""What a member signs, bids and keeps, whatever a coordinator asks."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import PEER_SCRIPT, THEIR_DELAY, Parties, Watcher, Watchers
from worlds.damage import altered

from cluster.features.channels.protocol.members.orders import NONCES_GONE, NOT_READY, Done, Publish
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, Nonces, SignClaim
from cluster.signer.judge.chain_report import Spent
from lightning.bolt3.tx import Output
from lightning.claim_fees import URGENT_BLOCKS
from lightning.claims import ClaimTag
from lightning.log.state import Stage
from lightning.publishing import MAX_CLOSES, unconfirmed
from lightning.terms import Balances
from lightning.views import ClaimKind


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    return Watchers(parties, tmp_path)


def closed_by_peer(world, feerate=2_500, number=3, **details):
    world.feerate = feerate
    world.mine(world.parties.commitment(world.fund(**details), is_ours=False, number=number))
    return world.report().claims[-1]


def exiting(world, *coins, feerate=2_500):
    world.feerate = feerate
    outpoints = world.give(*coins)
    channel = world.fund()
    world.publish(world.parties.commitment(channel, is_ours=True), channel)
    return outpoints


def tag_of(world, claim, **changes):
    reply = world.members[0].obey(AskClaimNonces(replace(claim, **changes), (0, 1)), world.now)
    return None if isinstance(reply, Nonces) else reply.tag


def test_a_member_signs_up_to_twice_its_bid_and_no_fee_that_nodes_would_not_relay(world):
    claim = closed_by_peer(world)
    assert claim.fee_sats == 1_288
    tags = [tag_of(world, claim, fee_sats=fee_sats) for fee_sats in (128, 129, 2_575, 2_576)]
    assert tags == [ClaimTag.FEE_RANGE, None, None, ClaimTag.FEE_RANGE]


def test_a_fee_never_exceeds_half_of_what_the_claim_secures(world):
    claim = closed_by_peer(world, 100_000, we_fund=False, balances=Balances(5_000_000, 995_000_000, 253))
    assert (claim.fee_sats, tag_of(world, claim, fee_sats=2_501)) == (2_500, ClaimTag.FEE_RANGE)


def test_a_member_signs_only_a_duty_that_it_sees_itself(world):
    [coin] = world.give(50_000)
    claim = closed_by_peer(world)
    for changes in ({"txid": bytes(32)}, {"channel": bytes(32)}, {"kind": ClaimKind.JUSTICE}):
        assert tag_of(world, claim, **changes) == ClaimTag.DUTY
    assert tag_of(world, claim, fee_coins=(coin,)) == ClaimTag.INPUTS
    world.members[0] = Watcher(world.parties, 0)
    world.set()
    assert tag_of(world, claim) == NOT_READY


def test_nonces_sign_once_and_another_coordinator_cannot_replace_them(world):
    claim = closed_by_peer(world)
    ask, member = AskClaimNonces(claim, (0, 1)), world.members[0]
    nonces = tuple(signer.obey(ask, world.now).nonces for signer in world.members[:2])
    member.obey(ask, world.now, b"e" * 32)
    assert member.obey(SignClaim(replace(claim, fee_sats=9_999), nonces), world.now).tag == ClaimTag.FEE_RANGE
    assert member.obey(SignClaim(claim, nonces), world.now).psigs
    assert member.obey(SignClaim(replace(claim, fee_sats=1_000), nonces), world.now).tag == NONCES_GONE


def test_a_claim_that_does_not_confirm_is_replaced_up_to_the_limit(world):
    closed_by_peer(world)
    fees = []
    for _ in range(10):
        world.lead()
        [claim] = world.broadcast()
        fees.append(claim.fee_sats())
        world.mine(empty=1)
    assert fees == [1_288, 1_288, 1_610, 1_610, 2_012, 2_012, 2_515, 2_515, 2_515, 2_515]
    world.feerate = 10_000
    world.mine(empty=1)
    assert world.report().claims[0].fee_sats == 5_150


def test_the_limit_for_justice_grows_only_while_a_signed_claim_is_passed_over(world):
    first = closed_by_peer(world, number=0)
    world.mine(empty=THEIR_DELAY - URGENT_BLOCKS + 20)
    assert tag_of(world, first, fee_sats=2 * first.fee_sats + 1) == ClaimTag.FEE_RANGE
    world.lead()
    world.mine(empty=20)
    # The held version paid the bid of one block only.
    assert tag_of(world, first, fee_sats=first.fee_sats * 5 // 2 - 2) is None
    assert tag_of(world, first, fee_sats=first.fee_sats * 5 // 2 + 2) == ClaimTag.FEE_RANGE
    for _ in range(6):
        world.lead()
        world.mine(empty=1)
    assert max(tx.fee_sats() for tx in world.broadcast()) > 3.8 * first.fee_sats


def large_justice(world, monkeypatch, feerate):
    monkeypatch.setattr("worlds.channel_chain.SATS", 16_000_000)
    balances = Balances(8_000_000_000, 8_000_000_000, 253)
    return closed_by_peer(world, feerate, number=0, balances=balances)


def rate_of_justice(world):
    return max(1000 * tx.fee_sats() // tx.weight() for tx in world.broadcast())


def test_a_members_bid_stops_at_what_bitcoin_core_broadcasts_and_its_limit_does_not(world, monkeypatch):
    first = large_justice(world, monkeypatch, 2_200_000)
    for _ in range(3):
        world.lead()
        world.mine(empty=2)
    assert rate_of_justice(world) == 2_500_000
    assert tag_of(world, first, fee_sats=2 * first.fee_sats) is None


def test_a_stored_claim_that_bitcoin_core_refuses_is_replaced_and_never_held_again(world, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("lightning.fee_ladder.MAX_FEERATE", 10**9)
        large_justice(world, monkeypatch, 3_000_000)
        world.lead()
        assert rate_of_justice(world) == 3_000_000
        refused = world.broadcast()
    world.mine(empty=1)
    world.lead()
    assert rate_of_justice(world) == 2_500_000
    for tx in refused:
        world.publish(tx)
    assert rate_of_justice(world) == 2_500_000


def test_a_commitment_that_pays_enough_gets_a_child_only_when_it_is_passed_over(world):
    exiting(world, 50_000, feerate=0)
    world.mine(empty=1)
    assert world.report().claims == ()
    world.mine(empty=1)
    assert [claim.kind for claim in world.report().claims] == [ClaimKind.ANCHOR]


def test_a_member_that_is_still_scanning_broadcasts_the_commitment_but_not_its_child(world):
    exiting(world, 50_000_000)
    world.lead(1)
    commitment, _child = world.broadcast()
    held = world.members[0].claiming.chain_work().held[world.channel.id]
    assert unconfirmed(held, None) == [commitment]


def test_an_anchor_child_takes_only_confirmed_wallet_coins_and_returns_them(world):
    small, large = exiting(world, 1_000, 50_000_000)
    [claim] = world.report().claims
    assert claim.fee_coins == (large,)
    for coins in ((), (large, large), ((bytes(32), 0),), ((world.channel.terms.txid, 0),)):
        assert tag_of(world, claim, fee_coins=coins, fee_sats=2_000) == ClaimTag.INPUTS
    assert tag_of(world, claim, fee_coins=(small,), fee_sats=1_001) == ClaimTag.FEE_RANGE
    assert tag_of(world, claim, fee_sats=10_000) == ClaimTag.FEE_RANGE
    world.lead(1)
    assert world.broadcast()[1].outputs == (Output(50_000_330 - claim.fee_sats, world.parties.wallet_script),)


def test_an_anchor_child_avoids_the_coins_of_signed_payments_unless_it_has_no_other(world):
    first, second, third = exiting(world, 20_000, 30_000, 40_000)
    world.members[0].reserved.add(first)
    waiting = world.parties.channel(b"f" * 32, world.chain.height, index=1, stage=Stage.FUNDING)
    world.add(replace(waiting, funding_inputs=(second,)))
    assert world.report().claims[0].fee_coins == (third,)
    world.members[0].reserved.add(third)
    world.look()
    assert world.report().claims[0].fee_coins == (first,)


def test_two_anchor_children_share_no_coin_and_a_replacement_keeps_its_own(world):
    exiting(world, 20_000)
    exiting(world, 30_000)
    world.lead()
    before = [tx for tx in world.broadcast() if len(tx.inputs) == 2]
    assert len({tx.inputs[1].outpoint for tx in before}) == 2
    world.give(10_000)
    world.mine(empty=1)
    world.lead()
    after = [tx for tx in world.broadcast() if len(tx.inputs) == 2]
    for old, new in zip(before, after, strict=True):
        assert [spend.outpoint for spend in new.inputs] == [spend.outpoint for spend in old.inputs]
        assert new.fee_sats() > old.fee_sats() + new.weight() // 4


def test_an_anchor_child_that_loses_its_coin_is_rebuilt_and_the_owner_hears_of_no_coin(world):
    exiting(world, 20_000)
    world.lead()
    child = world.broadcast()[1]
    world.mine(replace(child, inputs=child.inputs[1:], outputs=(Output(19_000, PEER_SCRIPT),)))
    assert (world.report().claims, len(world.report().warnings)) == ((), 1)
    [coin] = world.give(20_000)
    world.lead()
    assert (world.broadcast()[1].inputs[1].outpoint, world.report().warnings) == (coin, ())


def spent_of(tx, leaving_sats):
    return Spent(tx.txid(), tx.to_bytes(witness=False), (), leaving_sats, 0, ())


def test_a_member_that_never_saw_the_anchor_child_recognises_it_and_nothing_else(world):
    exiting(world, 20_000)
    world.lead()
    child, absent = world.broadcast()[1], Watcher(world.parties, 2)
    absent.know(world.channel)
    turn = absent.turn(world.now)
    stolen = replace(child, outputs=(Output(19_000, PEER_SCRIPT),))
    for spent in (
        spent_of(stolen, 20_000),
        spent_of(replace(child, inputs=child.inputs[1:]), 1),
        spent_of(child, 400_000),
    ):
        assert not absent.claiming.recognises(spent, turn)
    assert absent.claiming.recognises(spent_of(child, child.fee_sats() - 330), turn)
    assert Watcher(world.parties, 2, absent.records).claiming.recognises(spent_of(child, 1), turn)


def test_only_our_live_commitment_or_a_close_with_a_valid_signature_is_stored(world):
    parties, channel = world.parties, world.fund()
    ours = parties.commitment(channel, is_ours=True)
    for tx in (
        ours.witnessed(()),
        ours.witnessed((bytes(64),)),
        ours.witnessed((*ours.inputs[0].witness, b"\x50annex")),
        replace(ours, inputs=(replace(ours.inputs[0], script_sig=b"\x51"),)),
        replace(parties.close(channel), locktime=1),
        parties.commitment(channel, is_ours=True, number=2),
        parties.commitment(channel, is_ours=False),
    ):
        assert world.publish(tx)[0].tag == ClaimTag.PUBLISHED
    member = world.members[0]
    for order in (Publish(channel.id, b"junk"), Publish(bytes(32), ours.to_bytes())):
        assert member.obey(order, world.now).tag == ClaimTag.PUBLISHED
    assert (member.records, member.claiming.has_commitment(channel.id)) == ([], False)
    for _ in range(2):
        assert world.publish(parties.commitment(channel, is_ours=True))[0] == Done()
    assert (len(member.records), member.claiming.has_commitment(channel.id)) == (1, True)


def test_a_claim_is_stored_only_as_the_member_builds_it(world):
    closed_by_peer(world)
    world.lead(1)
    [claim], member = world.broadcast(), Watcher(world.parties, 0)
    world.members[0] = member
    world.set()
    world.look()
    signature, *proof = claim.inputs[0].witness
    for tx in (
        claim.witnessed(()),
        claim.witnessed((bytes(64), *proof)),
        claim.witnessed((signature, proof[0], altered(proof[1], -1))),
        replace(claim, outputs=(Output(claim.outputs[0].sats, PEER_SCRIPT),)),
        replace(claim, outputs=(Output(10**9, world.parties.wallet_script),)),
    ):
        assert world.publish(tx)[0].tag == ClaimTag.PUBLISHED
    assert member.records == []
    assert (world.publish(claim)[0], world.broadcast()) == (Done(), [claim])


def test_versions_that_cannot_replace_the_held_claim_are_not_stored(world):
    claim = closed_by_peer(world)
    world.lead(1)
    for fee_sats in (200, claim.fee_sats + 128):
        world.lead(says=lambda member, claims, fee_sats=fee_sats: [replace(claim, fee_sats=fee_sats)])
    assert len(world.members[0].records) == 1


def test_a_peer_cannot_fill_the_disk_with_closes_that_each_pay_a_little_more(world):
    channel = world.fund()
    for fee_sats in (*range(500, 520), 625):
        world.publish(world.parties.close(channel, fee_sats))
    assert len(world.members[0].records) == MAX_CLOSES + 1
    assert [tx.fee_sats() for tx in world.broadcast()] == [501, 502, 503, 625]


def test_many_closes_displace_no_commitment_and_a_restart_from_the_needed_records_loses_nothing(world):
    channel, member = world.fund(), world.members[0]
    world.publish(world.parties.commitment(channel, is_ours=True))
    for fee_sats in (500, 600, 700, 800, 900, 400):
        world.publish(world.parties.close(channel, fee_sats))
    held = world.broadcast()
    assert [tx.fee_sats() for tx in held] == [244, 600, 700, 800, 900]
    needed = [record for record in member.records if member.claiming.needs(record)]
    assert (len(member.records), len(needed)) == (2 + MAX_CLOSES, 1 + MAX_CLOSES)
    world.members[0] = Watcher(world.parties, 0, needed)
    world.set()
    assert world.broadcast() == held
    member.know(used_ids=(channel.id,))
    assert not any(map(member.claiming.needs, member.records))
    assert member.claiming.chain_work().held == {}
