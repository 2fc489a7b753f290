"""Attack 27: reorganise a close or a timeout that is 5 blocks deep, after the members have acted on it."""

from copy import copy

from worlds.channels import Cluster

from cluster.features.channels.protocol.clients.payments import PayInvoices
from lightning import htlc_deadlines, standing
from lightning.htlc_deadlines import live_htlcs

MSAT, DEPTH = 50_000_000, 5


def held_payment():
    """Return a 3-of-4 whose peer holds a payment, with its order and the preimage."""
    cluster = Cluster(3, 4).accept()
    invoice, preimage = cluster.peer_invoice(MSAT)
    cluster.peer.network.is_holding, order = True, cluster.order(invoice)
    cluster.ask_news(PayInvoices((order[1],)))
    cluster.wait(lambda: cluster.peer.network.held)
    cluster.run(ms=2_000)
    return cluster, order, preimage


def mine(cluster, blocks):
    for _ in range(blocks):
        cluster.mine()
        cluster.run(ms=1_500)


def fork_point(cluster):
    return {name: copy(value) for name, value in vars(cluster.blocks).items()}


def reorganise(cluster, fork, *txs):
    """Replace the blocks since `fork` by a longer chain, whose first block has `txs`."""
    chain = cluster.blocks
    assert chain.tip - fork["tip"] == DEPTH
    vars(chain).update(fork, mempool={tx.txid(): tx for tx in txs})
    cluster.mine(DEPTH + 1)


def take_back_a_timeout():
    """Let the peer replace our timeout by its success, and return what the wallet says that the payment sent."""
    cluster, order, preimage = held_payment()
    [htlc], success = live_htlcs(cluster.channel), cluster.peer.success_tx(preimage)
    cluster.blocks.offer(cluster.peer.commitment_tx())
    mine(cluster, 2)
    cluster.mine(htlc.expiry - cluster.blocks.tip)
    cluster.wait(lambda: cluster.blocks.mempool)
    [timeout], fork = cluster.blocks.mempool.values(), fork_point(cluster)
    assert timeout.inputs[0].outpoint == success.inputs[0].outpoint
    mine(cluster, DEPTH)
    reorganise(cluster, fork, success)
    return cluster.settle_orders(order)[0].sent_msat


def test_a_payment_whose_timeout_is_replaced_never_showed_as_failed():
    assert take_back_a_timeout() == MSAT


def test_if_5_blocks_sufficed_the_payment_would_fail_although_the_peer_has_the_money(monkeypatch):
    monkeypatch.setattr(htlc_deadlines, "SETTLED_DEPTH", DEPTH)
    assert take_back_a_timeout() == 0


def swap_a_close_for_a_revoked_state():
    """Return the wallet's gain after the peer replaces a mutual close by a commitment that it has revoked."""
    cluster = Cluster(3, 4).accept()
    revoked, before_sats = cluster.peer.commitment_tx(), cluster.balance_sats()
    cluster.be_paid(cluster.invoice(MSAT))
    cluster.close()
    cluster.wait(lambda: cluster.peer.closes and cluster.blocks.mempool)
    fork = fork_point(cluster)
    mine(cluster, DEPTH)
    cluster.run(ms=6_000)
    reorganise(cluster, fork, revoked)
    mine(cluster, 3)
    return cluster.balance_sats() - before_sats


def test_a_revoked_commitment_that_replaces_a_close_is_punished():
    assert swap_a_close_for_a_revoked_state() > 990_000


def test_if_a_close_were_final_at_5_blocks_the_peer_would_keep_the_channel(monkeypatch):
    monkeypatch.setattr(standing, "SETTLED_DEPTH", DEPTH)
    monkeypatch.setattr(standing, "FINAL_DEPTH", DEPTH)
    assert swap_a_close_for_a_revoked_state() == 0
