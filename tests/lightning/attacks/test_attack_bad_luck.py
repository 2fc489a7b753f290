"""Attack 29: bad luck closes no channel of a 3-of-4, although its members could exit by themselves at any time."""

import os
from hashlib import sha256
from random import Random

import pytest
from worlds.channel_members import HOST
from worlds.channels import DAY_MS, Cluster
from worlds.nested import fresh
from worlds.wire import rough

from cluster.features.channels.protocol.clients.payments import AddInvoices, PayInvoices
from cluster.features.channels.protocol.members.orders import AskExit, Orders
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from lightning.htlc_deadlines import GRACE_BLOCKS, live_htlcs
from lightning.values import encode
from lightning.wire import messages as wire

MSAT = 5_000_321
MESSAGES = {HOST: 170, "node0": 42, "peer": 12}
"""A little more than the messages that each party sends and gets for one payment."""

POINTS = [
    (way, who, at) for way in ("in", "out", "failed") for who in MESSAGES for at in range(MESSAGES[who])
]
if os.environ.get("ASSENT_STORIES") != "all":
    cuts = [point for point in POINTS if point[1] == "peer" and point[2] < 10]
    POINTS = Random(35).sample(cuts, 8) + Random(35).sample(
        [point for point in POINTS if point not in cuts], 5
    )

_shared = []


@pytest.fixture
def cluster():
    """A quiet channel, which must be open and whole after the test. It serves the next test too while it is fit."""
    cluster = _shared.pop() if _shared else Cluster(3, 4).accept()
    cluster.run(ms=1_500)
    yield cluster
    cluster.on_message = lambda sender, addressee: None
    cluster.wait(
        lambda: cluster.peer.is_quiet and not state(cluster).payments and not state(cluster).accepted
    )
    assert not cluster.channel.must_close and not cluster.blocks.mempool
    assert cluster.channel.ours[-1].balances.ours_msat == ours_msat(cluster)
    has_opened = any(cluster.member(name).membership.promises.opened for name in cluster.node_names)
    if exit_lock(cluster) < 100 and len(cluster.ends) < 12 and not has_opened:
        _shared.append(cluster)


def state(cluster):
    return cluster.hosted().parts.records.state


def ours_msat(cluster):
    return cluster.peer.balances.theirs_msat


def exit_lock(cluster):
    return cluster.channel.next_signers.exit_lock.number


def receive(cluster, invoice):
    [preimage] = cluster.be_paid(invoice)
    assert sha256(preimage).digest() == invoice.payment_hash


def test_a_thousand_reconnections_use_no_exit_lock(cluster):
    cluster.exchange()
    cluster.run(ms=3_000)
    before, disk, heard = state(cluster), len(cluster.seats[HOST].disk), len(cluster.peer.heard)
    for _ in range(1_000):
        cluster.cut()
        cluster.connect()
        cluster.wait(lambda: cluster.peer.is_live and not cluster.peer.outbox and not cluster.to_peer)
    assert state(cluster) == before and len(cluster.seats[HOST].disk) == disk
    greetings = [each for each in cluster.peer.heard[heard:] if isinstance(each, wire.ChannelReestablish)]
    assert (len(greetings), len({each.nonces for each in greetings})) == (1_000, 1)
    cluster.exchange()
    assert exit_lock(cluster) == before.channels[0].next_signers.exit_lock.number + 2


@pytest.mark.parametrize(("way", "victim", "at"), POINTS)
def test_a_cut_or_restart_at_any_message_of_a_payment_loses_nothing(cluster, way, victim, at):
    before_msat, seen = ours_msat(cluster), []
    ours, (theirs, preimage) = cluster.invoice(MSAT), cluster.peer_invoice(MSAT)

    def strike_once(*parties):
        seen.extend(party for party in parties if party == victim)
        if victim in parties and len(seen) == at + 1:
            cluster.cut() if victim == "peer" else cluster.restart(victim)

    cluster.on_message = strike_once
    if way == "in":
        receive(cluster, ours)
    elif way == "out":
        end = cluster.pay_invoice(theirs)
        assert (end.preimage, end.sent_msat) == (preimage, MSAT)
    else:
        cluster.peer.network.invoices.clear()
        end = cluster.pay_invoice(theirs)
        assert (end.preimage, end.sent_msat) == (None, 0)
    assert ours_msat(cluster) - before_msat == {"in": MSAT, "out": -MSAT, "failed": 0}[way]
    assert at < MESSAGES[victim] - 1 or len(seen) <= at


