"""HTLCs on every kind of commitment, from the members' view of the chain to the coins in the wallet."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import _OUR_SEED, NUMBER, OUR_DELAY, PEER_SCRIPT, Blocks, Parties, Watcher, point_of
from worlds.channel_htlcs import HtlcWatchers, balances_with, htlc, preimage

from assent.demo.regtest import RegtestChain
from cluster.features.channels.protocol.members.payment_orders import ShowPreimage
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, Nonces
from cluster.signer.judge.chain_report import Spent
from lightning import claims
from lightning.bolt3.tx import Output
from lightning.claims import ClaimTag
from lightning.htlc_deadlines import GIVE_UP_BLOCKS, overdue
from lightning.htlc_duties import transactions_before
from lightning.log.events import LockOpened
from lightning.log.state import Settle, Stage
from lightning.log.steps import Entry, FactKind, Offered, Take
from lightning.terms import Balances
from lightning.values import MAX_HTLCS
from lightning.views import ClaimKind
from policy.judging.lightning.exit_coins import htlcs_cost_sats

FAR = 1_000


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    return HtlcWatchers(parties, tmp_path)


@pytest.fixture
def validated(parties, tmp_path):
    """Members on a chain whose blocks Bitcoin Core's code validates."""
    with RegtestChain(tmp_path / "kernel") as kernel:
        yield HtlcWatchers(parties, tmp_path, Blocks(kernel))


def tag_of(world, claim, member=0, **changes):
    reply = world.members[member].obey(AskClaimNonces(replace(claim, **changes), (0, 1)), world.now)
    return None if isinstance(reply, Nonces) else reply.tag


def second_level(world, member=0):
    return [claim for claim in world.report(member).claims if claim.kind.is_second_level]


def test_htlcs_on_our_commitment_reach_the_wallet_through_the_second_level(validated):
    world = validated
    world.give(30_000)
    expiry = world.chain.height + 5
    world.open(htlc(False, 0, FAR), htlc(False, 1, FAR), htlc(True, 2, expiry), htlc(True, 3, expiry))
    world.close_by(is_ours=True)
    assert world.report().views[0].waiting_sats == 180_000 - 418 - 660
    [success] = mined = world.claim()
    assert (len(success.inputs), success.locktime) == (3, 0)
    world.mine(empty=expiry - world.chain.height - 1)
    assert world.kinds() == []
    world.mine(empty=1)
    mined += world.claim()
    assert (len(mined[1].inputs), mined[1].locktime) == (3, expiry)
    world.mine(empty=4)
    assert world.fates() == {}
    world.mine(empty=1)
    assert world.fates() == {2: False, 3: False}
    world.mine(empty=OUR_DELAY - 6)
    assert world.kinds() == [ClaimKind.DELAYED] + [ClaimKind.SECOND_DELAYED] * 4
    sweeps = world.claim()
    assert world.returned_sats() == 210_000 - 418 - 660 - sum(tx.fee_sats() for tx in mined + sweeps)
    view = world.report().views[0]
    assert (view.waiting_sats, view.returned_sats) == (0, sum(tx.outputs[0].sats for tx in sweeps))


def test_htlcs_on_the_peers_commitment_are_claimed_and_timed_out(validated):
    world = validated
    expiry = world.chain.height + 4
    world.open(htlc(False, 0, FAR), htlc(True, 1, expiry), htlc(True, 2, FAR), htlc(True, 3, FAR, sats=300))
    theirs = world.close_by(is_ours=False)
    assert world.kinds() == [ClaimKind.TO_REMOTE, ClaimKind.REMOTE_SUCCESS]
    world.claim()
    assert world.kinds() == []
    world.mine(world.peer_second_level(theirs, [out for out in theirs.htlcs if out.htlc.id == 2]))
    assert world.kinds() == [ClaimKind.REMOTE_TIMEOUT]
    world.claim()
    world.mine(empty=5)
    assert world.fates() == {1: False, 2: True, 3: False}
    assert 138_000 < world.returned_sats() == world.report().views[0].returned_sats


