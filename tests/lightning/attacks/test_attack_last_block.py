"""Take the openings of a preimage at the last block, and keep the preimage from the members."""

from worlds.channel_fellows import MSAT, PUSH_SATS, Unhosted

from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from lightning.log import receiving
from lightning.preimages import unlock_preimage


def attack(t, n):
    """The last member is hostile, and the one before it is not asked. The members meet again 12 blocks later."""
    cluster = Unhosted(t, n).accept()
    *asked, left_out, hostile = cluster.node_names
    expiry = cluster.blocks.tip + 147
    cluster.peer.pay(cluster.invoice(MSAT).invoice, expiry)
    order = cluster.take_over(lambda order: isinstance(order, AskPreimage))
    cluster.mine_to(expiry - receiving.blocks_needed(cluster.group))
    openings = {
        cluster.node_names.index(name): cluster.command(name, cluster.newest, order).point
        for name in (*asked, hostile)
    }
    assert unlock_preimage(t, cluster.group.key, cluster.newest.state.accepted[0].invoice, openings)
    cluster.stop(hostile)
    cluster.restart(asked[0])
    cluster.mine(receiving.REACH_BLOCKS)
    cluster.listen(asked[-1])
    claimings = [cluster.member(name).claiming for name in (*asked, left_out)]
    is_known = cluster.run(
        lambda: all(each.has_preimage(order.payment_hash) for each in claimings), ms=40_000
    )
    return cluster, expiry, is_known


def test_the_members_learn_the_preimage_and_claim_the_htlc():
    cluster, expiry, is_known = attack(3, 4)
    before_sats = cluster.balance_sats()
    assert is_known
    cluster.mine_to(expiry - receiving.EXIT_BLOCKS)
    cluster.confirms()
    cluster.confirms()
    assert cluster.blocks.tip < expiry
    cluster.sweep(2)
    assert cluster.balance_sats() - before_sats > PUSH_SATS + MSAT // 1_000 - 4_000


def test_if_every_member_judged_by_the_newest_block_only_the_payer_would_have_it(monkeypatch):
    monkeypatch.setattr(receiving, "blocks_back", lambda group, shown: 0)
    assert not attack(3, 4)[2]
