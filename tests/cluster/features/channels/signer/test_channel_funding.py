"""What a channel wallet's members sign as ordinary spends, under the built-in policy and on real nodes."""

import pytest
from worlds.channel_gate import CLAIMS_SATS, EXIT_SATS, FEE_SATS, PEER_ID, SATS, GateWorld
from worlds.nested import fresh
from worlds.policed import PolicedWorld
from worlds.spends import RESCUE, STRANGER

from cluster.admin.signing.request_shown import request_shown
from cluster.features.channels.protocol.members.orders import AskAbandon
from cluster.features.channels.signer.funding_gate import OVERDUE_BLOCKS
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.log import NO_ANCHOR
from cluster.signer.node.owner_commands import Freeze
from lightning.views import ChannelView
from policy.judging.lightning import channel_tags as tags
from policy.judging.tags import ASK, CHAIN_FRESH
from taproot import OutPoint, Payment, WalletPath, build_psbt
from taproot.build import Coin

ASKS = (Decision.ASK, (ASK,))
TWO = ("node0", "node1")


def refused(*codes):
    return Decision.REFUSE, codes


def sees(world, monkeypatch, **view):
    """Give every member this view of each channel."""
    for name in world.node_names:
        monkeypatch.setattr(world.member(name).judging.gate, "_views", lambda id_: ChannelView(id_, **view))


@pytest.fixture
def world():
    return GateWorld()


def test_the_real_coordinator_gets_a_funding_signed_without_asking_anybody(world):
    funding = world.pending()
    world.restart("coord")
    view = world.request(world.wallet, funding)
    assert world.run(lambda: view.final is not None)
    assert all(world.member(name).judging.decisions.signed for name in world.node_names)


def test_a_funding_needs_w_signers(world):
    funding = world.pending()
    assert world.sign(funding, TWO) is None
    assert world.sign(funding)


def test_a_large_funding_asks_the_owner_who_sees_the_peer(world):
    funding = world.pending(sats=2_000_001)
    assert world.verdict(funding) == ASKS
    node = world.node("node0")
    (question,) = node.questions(world.now)
    shown = request_shown(node, world.watch.judges["node0"], node.ticket(question.subject), None)
    assert PEER_ID.hex() in question.lines[0]
    assert shown.lines[0] == question.lines[0]
    assert shown.funds_channel == {"sats": 2_000_001, "peer": PEER_ID.hex()}
    assert world.sign(funding, owner=True)


def test_a_funding_is_bound_by_freezes_and_rules_on_clients(world):
    funding = world.pending()
    world.answer("node1", Freeze(world.id))
    assert world.verdict(funding, "node1") == refused(tags.FROZEN)
    world.set_policy("tiers:", "deny: [{name: never, when: {asked_by: client}}]\ntiers:")
    assert world.verdict(funding) == refused("policy-deny")


def test_a_member_that_has_lost_its_anchor_signs_no_funding(world):
    funding = world.pending()
    world.seats["node0"].anchor = NO_ANCHOR
    PolicedWorld.restart(world, "node0")  # `GateWorld` would give it a new anchor
    world.show_chain()
    assert world.verdict(funding) == refused(tags.COUNTERSIGNED)


def test_only_the_client_that_asked_funds_and_only_members_that_approved():
    world = GateWorld(3, 4)
    funding = world.pending(judges=world.node_names[:3])
    assert world.verdict(funding, client="other") == refused(tags.REQUEST)
    assert world.verdict(funding, "node3") == refused(tags.REQUEST)
    assert world.sign(funding)


@pytest.mark.parametrize("is_ours", [False, True])
def test_a_funding_has_no_third_output(world, is_ours):
    script = world.wallet.public.script(WalletPath(0, 1)) if is_ours else STRANGER
    funding = world.begin().fund(world.draft(more=[Payment(script, 10_000)]))
    world.presign()
    assert world.verdict(funding) == refused(tags.FUNDING_OUTPUT)


