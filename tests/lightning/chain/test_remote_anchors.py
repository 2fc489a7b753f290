# tier: ci
"""If a commitment of the peer keeps ours out of the mempool, members pay for it as they would for ours."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_chain import _THEIR_SEED, NUMBER, PEER_SCRIPT, Parties, Watcher, point_of
from worlds.channel_htlcs import HtlcWatchers, balances_with, htlc

from chain.source import NoEvidence, NotTaken
from cluster.features.channels.process.watch import _broadcast
from cluster.features.channels.protocol import fair_shares
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, ClaimParts, SignClaim
from cluster.signer.judge.chain_report import Spent
from curve import schnorr_verify
from lightning.bolt3.tx import Tx
from lightning.claim_fees import fee_coins_of
from lightning.claims import ClaimTag
from lightning.duties import is_anchor_child
from lightning.log.state import TheirCommitment
from lightning.views import ClaimKind

HTLC_SATS = 20_000


class Race(HtlcWatchers):
    """Members that exit. Their backend takes only the commitment `first`, and its children without a `bad` coin."""

    def __init__(self, parties, folder, our_feerate=None):
        super().__init__(parties, folder)
        self.feerate, self.child, self.bad = 2_500, None, None
        self.coins = self.give(50_000, 60_000)
        channel = self.open(htlc(False, 0, 60, HTLC_SATS))
        settled = balances_with(ours_sats=100_000 + HTLC_SATS)
        self.set(
            theirs=(*channel.theirs, TheirCommitment(NUMBER + 1, point_of(_THEIR_SEED, NUMBER + 1), settled))
        )
        self.theirs = [
            parties.commitment(channel, is_ours=False, number=each.number, balances=each.balances)
            for each in self.channel.theirs
        ]
        [ours] = channel.ours
        balances = replace(ours.balances, feerate=our_feerate or ours.balances.feerate)
        self.set(ours=(replace(ours, balances=balances),))
        self.ours, self.first = parties.commitment(channel, is_ours=True, balances=balances), self.theirs[0]
        self.publish(self.ours)

    def sender(self, *, is_urgent):
        return self

    def offer(self, raw):
        tx = Tx.parse(raw)
        if self.first.txid() not in (tx.txid(), tx.inputs[0].txid) or self.bad in fee_coins_of(tx):
            raise NoEvidence("the peer did not have it in time")
        self.child = next(held for held in self.broadcast() if held.txid() == tx.txid())

    def offer_package(self, parent, child):
        raise NotTaken("no packages")

    def send(self):
        """Broadcast, and return the failure that the owner hears of."""
        followed = SimpleNamespace(scan=self.scan, offers={}, refused=self.refused)
        _broadcast(self, self.chain.follow(), followed, self.members[0].claiming.chain_work())
        self.look()
        return followed.offers[self.channel.id].failure

    def act(self, blocks=0, **how):
        for step in range(2 + blocks):
            self.mine(empty=int(step >= 2))
            self.lead(**how)
            self.send()

    def remote_claims(self):
        self.send()
        return [claim for claim in self.report().claims if claim.vout is not None]

    def ask(self, claim, member=0):
        return self.members[member].obey(AskClaimNonces(claim, (0, 1)), self.now)


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    return Race(parties, tmp_path)


@pytest.mark.parametrize("which", [0, 1])
def test_either_live_commitment_of_the_peer_gets_a_child_when_ours_is_refused(world, which):
    parent = world.first = world.theirs[which]
    world.act()
    child, anchor = world.child, world.child.inputs[0]
    assert schnorr_verify(parent.outputs[anchor.vout].script[2:], child.digest(), anchor.witness[0])
    assert (
        1000 * (parent.fee_sats() + child.fee_sats()) // (parent.weight() + child.weight()) == world.feerate
    )
    world.mine(parent)
    assert not world.broadcast() and ClaimKind.TO_REMOTE in world.kinds()


def test_nothing_more_is_signed_while_ours_is_taken(world):
    world.first = world.ours
    world.act(2)
    assert len(world.broadcast()) == 2


def test_children_without_a_parent_cause_no_warning_and_no_doubt_about_coins(world):
    world.act()
    world.first = world.ours
    assert (world.send(), world.refused, len(world.broadcast())) == ("", {}, 4)


def test_all_children_share_one_coin_and_their_fee_grows_to_half_of_the_htlc(world):
    world.act(14)
    assert {coin for tx in world.broadcast() for coin in fee_coins_of(tx)} == {world.coins[0]}
    assert 0.45 * HTLC_SATS < world.child.fee_sats() <= HTLC_SATS // 2


@pytest.mark.parametrize("is_ours_first", [True, False])
def test_a_high_rate_in_our_commitment_does_not_keep_the_limit_from_growing(parties, tmp_path, is_ours_first):
    world = Race(parties, tmp_path, our_feerate=12_500)
    world.first = world.ours if is_ours_first else world.first
    world.act(20)
    assert world.child.inputs[0].txid == world.first.txid()
    assert 0.45 * HTLC_SATS < world.child.fee_sats() <= HTLC_SATS // 2


def test_another_channel_keeps_its_own_coin(world):
    world.act()
    other = world.open()
    world.publish(world.parties.commitment(other, is_ours=True), other)
    assert [it.fee_coins for it in world.report().claims if it.channel == other.id] == [(world.coins[1],)]


def test_a_refused_coin_is_replaced(world):
    world.bad = world.coins[0]
    world.act(2)
    assert fee_coins_of(world.child) == [world.coins[1]]


def test_a_leader_cannot_raise_the_limit_with_children_that_no_block_could_have(world):
    claim = world.remote_claims()[0]
    world.act(6, says=lambda _, claims: [it for it in claims if it.vout is not None])
    assert world.ask(replace(claim, fee_sats=3 * claim.fee_sats)).tag == ClaimTag.FEE_RANGE


def test_no_child_is_signed_without_an_exit_or_for_another_transaction(world):
    claim, other = world.remote_claims()
    for change in ({"txid": bytes(32)}, {"vout": other.vout}, {"vout": None}):
        assert world.ask(replace(claim, **change)).tag == ClaimTag.DUTY
    world.members[0] = Watcher(world.parties, 0)
    world.set()
    world.look()
    assert world.ask(claim).tag == ClaimTag.DUTY


def test_each_child_has_its_own_nonces_which_sign_once_also_without_a_refusal(world):
    claims = world.remote_claims()
    world.refused.clear()
    world.look()
    claims += world.report().claims
    orders = [SignClaim(it, tuple(world.ask(it, member).nonces for member in (0, 1))) for it in claims]
    orders += [replace(it, claim=replace(it.claim, fee_sats=it.claim.fee_sats + 1)) for it in orders]
    replies = [type(world.members[0].obey(order, world.now)) for order in orders]
    assert replies == [ClaimParts] * 3 + [Refused] * 3


def test_an_uncertified_commitment_does_not_displace_the_certified_one(world):
    made_up = replace(world.channel.theirs[0], balances=balances_with())
    world.set(theirs=(*world.channel.theirs, made_up))
    assert {claim.txid for claim in world.remote_claims()} == {tx.txid() for tx in world.theirs}


def test_a_member_that_knows_no_such_duty_holds_up_nothing(world):
    def answers(member, order, reply):
        is_unknown = member == 0 and isinstance(order, AskClaimNonces) and order.claim.vout is not None
        return Refused(ClaimTag.DUTY, "no") if is_unknown else reply

    world.act(answers=answers)
    assert len(world.broadcast()) == 4


def test_a_restart_keeps_the_children(world):
    world.act(1)
    before, member = world.broadcast(), world.members[0]
    world.members[0] = Watcher(world.parties, 0, filter(member.claiming.needs, member.records))
    world.set()
    assert world.broadcast() == before


def test_a_member_that_slept_takes_only_a_true_child_for_no_theft(world):
    world.act()
    child = world.child.witnessed((), ())
    theft = replace(child, outputs=(replace(child.outputs[0], script=PEER_SCRIPT),))
    cases = (child, child.fee_sats()), (child, 60_001), (theft, child.fee_sats())
    assert [is_anchor_child(world.parties.group, world.channel, *it) for it in cases] == [True, False, False]


def test_a_child_is_no_theft_after_the_peer_has_revoked_its_commitment(world):
    world.act()
    child, sleeper = world.child.witnessed((), ()), Watcher(world.parties, 0)
    world.members[0] = sleeper
    world.set(theirs=world.channel.theirs[1:])
    world.mine(world.first, world.child)
    theft = replace(child, outputs=(replace(child.outputs[0], script=PEER_SCRIPT),))
    of_another_output = replace(child, inputs=(replace(child.inputs[0], vout=2), child.inputs[1]))
    cases = (theft, 1_000), (of_another_output, 1_000), (child, 60_001), (child, child.fee_sats())
    spends = [Spent(tx.txid(), tx.to_bytes(), (), sats, 0, ()) for tx, sats in cases]
    assert [sleeper.claiming.recognises(it, sleeper.turn(world.now)) for it in spends] == [False] * 3 + [True]


def test_a_leader_cannot_keep_further_coins_from_another_channel_with_these_children(world):
    def with_other_coin(_, claims):
        return [it if it.vout is None else replace(it, fee_coins=(world.coins[1],)) for it in claims]

    other = world.open()
    world.act(says=with_other_coin)
    assert fee_coins_of(world.child) == [world.coins[1]]
    world.publish(world.parties.commitment(other, is_ours=True), other)
    [claim] = [it for it in world.report().claims if it.channel == other.id]
    assert claim.fee_coins == (world.coins[1],) and not isinstance(world.ask(claim), Refused)
    del world.refused[world.coins[0]]
    [third] = world.give(70_000)
    assert [it.fee_coins for it in world.report().claims if it.channel == other.id] == [(third,)]


def test_children_that_nobody_signs_crowd_no_claim_out_of_a_report(world, monkeypatch):
    monkeypatch.setattr(fair_shares, "MAX_CHANNELS", 1)
    world.send()
    other = world.open()
    world.publish(world.parties.commitment(other, is_ours=True), other)
    assert [it.channel for it in world.report().claims] == [world.channel.id, other.id, world.channel.id]
