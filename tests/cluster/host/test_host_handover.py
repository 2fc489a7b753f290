"""A member is replaced under an open channel, with real nodes, resharing and host."""

import pytest
from worlds.channel_changes import dealt

from cluster.channels.requests import Phase

pytestmark = pytest.mark.slow


def test_the_channel_pays_and_closes_with_the_newcomer_in_the_quorum():
    cluster = dealt().resume()
    cluster.stop("node3")
    cluster.stop("node0")
    cluster.settle(16_000)
    invoice, preimage = cluster.peer_invoice(5_000_000)
    assert cluster.pay_invoice(invoice).preimage == preimage
    assert isinstance(cluster.be_paid(cluster.invoice(7_000_000))[0], bytes)
    cluster.close()
    assert cluster.finish().phase is Phase.CLOSED
