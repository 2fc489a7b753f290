"""Payments survive a peer that misbehaves, a close, and a host that fails or loses records."""

from hashlib import sha256

import pytest
from worlds.channel_members import HOST
from worlds.channels import Cluster

from cluster.features.channels.host.paying.sending import MAX_ROUNDS
from cluster.features.channels.protocol.clients.payments import AskInvoices, PayInvoices
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.log.state import Add
from lightning.views import Ending
from lightning.wire import messages as wire

MSAT = 5_000_321
_shared = []


@pytest.fixture
def cluster():
    """A quiet channel that has been upgraded. It serves the next test too, unless its book or balance runs low."""
    cluster = _shared.pop() if _shared else Cluster().accept()
    cluster.run(ms=1_500)
    yield cluster
    cluster.on_message = lambda sender, addressee: None
    cluster.wait(
        lambda: cluster.peer.is_quiet and not state(cluster).payments and not state(cluster).accepted
    )
    assert not cluster.channel.must_close and not cluster.blocks.mempool
    assert cluster.channel.ours[-1].balances.ours_msat == ours_msat(cluster)
    if cluster.channel.next_signers.exit_lock.number < 200 and len(cluster.ends) < 12:
        _shared.append(cluster)


def state(cluster):
    return cluster.hosted().parts.records.state


def ours_msat(cluster):
    return cluster.peer.balances.theirs_msat


def receive(cluster, invoice):
    [preimage] = cluster.be_paid(invoice)
    assert sha256(preimage).digest() == invoice.payment_hash
    assert cluster.ask_news(AskInvoices((invoice.payment_hash,))).invoices[0].preimage == preimage


def hold(cluster):
    """Begin a payment that the peer holds, and return its order and preimage."""
    invoice, preimage = cluster.peer_invoice(MSAT)
    cluster.peer.network.is_holding, order = True, cluster.order(invoice)
    cluster.ask_news(PayInvoices((order[1],)))
    cluster.wait(lambda: cluster.peer.network.held)
    return order, preimage


@pytest.mark.parametrize("quiet_ms", [60_000, 1_000])
def test_a_single_payment_takes_four_entries(cluster, monkeypatch, quiet_ms):
    """A quiet peer is pinged while the members judge the payment."""
    monkeypatch.setattr("cluster.features.channels.host.peers.QUIET_MS", quiet_ms)
    cluster.wait(lambda: cluster.now.monotonic_ms > 25_000)  # members that have just started make it wait
    cluster.run(ms=1_500)
    before = state(cluster).height
    assert cluster.pay_invoice(cluster.peer_invoice(MSAT)[0]).preimage
    cluster.wait(lambda: len(cluster.channel.theirs) == 1)
    assert state(cluster).height == before + 4


def test_a_preimage_counts_although_the_peer_never_signs_its_fulfil(cluster):
    order, preimage = hold(cluster)
    cluster.peer.release()
    del cluster.peer.outbox[1:]
    cluster.wait(lambda: not cluster.peer.outbox)
    cluster.is_peer_up = False
    cluster.restart(HOST)
    cluster.wait(lambda: state(cluster).paying(order[0]).preimage == preimage)
    cluster.is_peer_up = True
    assert cluster.settle_orders(order)[0].sent_msat == MSAT


def test_an_error_while_an_entry_is_built_loses_no_step_of_the_peer(cluster, monkeypatch):
    invoice, payer = cluster.invoice(MSAT), cluster.hosted().payer

    def fail_once(entry, usable):
        if entry.steps:
            monkeypatch.undo()
            raise ZeroDivisionError
        return ()

    monkeypatch.setattr(payer, "fill", fail_once)
    cluster.faults = faults = []
    receive(cluster, invoice)
    cluster.faults = None
    assert len(faults) == 1 and wire.Warn not in map(type, cluster.peer.heard[-20:])


def test_lost_onions_fail_payments_and_close_no_channel(cluster):
    invoice, disk = cluster.invoice(MSAT), cluster.seats[HOST].disk
    cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    order = cluster.order(cluster.peer_invoice(MSAT)[0])
    cluster.wait(lambda: cluster.channel.taken or cluster.channel.returned)
    cluster.ask_news(PayInvoices((order[1],)))
    cluster.wait(lambda: Add in map(type, cluster.channel.signed))
    cluster.stop(HOST)
    disk[:] = [record for record in disk if record.kind != "channel-item"]
    cluster.restart(HOST)
    cluster.settle_orders(order)
    assert wire.UpdateFailMalformedHtlc in map(type, cluster.peer.sent)


