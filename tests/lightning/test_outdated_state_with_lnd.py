"""All machines go back to one copy. Stock lnd proves that, closes, and the members sweep the true balance."""

import shutil

import pytest
from worlds.channel_cluster import COORDINATOR, DEPTH, channel_cluster
from worlds.lnd import Lnd

from lightning.revocation import STATE_OLD

pytestmark = pytest.mark.lnd

SATS, PUSH_SATS, PAID_SATS = 1_000_000, 300_000, 50_000


def test_a_restored_cluster_refuses_to_force_and_sweeps_lnds_commitment(btcd, tmp_path):
    (root := tmp_path / "cluster").mkdir()
    with Lnd(tmp_path / "lnd", btcd) as lnd, channel_cluster(root, btcd) as world:
        cluster = world.cluster
        names = COORDINATOR, *cluster.nodes
        world.deal(1)
        lnd.fund(2 * SATS)
        channel = world.accept_from(lnd, SATS, PUSH_SATS)
        world.run("address", channel["id"], f"127.0.0.1:{lnd.port}").need()
        for name in names:
            cluster.stop(name)
            shutil.copytree(cluster.datadir(name), tmp_path / "copy" / name)
        anchors = {path: path.read_bytes() for path in root.glob("*.anchor")}
        cluster.start(*names)
        world.until("lnd can use the channel", lambda: lnd.channel(channel["funding_txid"]))
        lnd.pay(world.invoice(PAID_SATS))
        world.until("lnd has no HTLC", lambda: not any(each["pending_htlcs"] for each in lnd.channels()))
        before_sats = world.balance_sats()

        for name in names:
            cluster.stop(name)
            shutil.rmtree(cluster.datadir(name))
            shutil.copytree(tmp_path / "copy" / name, cluster.datadir(name))
        for path, anchor in anchors.items():
            path.write_bytes(anchor)
        cluster.start(*names)
        world.reaches(channel, trouble_code=STATE_OLD)
        forced = world.run("close", channel["id"], "--force", "--yes", "--wait", "0s")
        assert forced.facts["error"]["code"] == "channel-refused"

        commitment = world.spender(channel["funding_txid"], channel["funding_vout"])
        btcd("generate", 1)
        world.spender(commitment, world.amounts_sats(commitment).index(PUSH_SATS + PAID_SATS))
        btcd("generate", DEPTH)
        assert world.balance_sats() > before_sats + PUSH_SATS + PAID_SATS - 5_000
