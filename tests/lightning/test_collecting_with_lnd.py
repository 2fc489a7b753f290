"""A seller with real processes and stock lnd takes the earnings to the savings, and no owner is asked."""

import pytest
from worlds.channel_cluster import COIN_SATS, DEPTH, AnchoredCluster, channel_cluster
from worlds.lnd import TAPROOT, Lnd, confirm

from assent.demo.local_cluster import CLIENT
from cluster.errors import Waiting

pytestmark = pytest.mark.lnd


class WithSavings(AnchoredCluster):
    def start(self, *names, **options):
        super().start(*names, **options)
        self.make_wallet("savings", 2)


def test_the_earnings_reach_the_savings_through_a_renewal(btcd, tmp_path_factory):
    folder = tmp_path_factory.mktemp
    with (
        Lnd(folder("lnd"), btcd, (TAPROOT,)) as lnd,
        channel_cluster(folder("collecting"), btcd, kind=WithSavings, coins=1) as world,
    ):
        lnd.fund(3_000_000)
        world.deal(1)
        old = world.accept_from(lnd, 700_000, 0)
        assert lnd.pay(world.invoice(300_000))

        def collect():
            return world.run("collect", "--renew", old["id"], "--fee", "2sat/vB", "--wait", "0s")

        waiting = collect()
        assert waiting.code == Waiting.exit_code and "--local_amt 700000" in waiting.talk, waiting
        world.accept_from(lnd, 700_000, 0)
        world.until("the close is published", lambda: "confirmations" in collect().talk, 1)
        closing_txid = world.show(old)["closing_txid"]
        bumped = world.cluster.run(CLIENT, "bump", closing_txid, passphrase=True)
        assert f"assent channel close {old['id'][:12]}" in bumped.talk, bumped
        confirm(btcd, closing_txid, DEPTH)
        world.reaches(old, phase="closed")
        done = world.until(
            "the move is sent", lambda: (it := collect()).code != Waiting.exit_code and it, 1
        ).need()
        confirm(btcd, done["payment"]["txid"])
        assert collect().need()["payment"] is None
        saved = world.cluster.run(CLIENT, "balance", "--wallet", "savings").need()["available_sats"]
        assert COIN_SATS + 298_000 < saved + done["reserve_sats"] < COIN_SATS + 300_000
        lnd.catch_up()
        assert lnd.pay(world.invoice(300_000))