def test_payments_that_cross_on_a_rough_network_are_right_to_the_millisatoshi(cluster):
    before_msat, honest, random = ours_msat(cluster), cluster.hook, Random(35)
    invoices = list(
        cluster.ask_news(AddInvoices(tuple(cluster.new_invoice(4_000_001) for _ in range(6)))).invoices
    )
    orders = [cluster.order(cluster.peer_invoice(msat)[0]) for msat in (3_500_000, 2_007, 3_500_001)]

    def interfere(sender, addressee):
        if "peer" in (sender, addressee) and invoices and random.random() < 0.5:
            cluster.peer.pay(invoices.pop().invoice, cluster.blocks.tip + 147)
        elif sender == "peer" and random.random() < 0.1:
            cluster.cut()

    cluster.on_message, cluster.hook = interfere, rough(random, lose=0.03, repeat=0.1, alter=0, late_ms=40)
    assert all(end.preimage for end in cluster.settle_orders(*orders, ms=600_000))
    cluster.wait(lambda: cluster.peer.is_quiet, ms=600_000)
    cluster.hook = honest
    assert len(invoices) < 3
    assert ours_msat(cluster) - before_msat == (6 - len(invoices)) * 4_000_001 - 7_002_008


@pytest.mark.parametrize("way", ["in", "out"])
def test_a_months_silence_after_a_payment(cluster, way):
    """The peer leaves at once, so the last revocation of our payment never enters the log."""
    if way == "in":
        receive(cluster, cluster.invoice(MSAT))
    else:
        assert cluster.pay_invoice(cluster.peer_invoice(MSAT)[0]).preimage
    cluster.is_peer_up = False
    cluster.cut()
    cluster.run(ms=3_000)
    for name in (HOST, *cluster.node_names):
        cluster.stop(name)
    cluster.advance(30 * DAY_MS)
    cluster.blocks.mine(30 * 144)
    for name in cluster.node_names:
        cluster.restart(name)
    cluster.run(ms=120_000)
    assert not any(cluster.member(name).exits.is_wanted(cluster.channel_id) for name in cluster.node_names)
    cluster.is_peer_up = True
    cluster.restart(HOST)
    cluster.wait(lambda: cluster.connection and cluster.peer.is_live)
    receive(cluster, cluster.invoice(MSAT))


def test_a_sleeper_that_wakes_with_an_expired_htlc_vouches_again(cluster):
    """A hostile coordinator even gets the sleeper's opening of the old lock before anybody catches it up."""
    *_, other, sleeper = cluster.node_names
    cluster.peer.network.is_holding, order = True, cluster.order(cluster.peer_invoice(MSAT)[0])
    cluster.ask_news(PayInvoices((order[1],)))
    cluster.wait(lambda: cluster.peer.network.held)
    cluster.run(ms=2_000)
    [htlc] = live_htlcs(cluster.channel)
    cluster.stop(sleeper)
    cluster.peer.network.is_holding = False
    cluster.peer.release()
    assert cluster.settle_orders(order)[0].preimage
    cluster.wait(lambda: not live_htlcs(cluster.channel))
    cluster.start(sleeper)  # it would hold back the exit for an expiry that it has missed
    cluster.mine(htlc.expiry + GRACE_BLOCKS - cluster.blocks.tip)
    ask = ChannelPayload(encode(Orders((AskExit(cluster.channel_id),))))
    cluster.tell(sleeper, Kind.CHANNEL_ORDERS, ask, wallet_id=cluster.wallet.wallet_id, session_id=fresh())
    assert cluster.member(sleeper).membership.promises.opened
    cluster.run(ms=60_000)
    cluster.stop(other)
    receive(cluster, cluster.invoice(MSAT))
    assert cluster.pay_invoice(cluster.peer_invoice(MSAT)[0]).preimage
    cluster.restart(other)
