"""Scripts set up the members of a channel wallet while they run."""

import pytest
from e2e.tour import REPOSITORY
from worlds.btcd import MINER
from worlds.channel_cluster import COIN_SATS, MEMBERS, AnchoredCluster, channel_cluster, set_up_wallet
from worlds.nodes import OPEN
from worlds.ports import free_port
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.admin.control.channel_requests import UseSettings
from cluster.errors import AuthenticationError

pytestmark = pytest.mark.lnd


@pytest.fixture
def cluster(tmp_path_factory, btcd):
    """Only `cloud` has a chain backend."""
    profiles = dict.fromkeys(MEMBERS[:3], (REPOSITORY / "configs" / "home.yaml").read_text())
    with AnchoredCluster(tmp_path_factory.mktemp("three"), profiles, kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.run("cloud", "chain", "use", btcd.where, "--node").need()
        cluster.start(COORDINATOR, *cluster.nodes)
        yield cluster


def test_a_script_sets_up_members_despite_mistakes_and_an_interruption(cluster, btcd):
    def approve(name, *options):
        [matter] = eventually(cluster.node(name).pending, "nothing waits for the owner")
        return cluster.run(name, "approve", matter.id, *options, passphrase=True)

    client = cluster.begin(CLIENT, "channel", "setup")
    try:
        backend, listener = ("--chain", btcd.where), ("--listen", f"127.0.0.1:{free_port()}")
        assert "channel-no-backend" in str(approve("home"))
        assert "backend-unreachable" in str(approve("home", "--chain", f"127.0.0.1:{free_port()}"))
        assert "cannot-listen" in str(approve("home", *backend, "--listen", btcd.where))
        home = (*backend, *listener, "--backup", str(cluster.root / "home.json"))
        assert "keygen-waiting" in str(approve("home", *home, "--wait", "0s"))

        assert not cluster.run("office", "chain", "use", btcd.where, "--node").need()["applied"]
        with pytest.raises(AuthenticationError):
            cluster.node("office")._call(UseSettings(bytes(32)))
        assert "channel-no-backend" in str(approve("office"))
        assert cluster.run("office", "chain", "use", btcd.where, "--node", passphrase=True).need()["applied"]
        for name in ("office", "cloud"):
            approve(name).need()
        for name in ("office", "cloud"):
            eventually(cluster.node(name).pending, "no key was made")
            cluster._confirm_copy(name, "channels")

        assert approve("home", *home).need()["state"] == "complete"
        assert cluster.run("home", "backup", "check", home[-1]).need()["whole"]
        cluster.finish(client).need()
    finally:
        client.kill()


def test_a_channel_wallet_is_emptied_and_another_is_set_up_beside_it(tmp_path, btcd):
    with channel_cluster(tmp_path / "c", btcd, policy=OPEN, coins=1) as world:
        cluster, everything = world.cluster, ("--all", "--wallet", "channels", "--fee", "2sat/vB")
        client = cluster.begin(CLIENT, "pay", MINER, *everything)
        try:
            for name in cluster.nodes[:2]:
                [matter] = eventually(cluster.node(name).pending, "the payment did not arrive")
                cluster.approve(name, matter.id)
            [txid] = eventually(lambda: btcd("getrawmempool"), "nothing was broadcast")
            btcd.mine(6)
            paid = cluster.finish(client).need()
        finally:
            client.kill()
        [sent_sats] = world.amounts_sats(txid)
        assert (paid["txid"], sent_sats > COIN_SATS - 1_000) == (txid, True)
        set_up_wallet(cluster, "second", "--name", "second")
        assert world.run("list", "--wallet", "second").need()["channels"] == []
