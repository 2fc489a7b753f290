# tier: all
"""Two clusters hold a channel with each other, so that both funding keys are threshold keys."""

from types import SimpleNamespace

import pytest
from worlds.channels import COINS_SATS, Cluster
from worlds.nested import number, scalar
from worlds.unstored import sign

from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.node_key import NodeKey
from lightning.views import Ending
from lightning.wire.features import OUR_FEATURES


class Pair(Cluster):
    """A 2-of-3 that dials `other`, a 3-of-4 on the same chain which keeps pace with it."""

    def __init__(self):
        self.other = None
        super().__init__()
        other = self.other = Cluster(3, 4, chain=self.blocks, node_key=NodeKey(scalar(number())))
        self._lead_ms = other.now.monotonic_ms - self.now.monotonic_ms
        self.peer, other.peer = _end(other, other.connect), _end(self, lambda: None)
        self.peer.receive, other.peer.receive = other.peer.outbox.append, self.peer.outbox.append
        self.mine()

    def step(self):
        other = self.other
        if (other and (other.peer.outbox or other.to_peer) and other.connection) or (
            other and other.now.monotonic_ms < self.now.monotonic_ms + self._lead_ms
        ):
            other.step()
        else:
            super().step()

    def mine(self, blocks=1):
        super().mine(blocks)
        self.other.mine(0)


def _end(cluster, connected):
    quiet = {"terms": None, "broadcast": [], "is_ready": True, "confirm": lambda: None}
    return SimpleNamespace(
        node_id=cluster.node_id, features=OUR_FEATURES, outbox=[], connected=connected, **quiet
    )


def pay(pair, payer, payee, msat):
    invoice = payee.invoice(msat)
    payment_id, request = payer.order(invoice.invoice)
    payer.ask_news(PayInvoices((request,)))
    pair.wait(lambda: payment_id in payer.ends)
    end = payer.ends[payment_id]
    assert (end.preimage, end.sent_msat) == (payee.invoices[invoice.payment_hash].preimage, msat)


def test_two_clusters_pay_each_other():
    pair = Pair().open()
    other = pair.other
    other.wait_for(ChannelPhase.OPEN)
    pay(pair, pair, other, 20_000_001)
    pay(pair, other, pair, 4_000_002)
    pair.run(ms=500)
    assert (
        pair.channel.ours[-1].balances.theirs_msat == other.channel.ours[-1].balances.ours_msat == 15_999_999
    )


def test_our_payer_brings_the_metadata_of_an_unstored_invoice():
    pair = Pair().open()
    pair.other.wait_for(ChannelPhase.OPEN)
    payment_id, request = pair.order(sign(pair.other)[0].text)
    pair.ask_news(PayInvoices((request,)))
    pair.wait(lambda: payment_id in pair.ends)
    assert pair.ends[payment_id].preimage


@pytest.mark.parametrize("force", [False, True])
def test_two_clusters_open_reconnect_and_close(force):
    pair = Pair().open()
    assert pair.other.wait_for(ChannelPhase.OPEN).sats == pair.shown().sats
    pair.run(ms=1_000)
    pair.cut()
    pair.run(ms=3_000)
    pair.close(force=force)
    assert pair.finish().view.ending is (Ending.OURS if force else Ending.MUTUAL)
    assert pair.other.wait_for(ChannelPhase.CLOSED).view.ending is (Ending.THEIRS if force else Ending.MUTUAL)
    assert sum(COINS_SATS) - 10_000 < pair.balance_sats() < pair.other.balance_sats() == sum(COINS_SATS)
