"""A small Lightning network and a threshold wallet on one chain, all real processes; each module has its own."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from e2e.seed_phrases import seed_phrase
from e2e.warm import WarmCluster
from worlds.btcd import FAUCET, Btcd
from worlds.btcd import program as btcd_program
from worlds.lnd import Lnd
from worlds.lnd import program as lnd_program

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK, LocalCluster
from cluster.protocol.wallets.backup import read_backup
from taproot import PublicWallet

PROFILE = """\
schema: 1
name: lightning
network: regtest
limits:
  fee: {max: 100_000sat, max_rate: 500sat/vB}
  amount: {sent: unlimited}
  swaps: {fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 3}
  velocity: [{window: 24h, count: 1000}]
tiers:
  - {name: anything, when: {pays_only: anyone}, then: approve}
"""

WALLET = "savings"
COINS, COIN_SATS = 8, 10_000_000
CHANNEL_SATS = 10_000_000


@pytest.fixture(scope="module")
def btcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Btcd]:
    """The chain. Rewards go to the faucet, so mining does not change what the wallet holds."""
    for name, binary in (("lnd", lnd_program()), ("btcd", btcd_program())):
        if not binary.exists():
            pytest.skip(f"needs {name} at {binary}: make peers, or name one in ASSENT_{name.upper()}")
    with Btcd(tmp_path_factory.mktemp("btcd"), FAUCET, tls=True) as node:
        node.mine(460)  # older btcd versions activate SegWit only by this height
        yield node


@pytest.fixture(scope="module")
def shop(btcd: Btcd, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lnd]:
    """The node that writes invoices."""
    with Lnd(tmp_path_factory.mktemp("shop"), btcd) as node:
        yield node


@pytest.fixture(scope="module")
def provider(btcd: Btcd, shop: Lnd, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lnd]:
    """The node that pays them, with a ready channel to the shop."""
    with Lnd(tmp_path_factory.mktemp("provider"), btcd) as node:
        node.open_channel(shop, CHANNEL_SATS)
        yield node


@pytest.fixture(scope="module")
def cluster(btcd: Btcd, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    """A running 2-of-3 FROST wallet with coins at its first address. The client follows the chain; the nodes do not."""
    profiles = dict.fromkeys(("home", "phone", "offline"), PROFILE)
    with WarmCluster(tmp_path_factory.mktemp("ln"), profiles, kdf_memory_mib=19) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        made.make_wallet(WALLET, 2)
        config = made.datadir(CLIENT) / NETWORK / "config.yaml"
        config.write_text(f"{config.read_text()}chain: {btcd.where}\n")
        address = str(made.run(CLIENT, "receive").need()["address"])
        for _ in range(COINS):
            btcd.give(address, COIN_SATS)
        btcd.mine(1)
        yield made


@pytest.fixture(scope="module")
def client_words(cluster: LocalCluster) -> Path:
    """The client's seed phrase, in a file for `--words-file` outside its data directory."""
    return seed_phrase(cluster, CLIENT)


@pytest.fixture(scope="module")
def wallet(cluster: LocalCluster) -> PublicWallet:
    """The wallet's public data, as a watch-only program has it."""
    _, found = read_backup((cluster.root / f"home.{WALLET}.json").read_bytes())
    return found.public
