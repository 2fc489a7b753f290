"""The proof of a swap survives disk loss, through the nodes, a state store or a backup."""

import json
import shutil
import time

from e2e.seed_phrases import seed_phrase
from e2e.test_dead_disks import Stored
from money.test_invoices import SWAPS
from worlds.swaps import invoice, locking, swap_for

from assent.cli.commands import run
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.protocol.wallets.backup import read_backup
from cluster.protocol.wallets.backup_file import swaps_in
from taproot.lightning.swaps import write_swap

NODES = ("home", "phone", "offline")


def test_a_swap_outlives_the_disks_of_client_and_nodes(tmp_path, capsys):
    with Stored(tmp_path / "c", dict.fromkeys(NODES, SWAPS), kdf_memory_mib=19) as cluster:

        def do(name, *words):
            return cluster.run(name, *map(str, words), passphrase=True).need()

        def rebuild(name, *source):
            words = seed_phrase(cluster, name)
            shutil.rmtree(cluster.datadir(name))
            do(name, "recover", *source, "--name", name, "--words-file", words, "--kdf-memory", "19", "--yes")

        def backup(name):
            return cluster.run(name, "backup", "show").need()["backup"].encode()

        old, new, store, psbt = (
            cluster.root / one for one in ("home.vault.json", "new.json", "store", "pay.psbt")
        )
        cluster.create()
        store.mkdir()
        cluster.with_store("home", f"path: {store}")
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("vault", 2)
        swap = swap_for(invoice(int(time.time())))
        psbt.write_bytes(locking(read_backup(old.read_bytes())[1].public, swap))
        lockup = do(CLIENT, "sign", psbt, "--tx")["transaction"]

        rebuild(CLIENT, "--role", "client", "--backup", old)
        [taken] = do(CLIENT, "swap", "take")["taken"]
        assert do(CLIENT, "swap", "refund", taken, "--lockup", lockup, "--fee", "2sat/vB")["transaction"]

        new.write_bytes(backup("offline"))
        cluster.run("offline", "backup", "check", str(old)).need()
        cluster.store_is("home", behind=0)
        cluster.stop(COORDINATOR, *NODES)
        run(["audit", "--json", *(str(cluster.datadir(name)) for name in (COORDINATOR, *NODES))])
        assert json.loads(capsys.readouterr().out)["violated"] is False
        rebuild("home", "--from-store", store)
        rebuild("phone", "--backup", new)
        rebuild(CLIENT, "--role", "client", "--backup", new)
        cluster.start("home", "phone")
        for name in ("home", "phone", CLIENT):
            assert swaps_in(backup(name)) == ([write_swap(swap)], 0)
