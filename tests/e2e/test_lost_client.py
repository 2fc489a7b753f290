"""After a client loses its disk, its seed phrase, the roster and the coordinator are enough to pay again."""

from __future__ import annotations

import shutil
import time
from pathlib import Path

from e2e.seed_phrases import seed_phrase
from e2e.test_worst_day import NODES, POLICY
from e2e.warm import WarmCluster
from worlds.spends import STRANGER

from assent.demo.local_cluster import CLIENT, COORDINATOR, Done, LocalCluster
from cluster.coordinator.rebuilding import FRESH_MS
from cluster.protocol.wallets.backup import read_backup
from cluster.protocol.wallets.wallet import Wallet
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


def pays(cluster: LocalCluster, wallet: Wallet, index: int) -> Done:
    """Pay a friend from a UTXO at this address."""
    coin = Coin(OutPoint(bytes([index]) * 32, 0), 60_000, WalletPath(0, index))
    psbt = build_psbt(
        wallet.public,
        coins=[coin],
        payments=[Payment(STRANGER, 20_000)],
        fee_sats=500,
        change=WalletPath(1, 0),
    )
    file = cluster.root / f"{index}.psbt"
    file.write_bytes(psbt)
    return cluster.run(CLIENT, "sign", str(file), "--timeout", "40s", passphrase=True)


def test_a_lost_client_comes_back_from_its_words_and_pays_again(tmp_path: Path) -> None:
    with WarmCluster(tmp_path / "c", dict.fromkeys(NODES, POLICY), kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("vault", 2)
        _, wallet = read_backup((cluster.root / "home.vault.json").read_bytes())
        pays(cluster, wallet, 6).need()
        # until then, the coordinator serves the nodes' replies from before the payment
        time.sleep(FRESH_MS / 1000)
        before = cluster.run(CLIENT, "wallets").need()
        words = seed_phrase(cluster, CLIENT)
        shutil.rmtree(cluster.datadir(CLIENT))
        cluster.run(
            CLIENT, "recover", "--role", "client", "--name", CLIENT, "--roster", str(cluster.root / "roster.json"),
            "--words-file", str(words), "--kdf-memory", "19", "--yes", passphrase=True,
        ).need()  # fmt: skip
        assert cluster.run(CLIENT, "address", "--new").code == 3
        status = cluster.run(CLIENT, "status", passphrase=True).need()
        assert status["wallets_to_take"] == 1
        done = cluster.run(CLIENT, "wallet", "take", "--yes", passphrase=True)
        assert done.need()["taken"] == [
            {"name": "vault", "wallet_id": wallet.wallet_id.hex(), "next_receive": 7}
        ]
        assert "2 of 3: home, offline, phone" in done.talk
        assert cluster.run(CLIENT, "wallets").need() == before
        assert cluster.run(CLIENT, "address", "--new").need()["index"] == 7, "none that was used before"
        pays(cluster, wallet, 7).need()
        assert cluster.run(CLIENT, "wallet", "take", "--yes", passphrase=True).need() == {
            "taken": [],
            "left": [],
        }
