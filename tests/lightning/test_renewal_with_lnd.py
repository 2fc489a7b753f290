"""Channels with stock lnd are replaced by successors that either side funds."""

import pytest
from worlds.channel_cluster import channel_cluster
from worlds.lnd import TAPROOT, Lnd

from cluster.errors import Waiting

pytestmark = pytest.mark.lnd


def test_a_channel_is_renewed_by_us_and_then_by_the_peer(btcd, tmp_path_factory):
    folder = tmp_path_factory.mktemp
    with Lnd(folder("lnd"), btcd, (TAPROOT,)) as lnd, channel_cluster(folder("renewal"), btcd) as world:

        def renew(channel, *options):
            return world.run("renew", channel["id"], "--fee", "2sat/vB", "--wait", "0s", *options)

        def finish(old, new):
            world.until("the renewal ends", lambda: renew(old).code != Waiting.exit_code, 1)
            done = renew(old).need()
            assert done["new"]["id"] == new["id"]
            btcd.mine(1)
            world.reaches(old, phase="closed")
            lnd.catch_up()

        lnd.fund(3_000_000)
        world.deal(1)
        first = world.open_to(lnd, 500_000)
        waiting = renew(first, "700000sat", "--bits", "11")
        assert waiting.code == Waiting.exit_code, waiting
        world.pay(lnd.invoice(20_000)).need()
        second = world._confirmed(lnd, world.listing()["channels"][-1]["funding_txid"])
        finish(first, second)
        world.pay(lnd.invoice(20_000)).need()

        waiting = renew(second, "--funder", "peer", "--bits", "9")
        assert waiting.code == Waiting.exit_code and "--local_amt 700000" in waiting.talk, waiting
        finish(second, world.accept_from(lnd, 700_000, 0))
        assert lnd.pay(world.invoice(300_000))
        assert [each["phase"] for each in world.listing()["channels"]] == ["closed", "closed", "open"]
