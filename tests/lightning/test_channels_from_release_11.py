"""A channel that release 11 opened with stock lnd pays both ways while its machines are upgraded one at a time."""

import os

import pytest
from worlds.channel_cluster import channel_cluster
from worlds.lnd import Lnd
from worlds.mixed_channels import mixed

from assent.demo.local_cluster import CLIENT, COORDINATOR

RELEASE_11 = os.environ.get("ASSENT_RELEASE_11", "")

pytestmark = [
    pytest.mark.slow,
    pytest.mark.lnd,
    pytest.mark.patient,
    pytest.mark.skipif(
        not RELEASE_11, reason="runs with ASSENT_RELEASE_11=PATH, the `assent` of release 0.11"
    ),
]

SATS, PUSH_SATS, SENT_SATS, RECEIVED_SATS = 1_000_000, 300_000, 2_000, 7_000


@pytest.fixture
def lnd(btcd, tmp_path):
    with Lnd(tmp_path / "lnd", btcd) as node:
        node.fund(10 * SATS)
        yield node


@pytest.fixture
def world(btcd, tmp_path):
    with channel_cluster(tmp_path / "c", btcd, kind=mixed(RELEASE_11)) as running:
        running.deal(1)
        yield running


def test_a_channel_pays_at_every_stage_of_the_upgrade_and_then_closes_by_force(world, lnd):
    cluster, (first, second, third) = world.cluster, world.cluster.nodes
    channel, ours_sats = world.accept_from(lnd, SATS, PUSH_SATS), PUSH_SATS
    for name in (first, COORDINATOR, second, third, CLIENT):
        unpaid = world.invoice(RECEIVED_SATS)
        cluster.upgrade(name)
        world.returns_to(lnd, channel)
        assert world.pay(lnd.invoice(SENT_SATS)).need()["preimage"]
        assert lnd.pay(unpaid) and world.receipt(unpaid)
        ours_sats += RECEIVED_SATS - SENT_SATS
        world.reaches(channel, phase="open", ours_sats=ours_sats)
    world.close(channel, "--force")
    assert ours_sats in world.amounts_sats(world.spender(channel["funding_txid"], channel["funding_vout"]))