@pytest.mark.parametrize("who", ["we", "peer"])
def test_a_close_waits_for_open_htlcs_and_takes_no_new_ones(who):
    cluster = Cluster().accept()
    invoice, (order, preimage) = cluster.invoice(MSAT), hold(cluster)
    cluster.close() if who == "we" else cluster.peer.shut_down()
    cluster.run(ms=2_000)
    assert cluster.settle_orders(cluster.order(cluster.peer_invoice(MSAT)[0]))[0].preimage is None
    [late] = cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: late in cluster.peer.results)
    assert not isinstance(cluster.peer.results[late], bytes) and not cluster.peer.closes
    cluster.peer.release()
    assert cluster.settle_orders(order)[0].preimage == preimage
    cluster.wait(lambda: cluster.peer.closes)
    assert cluster.finish().view.ending is Ending.MUTUAL and cluster.shown().phase is ChannelPhase.CLOSED


def expiries(cluster):
    return [it.expiry for it in cluster.peer.heard if isinstance(it, wire.UpdateAddHtlc)]


def test_a_payment_is_tried_again_if_the_payee_saw_new_blocks_first():
    cluster = Cluster().accept()
    cluster.peer.network.height = cluster.blocks.tip + 4
    invoice, preimage = cluster.peer_invoice(MSAT)
    cluster.ask_news(PayInvoices(((order := cluster.order(invoice))[1],)))
    cluster.wait(lambda: expiries(cluster))
    cluster.mine(4)
    assert cluster.settle_orders(order)[0].preimage == preimage
    assert expiries(cluster)[-1] == expiries(cluster)[0] + 4


@pytest.mark.parametrize(("ahead", "attempts"), [(3, 1), (1_000, MAX_ROUNDS)])
def test_the_height_in_a_payees_refusal_never_moves_the_expiry(ahead, attempts):
    cluster = Cluster().accept()
    order = cluster.order(cluster.peer_invoice(MSAT)[0])
    cluster.peer.network.invoices.clear()
    cluster.peer.network.height = cluster.blocks.tip + ahead
    assert cluster.settle_orders(order)[0].preimage is None
    assert expiries(cluster) == expiries(cluster)[:1] * attempts


def test_a_host_that_returns_long_after_the_peer_claimed_on_chain_has_the_receipt():
    cluster = Cluster(spare=True).accept()
    order, preimage = hold(cluster)
    cluster.run(ms=1_500)
    cluster.stop(HOST)
    cluster.peer.broadcast += cluster.peer.success_tx(preimage), cluster.peer.commitment_tx()
    for blocks in (0, 1, 1, 101):
        cluster.mine(blocks)
        cluster.run(ms=1_500)
    cluster.restart(HOST)
    [end] = cluster.settle_orders(order)
    assert (end.sent_msat, end.preimage) == (MSAT, preimage)
    cluster.wait(lambda: not state(cluster).channels)


@pytest.mark.parametrize("fault", ["preimage", "id", "twice", "code"])
def test_a_peer_that_removes_an_htlc_wrongly_is_warned_and_gains_nothing(cluster, fault):
    order, preimage = hold(cluster)
    peer, add = cluster.peer, cluster.peer.received[-1]
    peer.outbox += {
        "preimage": [wire.UpdateFulfillHtlc(peer.id, add.id, bytes(32))],
        "id": [wire.UpdateFailHtlc(peer.id, add.id + 1, b"")],
        "twice": [wire.UpdateFailHtlc(peer.id, add.id, b"")] * 2,
        "code": [wire.UpdateFailMalformedHtlc(peer.id, add.id, bytes(32), 0)],
    }[fault]
    cluster.wait(lambda: isinstance(peer.heard[-1], wire.Warn))
    assert state(cluster).paying(order[0]).parts and cluster.shown().trouble
    cluster.cut()
    peer.release()
    assert cluster.settle_orders(order)[0].preimage == preimage
