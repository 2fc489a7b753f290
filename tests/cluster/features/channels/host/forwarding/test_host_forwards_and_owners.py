# tier: all
"""An open forward ends rightly although the owners freeze the wallet, rescue it or change its members."""

import pytest
from worlds.channel_changes import Changing
from worlds.channel_members import HOST
from worlds.forwarding_host import FEE_MSAT, MSAT, Forwarding, Router
from worlds.rescuing import RESCUE

from cluster.protocol.members.nodes import Exit
from cluster.signer.node.owner_commands import Answer, Freeze
from cluster.signer.peers.catch_up import CatchUp
from lightning.bolt3.tx import Tx
from lightning.log.receiving import EXIT_BLOCKS
from lightning.onion.codes import Code
from policy.judging.lightning.channel_tags import EXIT_COIN
from taproot import Payment, build_psbt

LARGE_MSAT = 120_000_000


class WithNewMembers(Forwarding, Changing):
    pass


def freeze(world):
    for name in world.node_names:
        world.answer(name, Freeze(world.wallet.wallet_id))


def take_downstream(world, sent):
    world.blocks.offer(world.down.commitment_tx())
    world.blocks.offer(world.down.success_tx(sent.preimage))
    world.mine()


def check_claimed_upstream(world, sent):
    """Check that members exit the incoming channel and take its HTLC before that expires."""
    forward = world.member("node0").membership.state.forwards[0].forward
    world.mine(forward.incoming.expiry - EXIT_BLOCKS - world.blocks.tip)
    funding, pool = (world.up.terms.txid, world.up.terms.vout), lambda: world.blocks.mempool.values()
    assert world.run(lambda: any(tx.inputs[0].outpoint == funding for tx in pool()), ms=600_000)
    world.mine()
    assert world.run(lambda: any(sent.preimage in tx.inputs[0].witness for tx in pool()), ms=600_000)


@pytest.mark.parametrize("is_paid", [True, False])
def test_a_freeze_lets_the_open_forward_end(is_paid):
    world = Router()
    sent = world.held()
    freeze(world)
    late = world.offer()
    world.wait(lambda: late.result == Code.TEMPORARY_CHANNEL_FAILURE)
    world.down.release(fail=not is_paid)
    world.wait_quiet()
    assert sent.result == (sent.preimage if is_paid else Code.MPP_TIMEOUT)
    assert sum(world.gains_msat()) == is_paid * FEE_MSAT


def test_members_that_have_not_caught_up_close_a_channel(monkeypatch):
    world = Router()
    monkeypatch.setattr(CatchUp, "may_ripen", lambda *_: False)
    world.down.shut_down()
    world.wait(lambda: world.down.closes and world.blocks.mempool)


def test_members_that_have_not_caught_up_freeze_exit_and_claim(monkeypatch):
    world = Router().listen()
    sent = world.held(LARGE_MSAT)
    monkeypatch.setattr(CatchUp, "may_ripen", lambda *_: False)
    freeze(world)
    assert all(world.node(name).judge.frozen(world.wallet.wallet_id) for name in world.node_names)
    world.stop(HOST)
    take_downstream(world, sent)
    check_claimed_upstream(world, sent)


def test_a_rescue_leaves_the_coins_with_which_frozen_members_claim_alone():
    world = Router().listen()
    rule = f'\nrescue: {{to: "script:{RESCUE.hex()}", fee: 5_000sat}}\nchannels:\n'
    world.edit_policies(lambda text: text.replace("\nchannels:\n", rule))
    sent = world.held(LARGE_MSAT)
    freeze(world)

    def rescue(coin):
        payments = [Payment(RESCUE, coin.amount_sats - 500)]
        view = world.request(
            world.wallet, build_psbt(world.wallet.public, coins=[coin], payments=payments, fee_sats=500)
        )
        world.run(ms=3_000)
        return view

    # The small coin would pay for both exits, were no forward open.
    small, large = sorted(world.coins(), key=lambda coin: coin.amount_sats)
    refused = rescue(large)
    assert not refused.final and EXIT_COIN in str(refused)
    allowed = rescue(small)
    for name in world.node_names:
        world.answer(name, Answer(allowed.subject.request_id, True))
    world.wait(lambda: allowed.final)
    world.blocks.offer(Tx.parse(allowed.final.tx))
    world.stop(HOST)
    take_downstream(world, sent)
    assert small not in world.coins()
    check_claimed_upstream(world, sent)


def test_new_members_claim_a_forward_that_the_old_ones_have_paid():
    world = WithNewMembers(3, 4, books=2).with_one_peer()
    sent = world.held(LARGE_MSAT)
    world.deal("node3")
    world.is_peer_up = False
    world.cut()
    take_downstream(world, sent)
    world.wait(lambda: world.state.epoch and world.state.retiring is None)
    world.settle(3_000)
    for name in ("node2", "node3"):
        world.stop(name)
    check_claimed_upstream(world, sent)


def test_a_peer_that_holds_a_forward_delays_a_change_of_members_only_until_its_timeout():
    world = WithNewMembers(3, 4, books=2).with_one_peer()
    sent = world.held(LARGE_MSAT)
    world.deal("node3", way=Exit.LOST)
    world.run(ms=3_000)
    for _ in range(2):
        [paying] = world.up.pay(world.invoice(MSAT).invoice, world.blocks.tip + 147)
        assert world.run(lambda key=paying: isinstance(world.up.results.get(key), bytes), ms=3_000)
    assert not world.state.epoch
    world.mine(82)
    for _ in range(8):
        if not world.run(lambda: world.state.epoch, ms=6_000):
            world.mine(6)
    world.resume()
    world.wait(lambda: sent.result == Code.PERMANENT_CHANNEL_FAILURE)
    assert world.hosted().parts.channels[world.ids[world.up]].takes_htlcs
