"""A rescue of a wallet that needs all three of its signers: two nodes and an external cosigner."""

from __future__ import annotations

import shutil
from pathlib import Path

from e2e import cosigner_process
from e2e.test_cosigner import Cosigner
from e2e.test_worst_day import PLACE, POLICY, approve_rescue, free_port, scan
from e2e.warm import WarmCluster
from worlds.bitcoin_rules import core_accepts

from assent.demo.local_cluster import CLIENT, COORDINATOR
from taproot import Network, address_to_script

NODES = ("home", "phone")


def test_nodes_rescue_it_by_files_and_the_cosigner_signs_last(tmp_path: Path) -> None:
    file = {name: tmp_path / f"{name}.psbt" for name in ("sweep", "export", "committed", "back")}
    cosigner = Cosigner()
    with WarmCluster(tmp_path / "c", dict.fromkeys(NODES, POLICY), kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        words = ("--scheme", "musig2", "--cosigner", f"core={cosigner_process.expression()}")
        cluster.make_wallet("vault", 3, *words)
        coins = scan(cluster.root / "home.vault.json", tmp_path / "scan.json")
        cluster.stop(COORDINATOR, *NODES)
        for name in (COORDINATOR, CLIENT):
            shutil.rmtree(cluster.datadir(name))
        where = f"tcp://127.0.0.1:{free_port()}"
        cluster.start(*NODES, more=("--rescue", f"home={where}"))
        sweep = ("rescue", "--coins", str(tmp_path / "scan.json"), "--fee-rate", "5sat/vB")
        told = cluster.run("home", *sweep, "--listen", where, passphrase=True)
        assert (told.code, "with --out" in told.talk) == (2, True), told
        cluster.run("home", *sweep, "--out", str(file["sweep"])).need()
        exported = ("psbt", "export", str(file["sweep"]), "--out", str(file["export"]))
        assert cluster.run("home", *exported).need()["signers"] == ["home", "phone", "core"]
        cosigner.does("commit", file["export"], file["committed"])
        gathers = ("rescue", "--psbt", str(file["committed"]), "--listen", where, "--timeout", "90s")
        asking = cluster.begin("home", *gathers)
        approve_rescue(cluster, *NODES)
        half = cluster.finish(asking).need()
        assert (half["state"], half["waits_for"]) == ("cosigning", ["core"])
        assert half["psbt"] == str(file["committed"].with_name("committed.cosign.psbt"))
        again = cluster.run("home", *gathers, passphrase=True)
        assert (again.code, "assent psbt import" in again.talk) == (2, True), again
        early = cluster.run("home", "psbt", "import", str(half["psbt"]), "--tx")
        assert (early.code, early.facts["error"]["code"]) == (2, "signatures-missing"), early
        cosigner.does("sign", Path(str(half["psbt"])), file["back"])
        final = cluster.run("home", "psbt", "import", str(file["back"]), "--tx").need()
    cosigner.end()
    transaction = bytes.fromhex(str(final["transaction"]))
    assert core_accepts(transaction, coins)
    assert address_to_script(PLACE, Network.REGTEST) in transaction
