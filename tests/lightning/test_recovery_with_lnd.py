"""Real processes and lnd: a new host takes over, and the coins come back after every disk is lost."""

import os
import shutil

import pytest
from e2e.seed_phrases import seed_phrase
from worlds.channel_cluster import WALLET, AnchoredCluster, channel_cluster
from worlds.lnd import Lnd, confirm

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK
from cluster.io.storage.datadir import DataDir
from cluster.protocol.wallets.backup_channels import channels_in

pytestmark = [
    pytest.mark.lnd,
    pytest.mark.skipif(os.environ.get("ASSENT_LND_RECOVERY") != "all", reason="set ASSENT_LND_RECOVERY=all"),
]

SATS, SPARE = 1_000_000, "spare"


class WithSpare(AnchoredCluster):
    def create(self):
        self.spares = (SPARE,)
        super().create()


def test_a_new_host_ends_a_payment_is_paid_an_old_invoice_and_closes(btcd, tmp_path):
    with Lnd(tmp_path / "lnd", btcd) as lnd, channel_cluster(tmp_path / "c", btcd, kind=WithSpare) as world:
        cluster, preimage = world.cluster, os.urandom(32)
        cluster.start(SPARE)
        world.deal(1)
        channel = world.open_to(lnd, SATS)
        node_id = world.listing()["node_id"]
        for _ in range(2):
            world.pay(lnd.invoice(25_000)).need()
        unpaid, held = world.invoice(5_000), lnd.hold_invoice(3_000, preimage)
        world.pay(held, wait_s=1)
        world.until("lnd holds the HTLC", lambda: lnd.lookup(held)["state"] == "ACCEPTED")
        cluster.stop(COORDINATOR, kill=True)
        lnd.settle(preimage)

        asked = world.run("host", SPARE, "--wait", "0s")
        assert asked.facts["error"]["code"] == "channel-waiting" and "--this-node" in asked.talk
        for owner, flags in zip(cluster.nodes[:2], (["--this-node"], []), strict=True):
            cluster.run(owner, "channel", "host", SPARE, *flags, passphrase=True).need()
        host = world.run("host", SPARE).need()
        assert (host["host"], host["node_id"], host["lacking_books"]) == (SPARE, node_id, [])
        assert world.pay(held).need()["preimage"] == preimage.hex()
        world.until("lnd can use the channel again", lambda: lnd.channel(channel["funding_txid"]))
        assert lnd.pay(unpaid).hex() == world.receipt(unpaid)

        cluster.start(COORDINATOR)
        log = cluster.root / f"{COORDINATOR}.log"
        world.until("the old host steps down", lambda: "no longer the host" in log.read_text())
        world.run("address", channel["id"], f"localhost:{lnd.port}").need()
        assert world.show(channel)["address"] == f"localhost:{lnd.port}"
        confirm(btcd, world.close(channel)["closing_txid"])
        world.reaches(channel, phase="closed")


def test_seed_phrases_and_the_backup_make_lnd_close_and_the_members_sweep(btcd, tmp_path):
    with Lnd(tmp_path / "lnd", btcd) as lnd, channel_cluster(tmp_path / "c", btcd) as world:
        cluster, backup = world.cluster, tmp_path / "channels.json"
        stored = DataDir(cluster.datadir("office"), NETWORK).backup_file(WALLET)
        stored.parent.mkdir(mode=0o700, exist_ok=True)
        shutil.copy(cluster.root / f"office.{WALLET}.json", stored)  # where `assent start` keeps one
        world.deal(1)
        channel = world.open_to(lnd, SATS)
        world.pay(lnd.invoice(25_000)).need()
        assert "`assent backup show --wallet channels" in (cluster.root / "home.log").read_text()
        cluster.run("home", "backup", "show", "--wallet", WALLET, "--out", str(backup)).need()
        early = cluster.run("home", "backup", "check", str(cluster.root / f"home.{WALLET}.json"))
        assert "cannot recover all present channels" in early.talk
        assert channels_in(stored.read_bytes()) == channels_in(backup.read_bytes())
        before_sats, survivors = world.balance_sats(), cluster.nodes[:2]
        cluster.stop(*cluster.running, kill=True)

        for name in (*survivors, COORDINATOR, CLIENT):
            _recover(world, name, backup)
        cluster.start(COORDINATOR, *survivors)
        [lost] = world.run("recover", "--wait", "0s").need()["channels"]
        assert (lost["id"], lost["stage"]) == (channel["id"], "asked")
        commitment = world.spender(channel["funding_txid"], channel["funding_vout"])
        confirm(btcd, commitment, 2)
        amounts_sats = world.amounts_sats(commitment)
        confirm(btcd, world.spender(commitment, amounts_sats.index(max(amounts_sats))))

        [lost] = world.run("recover").need()["channels"]
        assert lost["stage"] == "done" and SATS - 25_000 > lost["returned_sats"] > SATS - 40_000
        assert world.balance_sats() == before_sats + lost["returned_sats"]
        opening = world.run(
            "open", f"{lnd.key}@127.0.0.1:{lnd.port}", f"{SATS}sat", "--fee", "2sat/vB", "--again"
        )
        assert (
            opening.facts["error"]["code"] == "channel-refused"
            and "no more" in opening.facts["error"]["text"]
        )


def _recover(world, name, backup):
    """Replace a machine's disk, as its owner does with the seed phrase and the backup."""
    cluster = world.cluster
    words, role = seed_phrase(cluster, name), {COORDINATOR: "coordinator", CLIENT: "client"}.get(name, "node")
    shutil.rmtree(cluster.datadir(name))
    source = "--roster" if role == "coordinator" else "--backup"
    options = ("--role", role, "--name", name, source, str(backup), "--words-file", str(words))
    done = cluster.run(name, "recover", *options, "--yes", "--kdf-memory", "19", passphrase=True)
    done.need()
    assert role != "node" or f"Channels in this backup of wallet {WALLET}: 1." in done.talk
    if role != "coordinator":
        cluster.configure(name, f"chain: {world.btcd.where}")
