# tier: all
"""A client is told by which rule a channel of another type, or with another coin, does not open."""

from worlds import bolt_peer
from worlds.channels import SATS, Cluster

from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.bolt3.tx import Output
from lightning.log.tags import Tag
from lightning.wire.features import feature_vector


def test_a_peer_that_answers_with_zero_conf_is_refused(monkeypatch):
    monkeypatch.setattr(bolt_peer, "CHANNEL_TYPE", feature_vector([50, 80]))
    cluster = Cluster()
    cluster.request_open()
    assert cluster.wait_for(ChannelPhase.FAILED).trouble.tag == Tag.SAFE_TYPE


def test_a_funding_coin_with_another_amount_is_shown(monkeypatch):
    monkeypatch.setattr(bolt_peer, "Output", lambda sats, script: Output(sats - 1, script))
    cluster = Cluster()
    cluster.connect()
    cluster.peer.open(SATS)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine(6)
    shown = cluster.wait_for(lambda shown: shown.trouble is not None)
    assert (shown.phase, shown.trouble.tag) == (ChannelPhase.PENDING, Tag.FUNDED)
