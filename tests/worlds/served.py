"""A cluster of real processes with the shipped policies, whose client shares a device with the node `home`."""

from __future__ import annotations

import json
import os
import re
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from e2e.tour import REPOSITORY
from e2e.warm import WarmCluster
from worlds.btcd import MINER, Btcd
from worlds.client_wallet import client_wallet
from worlds.waiting import eventually

from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.demo.local_cluster import CLIENT, Done
from assent.events import ignore
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import opened, unseal_seed

FRIEND = MINER
"""The shipped policies pay small amounts to this address without asking."""

STRANGER = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
"""Every node asks its owner before it pays this address."""

PASSPHRASE = "the passphrase of this device"


@dataclass
class ServedCluster(WarmCluster):
    """The client's directory is inside that of `home`, as after `assent start`."""

    @classmethod
    def at(cls, root: Path, policy: str = "") -> ServedCluster:
        """Give each node the shipped policy of its own name, or all of them `policy`."""
        names = ("home", "phone", "offline")
        profiles = {name: (REPOSITORY / "configs" / f"{policy or name}.yaml").read_text() for name in names}
        return cls(root, profiles, kdf_memory_mib=19)

    def datadir(self, name: str) -> Path:
        return self.root / "home" / "client" if name == CLIENT else self.root / name

    def create(self) -> None:
        self.datadir("home").mkdir(mode=0o700, parents=True)
        super().create()

    def words(self, name: str, *words: str, passphrase: bool = False) -> list[str]:
        file = self.root / "passphrase"
        if not file.exists():
            file.touch(0o600)
            file.write_text(PASSPHRASE)
        return [*super().words(name, *words), *(["--passphrase-file", str(file)] if passphrase else [])]

    @property
    def client(self) -> DataDir:
        return DataDir(self.datadir(CLIENT), "regtest")

    def service_pid(self) -> int:
        return process_at(self.client.control_socket)

    def start_service(self) -> None:
        """Run `assent service run --background`, unless the service is running."""
        if not self.service_pid():
            self.run(CLIENT, "service", "run", "--background", passphrase=True).need()

    def kill_service(self) -> None:
        """Kill the service, and wait until its supervisor has started another."""
        os.kill(killed := self.service_pid(), signal.SIGKILL)
        eventually(lambda: self.service_pid() not in (0, killed))

    @contextmanager
    def running_whole_device(self) -> Iterator[list[str]]:
        """Have `assent run --background` run the node `home` and the service, and yield the parties that started."""
        self.stop_service()
        self.stop("home")
        try:
            yield self.run("home", "run", "--background", passphrase=True).need()["parties"]
        finally:
            stopped = self.run("home", "stop")
            self.start("home")
        assert (stopped.need(), self.service_pid()) == ({"stopped": ["node", "client"]}, 0)

    def stop_service(self) -> None:
        if self.service_pid():
            assert self.run(CLIENT, "stop").need() == {"stopped": ["client"]}

    def service_log(self) -> str:
        return (self.client.root / "run.log").read_text()

    def configure(self, key: str, value: str) -> None:
        """Set a key in the client's config.yaml."""
        file = self.client.config_file
        file.write_text(re.sub(rf"(?m)^{key}: .*\n", "", file.read_text()) + f"{key}: {value}\n")


@dataclass
class ServedWallet:
    """One wallet of a `ServedCluster`, on btcd."""

    cluster: ServedCluster
    name: str
    wallet_id: str
    node: Btcd

    @contextmanager
    def opened(self) -> Iterator[tuple[ClientSession, SyncedWallet]]:
        """Unlock the client and sync the wallet, in this process."""
        datadir = self.cluster.client
        with opened(datadir, "client") as party:
            keys = party.keys(unseal_seed(datadir, PASSPHRASE.encode()))
            client = ClientSession(ignore, party, keys, wallets_of_client(party))
            with client_wallet(client, self.name) as wallet:
                yield client, wallet

    def statuses(self) -> list[str]:
        return [payment["status"] for payment in self.run("payments").need()["payments"]]

    def run(self, *words: str) -> Done:
        return self.cluster.finish(self.begin(*words))

    def begin(self, *words: str):
        typed = [*words, "--wallet", self.name]
        if words[0] in {"pay", "bump", "cancel"}:
            return self.cluster.begin(CLIENT, *typed)
        return self.cluster._opened(self.cluster.words(CLIENT, *typed))

    def fund(self, *amounts_sats: int) -> None:
        address = str(self.run("receive").need()["address"])
        for sats in amounts_sats:
            self.node.give(address, sats)
        self.node.mine(1)

    def begin_paying(self, to: str, sats: int, wait: str = "0s"):
        return self.begin("pay", to, f"{sats}sat", "--fee", "2sat/vB", "--wait", wait)

    def pay(self, to: str, sats: int) -> Done:
        return self.cluster.finish(self.begin_paying(to, sats))

    def ask_to_pay(self, sats: int) -> str:
        """Start a payment that waits for its owners after the command has ended, and return its id."""
        done = self.pay(STRANGER, sats)
        assert (done.code, done.facts["outcome"]) == (5, "pending"), done
        return done.facts["payment"]["id"]

    def asked(self, node: str = "phone") -> list[str]:
        """Return the ids of the requests that wait for a node's owner."""
        return [matter["id"] for matter in self.cluster.pending(node)]

    def approve(self) -> None:
        """Approve the one waiting request on two nodes."""
        [request] = eventually(self.asked)
        for node in ("phone", "home"):
            eventually(lambda node=node: request in self.asked(node))
            self.cluster.approve(node, request)

    def pool(self) -> list[str]:
        return list(self.node("getrawmempool"))

    def paid_sats(self, address: str) -> list[int]:
        """Return the amounts that the transactions in the mempool pay to an address."""
        outputs = (out for txid in self.pool() for out in self.node("getrawtransaction", txid, 1)["vout"])
        return sorted(round(out["value"] * 1e8) for out in outputs if address in json.dumps(out))