def test_a_funding_waits_until_its_inputs_are_confirmed(world):
    coin = OutPoint(fresh(), 0)
    funding = world.begin().fund(world.draft([coin]))
    world.presign()
    assert world.verdict(funding) == (Decision.WAIT, (CHAIN_FRESH,))
    world.coins[coin] = 5_000_000
    world.show_chain()
    assert world.node("node0").ticket(world.subject(funding).request_id).judgement.approves


@pytest.mark.parametrize(
    ("change", "decision"), [(EXIT_SATS, Decision.APPROVE), (EXIT_SATS - 1, Decision.REFUSE)]
)
def test_the_change_of_a_funding_counts_as_its_exit_coin(change, decision):
    world = GateWorld(coins=(SATS + FEE_SATS + change,))
    assert world.verdict(world.pending())[0] is decision


def test_a_funding_is_never_bumped_or_replaced_even_after_a_restart(world):
    funding, (coin, *_) = world.pending(), world.coins
    world.give(1_000_000)
    assert world.verdict(world.draft(fee_sats=2 * FEE_SATS)) == refused(tags.FUNDING_OUTPUT)
    assert world.sign(funding)
    world.snapshot("node0")
    world.restart("node0")
    world.show_chain()
    assert world.verdict(world.psbt([coin])) == refused(tags.FUNDING_KEPT)


def test_a_funding_that_was_never_completed_does_not_lock_the_wallet_for_good(world):
    assert world.sign(world.pending())
    world.tip += OVERDUE_BLOCKS
    world.show_chain()
    assert world.sign(world.psbt(world.coins), TWO, owner=True)


def test_an_overdue_funding_is_not_signed(world):
    funding = world.pending()
    world.tip += OVERDUE_BLOCKS
    world.show_chain()
    assert world.verdict(funding) == refused(tags.ABANDONED)


def test_t_members_spend_until_a_channel_needs_an_exit_and_again_once_it_is_closed(world, monkeypatch):
    funding = world.pending()
    spare = world.give(*[1_000_000] * 3)
    assert world.sign(world.psbt(spare[:1]), TWO, owner=True)
    assert world.sign(funding)
    world.mine(funding)
    sees(world, monkeypatch, funding_height=1, closing_height=world.tip - 4)
    assert world.sign(world.psbt(spare[1:2]), TWO, owner=True) is None
    sees(world, monkeypatch, funding_height=1, closing_height=world.tip - 5)
    assert world.sign(world.psbt(spare[2:]), TWO, owner=True)


def test_neither_a_payment_nor_a_rescue_takes_the_last_exit_coin(world):
    funding = world.pending()
    assert world.sign(funding)
    world.mine(funding)
    world.set_policy("change:", f'rescue: {{to: "script:{RESCUE.hex()}", fee: 5_000sat}}\nchange:')
    ((point, sats),) = world.coins.items()
    coins = [Coin(point, sats, WalletPath(0, 0))]
    rescue = build_psbt(
        world.wallet.public, coins=coins, payments=[Payment(RESCUE, sats - 500)], fee_sats=500
    )
    assert world.verdict(rescue) == world.verdict(world.psbt([point])) == refused(tags.EXIT_COIN)
    world.give(EXIT_SATS + CLAIMS_SATS)
    assert world.verdict(world.psbt([point], fee_sats=501)) == ASKS


def test_a_member_without_a_view_of_the_chain_signs_nothing_while_a_channel_is_open(world):
    assert world.sign(world.pending())
    payment = world.psbt(world.give(1_000_000))
    world.restart("node0")
    assert world.verdict(payment) == (Decision.WAIT, (CHAIN_FRESH,))


def test_a_member_that_has_signed_a_funding_never_gives_its_channel_up(world):
    assert world.sign(world.pending())
    assert world.refusal(AskAbandon(world.opening.channel)) == tags.ABANDONED


def test_nor_does_one_that_signed_it_as_a_payment_before_it_knew_the_channels_address(world):
    funding = world.begin().draft()
    assert world.sign(funding, owner=True)
    world.fund(funding)
    assert world.refusal(AskAbandon(world.opening.channel)) == tags.ABANDONED
