"""A live cluster for benchmarks: real processes set up through the CLI, and a client in this process."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from assent._device.processes.program import program
from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster
from cluster.devices.client_views import SigningView
from cluster.devices.client_wallets import ClientWallets
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import ClientConnection, now
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.sealed import MINIMUM_COST, passphrase_bytes
from cluster.protocol.wallets.wallet import Wallet
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

NODES = ("home", "phone", "offline")
THRESHOLD = 2
FRIEND = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"
PATIENCE_S = 60.0

PROFILE = f"""\
schema: 1
name: NAME
network: regtest
lists:
  friends: [{FRIEND}]
limits:
  amount: {{sent: 1btc}}
  fee: {{max: 1_000_000sat, max_rate: 100sat/vB, max_share: unlimited}}
  velocity: [{{window: 24h, sum: 1_000_000btc, count: 1_000_000}}]
tiers:
  - {{name: everyday, when: {{pays_only: [friends, own]}}, then: approve}}
"""
"""A profile in which every rule is evaluated for every spend, and none refuses."""


@dataclass
class Asker:
    """A client with one open connection to a running cluster."""

    line: ClientConnection
    wallet: Wallet
    cluster: LocalCluster
    number: int = 0

    def psbts(self, count: int, *, inputs: int) -> list[bytes]:
        """Return `count` distinct PSBTs, each with `inputs` inputs, one payment and change."""
        self.number += count
        return [spend(self.wallet, inputs=inputs, number=self.number - i) for i in range(count)]

    def sign(self, psbts: Sequence[bytes], *, in_flight: int = 1) -> tuple[list[float], float]:
        """Request signatures for `psbts`, `in_flight` at a time.

        Returns each request's milliseconds until the verified transaction, including the client's own
        validation of the PSBT, and the throughput in signatures per second.
        """
        waiting = list(reversed(psbts))
        asked: list[tuple[float, SigningView]] = []
        taken: list[float] = []
        started = time.perf_counter()

        def turn() -> bool:
            for pair in [pair for pair in asked if pair[1].final is not None]:
                taken.append((time.perf_counter() - pair[0]) * 1000)
                asked.remove(pair)
                del self.line.client.signing[pair[1].subject.request_id]
            for _, view in asked:
                if view.state in {"refused", "rejected", "expired", "closed"}:
                    raise RuntimeError(f"the cluster did not sign: {view.state} {', '.join(view.codes)}")
            while waiting and len(asked) < in_flight:
                asked.append(self._ask(waiting.pop()))
            return not asked

        if not self.line.wait(turn, PATIENCE_S):
            raise RuntimeError(f"{len(asked)} requests got no signature ({self.line.client.trouble})")
        return taken, len(psbts) / (time.perf_counter() - started)

    def _ask(self, psbt: bytes) -> tuple[float, SigningView]:
        started = time.perf_counter()
        request_id, step = self.line.client.request(self.wallet, psbt, "", now(), os.urandom(32))
        self.line.send(step)
        return started, self.line.client.signing[request_id]


def spend(wallet: Wallet, *, inputs: int, number: int) -> bytes:
    """Return a PSBT with `inputs` inputs that pays `FRIEND` and change, distinct for each `number`."""
    coins = [
        Coin(OutPoint(number.to_bytes(4) + i.to_bytes(4) + bytes(24), 0), 100_000, WalletPath(0, i % 20))
        for i in range(inputs)
    ]
    payment = Payment.to_address(FRIEND, 50_000, wallet.public.network)
    return build_psbt(
        wallet.public, coins=coins, payments=[payment], fee_sats=500 * (inputs + 2), change=WalletPath(1, 0)
    )


def made(root: Path, *, names: Sequence[str] = NODES, kdf_memory_mib: int | None = None) -> LocalCluster:
    """Create a cluster's data directories and accept its roster, without starting it.

    By default it uses the cheapest allowed key derivation, whose cost is measured separately.
    """
    memory = MINIMUM_COST.memory_kib // 1024 if kdf_memory_mib is None else kdf_memory_mib
    profiles = {name: PROFILE.replace("NAME", name) for name in names}
    cluster = LocalCluster(root, profiles, kdf_memory_mib=memory)
    cluster.create()
    cluster.accept_roster()
    return cluster


@contextmanager
def living(root: Path) -> Iterator[Asker]:
    """Run three nodes and a coordinator with a 2-of-3 wallet, and yield a connected client."""
    with made(root) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("bench", THRESHOLD)
        with opened(DataDir(cluster.datadir(CLIENT), "regtest"), "client") as party:
            secret = passphrase_bytes((root / f"{CLIENT}.passphrase").read_text(encoding="utf-8").strip())
            keys = party.keys(unseal_seed(party.datadir, secret))
            book = ClientWallets.of(party.records)
            wallet = book.wallets["bench"].wallet
            assert wallet is not None  # keygen ended
            with ClientConnection(party, keys, book) as connection:
                yield Asker(connection, wallet, cluster)
    audited(cluster)


def audited(cluster: LocalCluster) -> None:
    """Raise RuntimeError if the run's records fail the audit. Rules that need transcripts may stay unproven."""
    datadirs = [str(cluster.datadir(name) / "regtest") for name in (COORDINATOR, *cluster.nodes)]
    command = [*program(), "audit", *datadirs, "--json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    rules = json.loads(done.stdout).get("rules", ()) if done.returncode in {0, 3} else ()
    if ("N4", "holds") not in {(rule["rule"], rule["outcome"]) for rule in rules}:
        raise RuntimeError(f"the audit of this run failed: {done.stdout}{done.stderr}")
