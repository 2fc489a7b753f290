# tier: quick
"""For each rule that rests on a member's own view of the chain, a hostile host that only this rule stops."""

from functools import cache

from msgspec.structs import replace
from worlds.channel_chain import Parties
from worlds.channel_htlcs import HtlcWatchers, htlc
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of, whole

from cluster.features.channels.protocol.members.orders import Publish, Refused
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, SignClaim
from lightning import standing
from lightning.claims import ClaimTag, ClaimTx
from lightning.htlc_duties import HtlcOutputs
from lightning.log.tags import Tag
from lightning.values import Refusal
from tests.lightning.attacks import test_attack_false_funding as false_funding

parties = cache(Parties)


def obeyed(world, index, order):
    if isinstance(reply := world.members[index].obey(order, world.now), Refused):
        raise Refusal(reply.tag, reply.reason)
    return reply


def signed(world, claim):
    """Return the transaction that members 0 and 1 sign for a claim."""
    nonces = tuple(obeyed(world, i, AskClaimNonces(claim, (0, 1))).nonces for i in (0, 1))
    [built] = {obeyed(world, i, SignClaim(claim, nonces)).built for i in (0, 1)}
    return ClaimTx.read(built).tx


def closed_by_the_peer(world):
    world.feerate = 2_500
    world.open()
    world.close_by(is_ours=False)
    return world.report().claims[-1]


def believe_in_another_coin_than_the_agreed_one(world):
    funding = false_funding.funding(world, "amount")
    if not false_funding.is_stated(world, funding, [funding]):
        assert world.report().views[0].is_wrong_coin
        raise Refusal(Tag.FUNDED, "the host shows this tag for such a view")


def block_justice_by_a_false_clue(world):
    """Member 1 slept through the revoked HTLC, and keeps the first description of it that it believes."""
    world.revoke(htlc(True, 0, 900), asleep=(1, 2))
    [claim] = [each for each in world.report().claims if each.htlcs]
    false = replace(claim, htlcs=(replace(claim.htlcs[0], payment_hash=bytes(32)),))
    obeyed(world, 1, AskClaimNonces(false, (0, 1)))
    world.lead(answers=lambda member, order, reply: None if member == 2 else reply)
    assert claim.vout not in [tx.inputs[0].vout for tx in world.broadcast()]


def tie_up_an_exit_coin_in_a_sweep(world):
    [coin] = world.give(50_000)
    tx = signed(world, replace(closed_by_the_peer(world), fee_coins=(coin,)))
    assert coin in [spend.outpoint for spend in tx.inputs]


def burn_our_balance_as_the_fee_of_its_sweep(world):
    assert signed(world, replace(closed_by_the_peer(world), fee_sats=90_000)).fee_sats() == 90_000


def end_an_exit_by_a_commitment_without_a_signature(world):
    channel = world.fund()
    unsigned = world.parties.commitment(channel, is_ours=True).witnessed((bytes(64),))
    obeyed(world, 0, Publish(channel.id, unsigned.to_bytes()))
    assert world.members[0].claiming.has_commitment(channel.id)


def agree_to_any_coin(patch):
    patch.setattr(standing, "is_agreed_coin", lambda trace: trace.funding is not None)


def believe_any_clue(patch):
    patch.setattr(HtlcOutputs, "fits", lambda *_: True)


ATTACKS = [
    Attack(Tag.FUNDED, believe_in_another_coin_than_the_agreed_one, agree_to_any_coin),
    Attack(ClaimTag.DUTY, block_justice_by_a_false_clue, believe_any_clue),
    Attack(ClaimTag.INPUTS, tie_up_an_exit_coin_in_a_sweep),
    Attack(ClaimTag.FEE_RANGE, burn_our_balance_as_the_fee_of_its_sweep),
    Attack(ClaimTag.PUBLISHED, end_an_exit_by_a_commitment_without_a_signature),
]


@each_of(ATTACKS)
def test_only_its_rule_on_the_chain_stops_the_attack(attack, tmp_path_factory):
    def strike():
        attack.prepare(HtlcWatchers(parties(), tmp_path_factory.mktemp("scan")))

    check_only_its_rule_stops(whole(attack.tag, strike, attack.remove))
