# tier: ci
"""Real nodes and coordinators close a channel because of an HTLC, without a person, and get its money."""

import pytest
from worlds.channel_members import HOST, OTHER
from worlds.channels import Cluster

from cluster.features.channels.admin.figures import exit_height
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.signer.judge.chain_report import ChainReport, Spent, WalletOnChain
from cluster.signer.node.deciding.chain import CATCH_UP_MS, UNREQUESTED_SPEND
from lightning.fee_ladder import PATIENCE_BLOCKS
from lightning.htlc_deadlines import GRACE_BLOCKS, live_htlcs
from taproot import OutPoint

MSAT = 50_000_000


def mine_all(cluster, rounds, blocks=1):
    for _ in range(rounds):
        cluster.run(ms=1_500)
        cluster.mine(blocks)


def opened(cluster):
    return [name for name in cluster._running_nodes() if cluster.member(name).membership.promises.opened]


def view(cluster):
    return cluster.member(cluster.node_names[0]).claiming.view(cluster.channel_id)


def hold_payment(cluster):
    """Start a payment that the payee holds, and return its order and its HTLC."""
    cluster.peer.network.is_holding = True
    order = cluster.order(cluster.peer_invoice(MSAT)[0])
    cluster.ask_news(PayInvoices((order[1],)))
    cluster.wait(lambda: cluster.peer.network.held)
    cluster.run(ms=2_000)
    [htlc] = live_htlcs(cluster.channel)
    return order, htlc


@pytest.mark.parametrize(("sats", "blocks"), [(100_000, 36), (99_999, 48), (12_500, 48), (12_499, 60)])
def test_members_exit_earlier_for_each_transaction_that_can_go_before_a_claim(sats, blocks):
    cluster = Cluster().accept()
    invoice, expiry = cluster.invoice(1_000 * sats), cluster.blocks.tip + 147
    cluster.tamper = lambda member, order, reply: None if isinstance(order, AskPreimage) else reply
    cluster.peer.pay(invoice.invoice, expiry, 1_000 * sats)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    assert exit_height(cluster.hosted().parts.records.state, cluster.channel) == expiry - blocks


def test_a_second_coordinator_gets_an_accepted_htlc_claimed_when_the_host_is_gone():
    cluster = Cluster(spare=True).accept()
    invoice, expiry, before_sats = cluster.invoice(MSAT), cluster.blocks.tip + 147, cluster.balance_sats()
    cluster.tamper = lambda member, order, reply: None if isinstance(order, AskPreimage) else reply
    cluster.peer.pay(invoice.invoice, expiry)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    cluster.run(ms=500)
    cluster.stop(HOST)
    cluster.tamper = None
    claimings = [cluster.member(name).claiming for name in cluster.node_names]
    assert cluster.run(lambda: all(each.preimages_for_log() for each in claimings), ms=30_000)
    cluster.mine(expiry - 48 - 1 - cluster.blocks.tip)
    cluster.run(ms=2_000)
    assert opened(cluster) == []
    mine_all(cluster, 4)
    assert cluster.blocks.trace(claimings[0].chain_work().watches[0]).closing.height <= expiry - 48 + 1
    cluster.mine(view(cluster).sweep_height - cluster.blocks.tip)
    mine_all(cluster, 2)
    assert view(cluster).waiting_sats == 0
    assert cluster.balance_sats() - before_sats > 300_000 + MSAT // 1000 - 4_000
    assert cluster.hosted(OTHER).parts.records.notes[cluster.channel_id].exit_tx


def test_a_payment_that_the_peer_holds_fails_only_when_its_timeout_is_6_blocks_deep():
    cluster = Cluster().accept()
    order, htlc = hold_payment(cluster)
    cluster.mine(htlc.expiry + GRACE_BLOCKS - 1 - cluster.blocks.tip)
    cluster.run(ms=2_000)
    assert opened(cluster) == []
    mine_all(cluster, 3)
    cluster.mine(4)
    cluster.run(ms=3_000)
    assert cluster.hosted().parts.records.state.payments[0].parts
    cluster.mine()
    [end] = cluster.settle_orders(order)
    assert (end.sent_msat, end.preimage) == (0, None)


def test_a_member_that_slept_through_a_settlement_opens_no_lock_when_it_wakes_after_the_expiry():
    cluster = Cluster(3, 4).accept()
    (order, htlc), sleeper = hold_payment(cluster), cluster.node_names[3]
    cluster.stop(sleeper)
    cluster.peer.release()
    assert cluster.settle_orders(order)[0].preimage
    cluster.wait(lambda: not live_htlcs(cluster.channel))
    cluster.run(ms=500)
    cluster.mine(htlc.expiry + GRACE_BLOCKS - cluster.blocks.tip)
    cluster.restart(sleeper)
    assert cluster.member(sleeper).claiming.is_overdue(cluster.channel_id)
    cluster.run(ms=15_000)
    assert (opened(cluster), cluster.member(sleeper).exits.is_wanted(cluster.channel_id)) == ([], False)


@pytest.mark.parametrize("is_claim", [True, False])
def test_a_member_that_slept_through_a_forced_close_raises_no_alarm_for_its_fee(is_claim):
    cluster = Cluster(3, 4).accept()
    sleeper = cluster.node_names[3]
    cluster.stop(sleeper)
    cluster.exchange()
    cluster.close(force=True)
    cluster.wait(lambda: cluster.blocks.mempool)
    for _ in range(PATIENCE_BLOCKS):
        cluster.blocks.mempool = {}
        cluster.mine()
    cluster.wait(lambda: len(cluster.blocks.mempool) == 2)
    _, child = cluster.blocks.mempool.values()
    cluster.mine()
    cluster.restart(sleeper)
    coins, node = ((OutPoint(*child.inputs[1].outpoint), 200_000, b""),), cluster.node(sleeper)
    spent = Spent(child.txid(), child.to_bytes(witness=False), coins, 900 if is_claim else 190_000, 0, ())
    wallets, tip = {cluster.wallet.wallet_id: WalletOnChain(spends=(spent,))}, cluster.blocks.tip
    report = ChainReport("test", tip + 1, bytes(32), cluster.now.wall_ms, wallets)
    cluster.perform(sleeper, node.receive_chain(report, cluster.now, cluster.entropy()))
    assert node.chain.counted_to == tip
    cluster.run(ms=5_000)
    cluster.tick(sleeper, CATCH_UP_MS)
    assert (UNREQUESTED_SPEND in node.chain.alarms(cluster.now.wall_ms)) != is_claim


def test_members_find_the_htlcs_of_a_revoked_commitment_on_disk_after_a_snapshot_and_a_restart():
    cluster = Cluster().accept()
    order, _ = hold_payment(cluster)
    revoked, before_sats = cluster.peer.commitment_tx(), cluster.balance_sats()
    cluster.peer.release()
    cluster.settle_orders(order)
    cluster.wait(lambda: not live_htlcs(cluster.channel))
    cluster.run(ms=500)
    for name in cluster.node_names:
        cluster.snapshot(name)
        cluster.restart(name)
        assert "channel-htlcs" not in {record.kind for record, _ in cluster.seats[name].chain.standing()}
    cluster.blocks.offer(revoked)
    cluster.mine()
    cluster.wait(lambda: len(cluster.blocks.mempool) == 3)
    cluster.mine()
    assert cluster.balance_sats() - before_sats > sum(output.sats for output in revoked.outputs) - 3_000
