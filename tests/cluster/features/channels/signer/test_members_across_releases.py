"""Members that a coordinator refuses for their release still exit, claim and punish together with the others."""

import pytest
from worlds.channel_fellows import MSAT, PUSH_SATS, Unhosted
from worlds.channel_members import HOST
from worlds.other_release import greet_as, restart_as

from lightning.htlc_deadlines import GRACE_BLOCKS, live_htlcs

FEES_SATS = 20_000


def check_split(cluster, *names):
    """Check that just these members and the host refuse each other."""
    refused = {name for name in cluster._running_nodes() if not cluster.node(name).routers}
    assert refused == set(names)


@pytest.mark.parametrize("upgraded", [("node2", "node3"), ("node2", "node3", HOST)])
def test_a_3_of_4_with_two_members_on_each_release_exits(upgraded):
    cluster = Unhosted(3, 4).accept().listen("node0")
    (_, htlc), before_sats = cluster.hold_payment(), cluster.balance_sats()
    restart_as(cluster, *upgraded)
    for name in ("node0", "node1"):
        cluster.restart(name)
    cluster.run(ms=6_000)
    check_split(cluster, *(("node0", "node1") if HOST in upgraded else upgraded))
    cluster.mine_to(htlc.expiry + GRACE_BLOCKS)
    cluster.confirms()
    cluster.confirms()
    cluster.sweep(2)
    assert cluster.balance_sats() - before_sats > PUSH_SATS - FEES_SATS


@pytest.mark.parametrize("stopped", [(), ("node1",)])
def test_members_exit_while_the_host_and_one_member_run_another_release(stopped):
    cluster = Unhosted().accept().listen()
    _, htlc = cluster.hold_payment()
    restart_as(cluster, HOST, "node2")
    for name in stopped:
        cluster.stop(name)
    cluster.mine_to(htlc.expiry + GRACE_BLOCKS - 1)
    assert not cluster.broadcasts()
    cluster.mine(2)
    assert cluster.broadcasts()


def test_a_refused_member_that_slept_catches_up_from_its_fellows_and_helps_to_punish():
    cluster = Unhosted(3, 4).accept()
    cluster.stop("node3")
    cluster.run(ms=20_000)
    cluster.peer.pay(cluster.invoice(MSAT).invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: len(cluster.peer.commitment_tx().outputs) == 5)
    revoked, before_sats = cluster.peer.commitment_tx(), cluster.balance_sats()
    cluster.wait(lambda: not live_htlcs(cluster.channel))
    cluster.run(ms=500)
    cluster.stop("node0")
    restart_as(cluster, "node2", "node3")
    check_split(cluster, "node2", "node3")
    cluster.blocks.offer(revoked)
    cluster.listen("node1").mine()
    cluster.confirms(3)
    assert cluster.balance_sats() - before_sats > sum(output.sats for output in revoked.outputs) - FEES_SATS


@pytest.mark.parametrize("refused", ["node2", HOST])
def test_an_open_htlc_ends_after_the_upgrade(refused):
    cluster = Unhosted().accept().listen()
    order, _ = cluster.hold_payment()
    restart_as(cluster, refused)
    cluster.mine(10)
    cluster.run(ms=20_000)
    greet_as(cluster)
    cluster.restart(refused)
    cluster.run(ms=20_000)
    cluster.wait(lambda: cluster.peer.is_live)
    cluster.peer.release()
    assert cluster.settle_orders(order)[0].preimage
    assert not cluster.blocks.mempool
