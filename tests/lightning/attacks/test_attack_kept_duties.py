"""A host lets members look at the chain first, and only then enters a deadline, a preimage or a secret."""

import pytest
from worlds.hidden_close import Hiding
from worlds.kept_duties import check_kept
from worlds.many_peers import Many

from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.chain import quiet_channels
from cluster.features.channels.signer.chain.claim_view import ClaimView

MSAT = 50_000_000


@pytest.fixture(params=[True, False], ids=["rebuilt", "kept"])
def is_rebuilt(request):
    return request.param


def keep_views(world, monkeypatch, is_rebuilt):
    """Bring no new view of the chain. Without the rule, only a new view rebuilds duties."""
    world._look = lambda name: world._work.update({name: world.member(name).claiming.chain_work()})
    if not is_rebuilt:
        monkeypatch.setattr(ClaimView, "outdate", lambda view: None)


def claimed(world):
    return world.member("node0").claiming.look().pricings(world.channel_id)


def test_a_secret_counts_in_a_channel_that_the_log_calls_open(monkeypatch, is_rebuilt):
    world = Hiding()
    world.confirm_all(world.commitment, world.success)
    keep_views(world, monkeypatch, is_rebuilt)
    world.revoke()
    world.run(ms=2_000)
    assert any(it.duty.source.spend.txid == world.success.txid() for it in claimed(world)) == is_rebuilt


def accepted_without_preimage(world):
    world.tamper = lambda member, order, reply: None if isinstance(order, AskPreimage) else reply
    invoice = world.invoice(MSAT)
    world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    world.wait(lambda: world.member("node0").membership.state.accepted)
    world.run(ms=500)


def test_a_preimage_counts_in_a_channel_that_the_log_calls_open(monkeypatch, is_rebuilt):
    world = Many(2, 3)
    accepted_without_preimage(world.accept())
    world.blocks.offer(world.peer.commitment_tx())
    world.mine(2)
    assert not any(it.duty.kind.is_about_htlcs for it in claimed(world))
    keep_views(world, monkeypatch, is_rebuilt)
    world.tamper = None
    world.wait(lambda: world.member("node0").claiming.preimages.by_hash())
    assert any(it.duty.kind.is_about_htlcs for it in claimed(world)) == is_rebuilt


def test_a_deadline_counts_as_soon_as_a_member_in_the_dark_learns_of_it(monkeypatch, is_rebuilt):
    world = Many().accept()
    world.dark = {"node3"}
    accepted_without_preimage(world)
    world.mine(140)
    member = world.member("node3")
    assert not member.exits.is_wanted(world.channel_id)
    keep_views(world, monkeypatch, is_rebuilt)
    world.dark = set()
    world.wait(lambda: member.membership.state.accepted)
    assert member.claiming.is_overdue(world.channel_id) == is_rebuilt


def test_duties_are_kept_while_another_channel_closes_and_equal_fresh_ones(monkeypatch):
    world, built = Many(2, 3), []
    world.on_message = lambda *_: check_kept(world.member("node0").claiming)
    paying = world.add_peer()
    world.add_peer()
    world.close(force=True)
    world.wait(lambda: world.blocks.mempool)
    world.mine()
    world.run(ms=1_000)
    world.use(paying)
    keep_views(world, monkeypatch, is_rebuilt=True)
    monkeypatch.setattr(quiet_channels, "Standing", lambda *args: built.append(args))
    assert isinstance(world.be_paid(world.invoice(MSAT))[0], bytes) and not built
