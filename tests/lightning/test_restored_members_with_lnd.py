"""Members that have lost records come back under a channel with stock lnd, by the commands of the how-to."""

import os
import shutil
import subprocess
import sys

import pytest
from e2e.seed_phrases import seed_phrase
from worlds.channel_cluster import DEPTH, AnchoredCluster, channel_cluster
from worlds.lnd import Lnd
from worlds.vss_double import vss_double

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.reading import read_chain

pytestmark = [
    pytest.mark.lnd,
    pytest.mark.skipif(os.environ.get("ASSENT_LND_RECOVERY") != "all", reason="set ASSENT_LND_RECOVERY=all"),
]

SATS, PUSH_SATS = 1_000_000, 300_000
_SHORT_RUNS = """
import runpy
from cluster.io.storage import archive
from lightning.log import deltas
archive.EVERY = deltas.WHOLE_EVERY = 4
runpy.run_module("assent", run_name="__main__")
"""


class ShortRuns(AnchoredCluster):
    def program(self, name):
        is_deleting = name in ("cellar", COORDINATOR)
        return [sys.executable, "-c", _SHORT_RUNS] if is_deleting else super().program(name)


def status(world, name):
    return world.cluster.ask(name, {"do": "status"})


def configure(world, name, text):
    with DataDir(world.cluster.datadir(name), NETWORK).config_file.open("a") as config:
        config.write(text)


def wait_until_back(world, name):
    """End a quarantine if there is one, as the owner does, and wait for the member's notice."""

    def is_back():
        if status(world, name)["heads"].get("quarantine"):
            world.cluster.run(name, "quarantine", "end", "--yes", passphrase=True).need()
        return "channel-back" in (world.cluster.root / f"{name}.log").read_text()

    world.until(f"{name} is back", is_back, 0.5)


def be_paid(world, lnd, sats):
    invoice = world.invoice(sats)
    assert lnd.pay(invoice).hex() == world.receipt(invoice)
    world.until("lnd has no HTLC", lambda: not any(each["pending_htlcs"] for each in lnd.channels()))


def test_a_member_restored_from_its_seed_phrase_and_state_store_is_needed_for_a_payment_and_an_exit(
    btcd, tmp_path
):
    (root := tmp_path / "cluster").mkdir()
    (store := tmp_path / "store").mkdir(mode=0o700)
    with Lnd(tmp_path / "lnd", btcd) as lnd, channel_cluster(root, btcd, 3, 4) as world:
        cluster = world.cluster
        cluster.stop("cellar")
        configure(world, "cellar", f"state_store: {{path: {store}}}\n")
        cluster.start("cellar")
        world.deal(1)
        lnd.fund(2 * SATS)
        channel = world.accept_from(lnd, SATS, PUSH_SATS)
        be_paid(world, lnd, 10_000)
        world.until(
            "the store has every record", lambda: status(world, "cellar")["state_store"]["behind"] == 0
        )

        cluster.stop("cellar", kill=True)
        words = seed_phrase(cluster, "cellar")
        shutil.rmtree(cluster.datadir("cellar"))
        (root / "cellar.anchor").unlink()
        be_paid(world, lnd, 20_000)
        typed = "recover", "--from-store", str(store), "--words-file", str(words), "--kdf-memory", "19"
        cluster.run("cellar", *typed, passphrase=True).need()
        configure(world, "cellar", f"anchor: {root / 'cellar.anchor'}\n")  # the store has its `chain`
        cluster.start("cellar")
        wait_until_back(world, "cellar")

        be_paid(world, lnd, 30_000)
        cluster.stop("home", kill=True)
        be_paid(world, lnd, 40_000)
        before_sats = world.balance_sats()
        world.close(channel, "--force")
        commitment = world.spender(channel["funding_txid"], channel["funding_vout"])
        btcd("generate", 1 + channel["exit_delay_blocks"])
        world.spender(commitment, world.amounts_sats(commitment).index(PUSH_SATS + 100_000))
        btcd("generate", DEPTH)
        assert world.balance_sats() > before_sats + PUSH_SATS + 90_000


def test_a_2_of_3_with_a_lost_anchor_closes_with_lnd_by_itself_and_opens_a_new_channel(btcd, tmp_path):
    (root := tmp_path / "cluster").mkdir()
    with Lnd(tmp_path / "lnd", btcd) as lnd, channel_cluster(root, btcd) as world:
        world.deal(2)
        lnd.fund(3 * SATS)
        channel, before_sats = world.accept_from(lnd, SATS, PUSH_SATS), world.balance_sats()
        world.cluster.stop("cloud")
        (root / "cloud.anchor").unlink()
        world.cluster.start("cloud")
        wait_until_back(world, "cloud")
        world.spender(channel["funding_txid"], channel["funding_vout"])
        btcd("generate", DEPTH)
        world.reaches(channel, phase="closed")
        assert world.balance_sats() >= before_sats + PUSH_SATS - 7_700
        world.accept_from(lnd, SATS, PUSH_SATS)
        be_paid(world, lnd, 10_000)


def test_a_member_from_vss_and_a_host_from_a_copy_pay_after_a_deletion(btcd, tmp_path):
    (root := tmp_path / "cluster").mkdir()
    with (
        vss_double() as vss,
        Lnd(tmp_path / "lnd", btcd) as lnd,
        channel_cluster(root, btcd, 3, 4, kind=ShortRuns) as world,
    ):
        cluster, deleting = world.cluster, ("cellar", COORDINATOR)
        configure(world, "cellar", f"state_store: {{kind: vss, url: '{vss.url}'}}\n")
        for name in deleting:
            cluster.stop(name)
            configure(world, name, "keep_channel_history: 1s\n")
            cluster.start(name)
        world.deal(1)
        lnd.fund(2 * SATS)
        channel = world.accept_from(lnd, SATS, PUSH_SATS)
        for _ in range(6):
            be_paid(world, lnd, 10_000)
        cluster.run("cellar", "store", "check", passphrase=True).need()

        words = seed_phrase(cluster, "cellar")
        for name in deleting:
            cluster.stop(name)
            cluster.datadir(name).rename(tmp_path / name)
        without_index = shutil.ignore_patterns("*.index*")
        shutil.copytree(tmp_path / COORDINATOR, cluster.datadir(COORDINATOR), ignore=without_index)
        (root / "cellar.anchor").unlink()
        typed = "recover", "--from-store", vss.url, "--words-file", str(words), "--kdf-memory", "19"
        cluster.run("cellar", *typed, passphrase=True).need()
        configure(world, "cellar", f"anchor: {root / 'cellar.anchor'}\n")
        places = [DataDir(cluster.datadir(name), NETWORK) for name in deleting]
        for place in places:
            assert any(it.record.names_side and not it.record.side for it in read_chain(place.database).rows)
            assert "keep_channel_history" in place.config_file.read_text()
        audit = *cluster.program(CLIENT), "audit", *(place.path for place in places)
        report = subprocess.run(audit, capture_output=True, text=True, check=False).stdout
        assert report.count("has deleted older history") == 2 and "violated" not in report
        cluster.start(COORDINATOR, "cellar")
        wait_until_back(world, "cellar")
        world.returns_to(lnd, channel)
        be_paid(world, lnd, 20_000)
        cluster.stop("home", kill=True)
        be_paid(world, lnd, 30_000)