def test_the_coins_that_the_wallet_keeps_pay_for_the_most_htlcs_in_one_block(validated):
    world, world.feerate = validated, 2_500
    world.give(*[htlcs_cost_sats(MAX_HTLCS, 0, 10_000) // 3 + 1_000] * 3)
    world.open(*(htlc(False, n, FAR) for n in range(MAX_HTLCS)))
    world.close_by(is_ours=True)
    [success] = world.claim(seconds=1)
    assert (len(success.inputs), world.kinds()) == (MAX_HTLCS + 3, [])


def test_a_channel_is_resolved_only_when_its_second_level_is_swept(world):
    world.give(30_000)
    world.open(
        htlc(False, 0, FAR),
        balances=Balances(0, 980_000_000, 253, (htlc(False, 0, FAR),)),
        we_fund=False,
        stage=Stage.CLOSED,
    )
    world.close_by(is_ours=True)
    world.claim()
    world.mine(empty=200)
    assert (world.facts(), world.kinds()) == ([], [ClaimKind.SECOND_DELAYED])
    world.claim()
    world.mine(empty=99)
    assert world.facts() == [FactKind.RESOLVED]


def test_a_locked_htlc_keeps_its_channel_and_is_claimed_once_its_preimage_is_shown(world):
    world.open(htlc(False, 0, FAR), known=False, stage=Stage.CLOSED)
    world.close_by(is_ours=False)
    world.claim()
    world.mine(empty=200)
    member, count = world.members[0], len(world.members[0].records)
    member.obey(ShowPreimage(preimage(9)), world.now)
    assert (world.facts(), world.kinds(), len(member.records)) == ([], [], count)
    for _ in range(2):
        member.obey(ShowPreimage(preimage(0)), world.now)
    assert (member.claiming.preimages_for_log(), len(member.records)) == ((preimage(0),), count + 1)
    world.members[0] = Watcher(world.parties, 0, list(filter(member.claiming.needs, member.records)))
    world.set()
    world.look()
    [claim] = world.claim(2)
    assert preimage(0) in claim.inputs[0].witness
    member.know()
    assert not member.claiming.needs(member.records[-1])


def test_a_claim_that_loses_an_input_to_the_peer_is_rebuilt_at_the_fee_rate_it_had_reached(world):
    world.feerate, expiry = 1_000, world.chain.height + 9
    world.give(90_000)
    world.open(htlc(False, 0, expiry, 100_000), htlc(False, 1, expiry + 30, 100_000))
    ours = world.close_by(is_ours=True)
    while world.chain.height < expiry - 1:
        world.lead()
        world.mine(empty=1)
    [before] = world.broadcast()
    world.mine(world.peer_takes(ours, [out for out in ours.htlcs if out.htlc.id == 0]))
    assert world.broadcast() == []
    [after] = world.claim()
    assert (len(before.inputs), len(after.inputs)) == (3, 2)
    assert after.fee_sats() / after.weight() > 0.99 * before.fee_sats() / before.weight() > 2


def test_expired_and_small_htlcs_wait_and_no_leader_gets_them_signed_first(world):
    world.give(50_000)
    world.open(htlc(False, 0, 5), htlc(False, 1, FAR, 2_000), htlc(False, 2, FAR), htlc(False, 3, FAR))
    world.close_by(is_ours=True)
    [claim] = second_level(world)
    assert tag_of(world, claim, htlcs=claim.htlcs[:1]) == ClaimTag.DUTY
    assert tag_of(world, claim, fee_coins=()) == ClaimTag.INPUTS
    taken = [[spend.witness[2][0] - 1 for spend in world.claim()[0].inputs[:-1]] for _ in range(3)]
    assert [sorted(ids) for ids in taken] == [[2, 3], [1], [0]]


@pytest.mark.parametrize("sats", [3_000, 12_499, 12_500, 99_999, 100_000])
def test_larger_htlcs_go_first_in_as_many_transactions_as_the_exit_allows_for(world, sats):
    world.give(50_000)
    sizes = [800_000] + [99_999] * (sats < 99_999)
    others = [htlc(False, 1 + n, FAR, size) for n, size in enumerate(sizes)]
    htlcs = [htlc(False, 0, world.chain.height + 60, sats), *others]
    world.open(*htlcs, balances=balances_with(*htlcs, ours_sats=20_000))
    world.close_by(is_ours=True)
    *before, own = (world.claim()[0] for _ in range(transactions_before(sats) + 1))
    assert [tx for tx in (*before, own) if preimage(0) in tx.to_bytes()] == [own]


def test_a_claim_with_a_deadline_takes_the_last_coin_from_one_that_can_wait(world):
    [coin] = world.give(50_000)
    world.open(htlc(True, 0, 5, 30_000), htlc(False, 1, world.chain.height + 100), known=False)
    world.close_by(is_ours=True)
    [timeout] = second_level(world)
    world.lead()
    assert [tx.locktime for tx in world.broadcast()] == [5]
    world.members[0].obey(ShowPreimage(preimage(1)), world.now)
    assert (tag_of(world, timeout), tag_of(world, timeout, 1)) == (ClaimTag.INPUTS, None)
    assert [(claim.kind, claim.fee_coins) for claim in second_level(world)] == [
        (ClaimKind.HTLC_SUCCESS, (coin,))
    ]


def test_a_small_claim_with_an_earlier_deadline_does_not_keep_the_coin_from_a_large_one(world):
    world.give(50_000)
    channels = world.open(htlc(False, 0, FAR, 1_000)), world.open(htlc(False, 1, FAR + 1))
    world.close_by(is_ours=True)
    world.lead()
    world.close_by(is_ours=True, channel=channels[1])
    assert [claim.channel for claim in second_level(world)] == [channels[1].id]


@pytest.mark.parametrize(
    "small", [htlc(True, 0, 5, 1_000), htlc(False, 0, 5, 1_000), htlc(False, 0, FAR, 1_000)]
)
def test_a_small_claim_that_is_not_mined_does_not_keep_the_coin_from_another_exit(world, small):
    world.feerate, [coin] = 2_000, world.give(50_000)
    _, other = world.open(small), world.open()
    world.close_by(is_ours=True)
    world.lead()
    assert len(world.broadcast()) == 1
    world.publish(world.parties.commitment(other, is_ours=True), other)
    assert [(claim.kind, claim.fee_coins) for claim in world.report().claims] == [(ClaimKind.ANCHOR, (coin,))]


def test_a_small_timeout_with_an_earlier_expiry_does_not_hold_up_a_large_one(world):
    world.give(50_000)
    world.open(htlc(True, 0, 5, 1_000), htlc(True, 1, 6))
    world.close_by(is_ours=True)
    assert [world.claim()[0].locktime for _ in range(2)] == [6, 5]


@pytest.mark.parametrize("is_ours", [True, False])
@pytest.mark.parametrize(("sats", "exits"), [(2_999, False), (3_000, True)])
def test_only_an_htlc_beyond_dust_forces_an_exit(world, is_ours, sats, exits):
    world.open(htlc(is_ours, 0, 5, sats))
    assert bool(overdue(world.members[0].membership.state, FAR)) == exits


@pytest.mark.parametrize("is_ours", [True, False])
def test_a_small_htlc_that_nobody_takes_is_gone_before_its_channel_is_resolved(world, is_ours):
    expiry = world.chain.height + 300
    small = htlc(True, 0, expiry, 400)
    world.open(small, balances=balances_with(small, ours_sats=0), we_fund=False, stage=Stage.CLOSED)
    world.close_by(is_ours=is_ours)
    world.mine(empty=expiry + GIVE_UP_BLOCKS - 1 - world.chain.height - 1)
    assert world.facts() == []
    world.mine(empty=2)
    assert world.facts() == [FactKind.HTLC_GONE]
    world.mine(empty=100)
    assert FactKind.RESOLVED in world.facts()


def test_only_a_small_htlc_is_gone_while_its_timeout_is_not_mined(world):
    world.open(htlc(True, 0, 5, 2_999), htlc(True, 1, 5, 3_000))
    world.close_by(is_ours=False)
    world.mine(empty=GIVE_UP_BLOCKS)
    assert world.fates() == {0: False}


def test_coins_that_cannot_pay_the_bid_for_an_htlc_success_pay_what_they_can(world):
    world.feerate = 25_000
    world.give(20_000)
    world.open(htlc(False, 0, FAR, 500_000))
    world.close_by(is_ours=True)
    assert len(world.report().warnings) == 1
    assert [tx.fee_sats() for tx in world.claim()] == [20_000 - claims.DUST_SATS]


def test_the_owner_hears_when_no_coin_can_pay_for_the_second_level(world):
    world.open(htlc(False, 0, FAR))
    world.close_by(is_ours=True)
    assert (second_level(world), len(world.report().warnings)) == ([], 1)


@pytest.mark.parametrize("feerate", [20_000, 100_000], ids=["the bid takes nearly all", "the bid is more"])
def test_in_a_fee_spike_an_anchor_child_and_the_htlc_success_share_the_coins(world, feerate):
    world.feerate = feerate
    world.give(40_000)
    channel = world.open(htlc(False, 0, world.chain.height + 36, 500_000))
    world.publish(world.parties.commitment(channel, is_ours=True))
    assert len(world.report().warnings) == 1
    assert [tx.fee_sats() for tx in world.claim()[1:]] == [20_000]
    assert [tx.fee_sats() for tx in world.claim()] == [20_000]


def test_an_anchor_child_rises_towards_an_expiry_but_only_to_half_of_what_expires(world):
    world.feerate = 1_000
    world.give(400_000)
    channel = world.open(htlc(False, 0, world.chain.height + 36))
    world.publish(world.parties.commitment(channel, is_ours=True))
    fees = []
    for _ in range(12):
        world.lead()
        fees.append(world.broadcast()[1].fee_sats())
        world.mine(empty=1)
    assert fees == sorted(fees)
    assert 5 * fees[0] < fees[-1] <= 10_000


def test_a_commitment_with_nothing_of_ours_but_an_htlc_gets_an_anchor_child(world):
    world.feerate, incoming = 1_000, htlc(False, 0, FAR)
    world.give(50_000)
    channel = world.open(incoming, balances=balances_with(incoming, ours_sats=0), we_fund=False)
    world.publish(world.parties.commitment(channel, is_ours=True))
    assert world.kinds() == [ClaimKind.ANCHOR]


def test_a_member_that_never_saw_a_second_level_recognises_it_and_nothing_else(world):
    world.give(50_000)
    channel = world.open(htlc(False, 0, FAR))
    world.close_by(is_ours=True)
    [tx], absent = world.claim(), Watcher(world.parties, 2)
    absent.know(channel)

    def recognises(tx, leaving_sats=500):
        spent = Spent(tx.txid(), tx.to_bytes(witness=False), (), leaving_sats, 0, ())
        return absent.claiming.recognises(spent, absent.turn(world.now))

    second, change = tx.outputs
    for outputs in (
        (Output(20_000, PEER_SCRIPT), change),
        (second, Output(49_000, PEER_SCRIPT)),
        (second, second, change),
    ):
        assert not recognises(replace(tx, outputs=outputs))
    assert (recognises(tx, 10_001), recognises(tx)) == (False, True)


def hide_commitment(world, *htlcs):
    """Mine a commitment of ours with these HTLCs that only member 0 has opened, and that the log lacks."""
    channel, balances = world.channel, balances_with(*htlcs)
    hidden = world.our_version(channel, NUMBER + 1, balances)
    world.members[0].membership._channels = (replace(channel, ours=(*channel.ours, hidden)),)
    return world.close_by(is_ours=True, number=NUMBER + 1, balances=balances)


def test_one_member_that_knows_our_commitment_gets_its_htlcs_claimed(world):
    world.give(50_000)
    world.open(htlc(False, 0, FAR))
    hide_commitment(world, htlc(False, 0, FAR))
    [claim], [clue] = second_level(world), second_level(world)[0].htlcs
    assert claim.point == point_of(_OUR_SEED, NUMBER + 1)
    for wrong in (
        {"signature": bytes(64)},
        {"signature": None},
        {"expiry": 9},
        {"is_ours": True},
        {"vout": 99},
    ):
        assert tag_of(world, claim, 1, htlcs=(replace(clue, **wrong),)) == ClaimTag.DUTY
    assert len(world.claim(1)) == 1
    world.mine(empty=OUR_DELAY)
    world.claim(1)
    assert world.returned_sats() > 168_000


def test_an_htlc_that_a_commitment_outside_the_log_lacks_is_not_gone(world):
    world.open(htlc(True, 0, FAR))
    hide_commitment(world)
    world.mine(empty=OUR_DELAY)
    world.claim()
    assert [world.fates(member) for member in range(3)] == [{}] * 3


def test_a_preimage_in_an_entry_that_was_only_opened_is_reported(world):
    channel, membership = world.open(htlc(True, 0, FAR)), world.members[0].membership
    offered = Offered(channel.id, (Settle(0, preimage(0)),), None, bytes(32), bytes(66), bytes(66))
    opened = LockOpened(channel, membership.state, Entry(2, None, (Take(offered, bytes(32), None),)))
    membership.promises = membership.promises.after(opened)
    world.mine(empty=1)
    assert world.members[0].claiming.preimages_for_log() == (preimage(0),)


def test_an_htlc_that_the_mined_commitment_never_had_is_gone_at_6_blocks(world):
    world.open(htlc(True, 0, FAR))
    world.set(ours=(world.our_version(world.channel, NUMBER, balances_with()),))
    world.close_by(is_ours=True)
    world.mine(empty=4)
    assert world.fates() == {}
    world.mine(empty=1)
    assert world.fates() == {0: False}


def test_a_reorganised_timeout_is_not_gone_and_its_second_level_is_forgotten(world):
    world.give(50_000)
    world.open(htlc(True, 0, 5))
    ours = world.close_by(is_ours=True)
    [timeout] = world.claim()
    world.mine(empty=4)
    world.chain.undo(5)
    world.mine(empty=6)
    assert (world.fates(), world.broadcast()) == ({}, [timeout])
    world.mine(world.peer_takes(ours, ours.htlcs), empty=OUR_DELAY)
    assert (world.fates(), world.kinds()) == ({0: True}, [ClaimKind.DELAYED])


def test_a_second_level_is_found_by_a_member_that_scans_long_after_it(world, tmp_path):
    world.give(50_000)
    world.open(htlc(False, 0, FAR))
    world.close_by(is_ours=True)
    world.claim()
    world.chain.mine(empty=3_000)
    world.scan = type(world.scan)(tmp_path / "other")
    world.members = [Watcher(world.parties, index) for index in range(3)]
    world.set()
    world.look()
    assert world.kinds() == [ClaimKind.DELAYED, ClaimKind.SECOND_DELAYED]


def test_a_claim_survives_its_encoding_for_the_coordinator(world):
    world.give(50_000)
    world.open(htlc(True, 0, 5))
    world.close_by(is_ours=True)
    built = world.members[0].claiming._approved(*second_level(world))
    assert claims.ClaimTx.read(built.to_bytes()) == built
