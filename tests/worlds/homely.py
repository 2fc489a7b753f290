"""A world whose first node and client have real data directories, so that CLI commands can run against them."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import zmq
from msgspec.structs import replace
from worlds.policed import PolicedWorld

from assent.cli.commands import run
from cluster.admin.node_handler import NodeHandler
from cluster.admin.sessions import Sessions
from cluster.io.storage.datadir import DataDir
from cluster.main.serving_node import _evidence_of_node
from cluster.process.control_socket import ControlServer
from cluster.process.party import opened, unseal_seed
from cluster.process.shells import is_shell_running
from cluster.protocol.keys.seed import Keys, Secrets
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord, WalletRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.public_part import entry_of
from cluster.protocol.roster.roster import ClientEntry, NodeEntry, Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.vault import Vault

PASS = ("--passphrase-file", "pass")
AT_NODE = ("--datadir", "node0")


class Homely(PolicedWorld):
    """A world where node0 and the client use keys from data directories. Its clock starts at the real time."""

    def __init__(
        self, places: dict[str, DataDir], policy: str, coordinators: tuple[str, ...] = ("coord",), people=None
    ) -> None:
        self.keys: dict[str, Keys] = {}
        self.entries: dict[str, NodeEntry | ClientEntry] = {}
        for name, place in places.items():
            self.keys[name] = unseal_seed(place, b"correct horse").keys("regtest")
            with opened(place) as party:
                entry = entry_of(party.part)
                assert isinstance(entry, NodeEntry | ClientEntry)
                self.entries[name] = entry
        super().__init__(policy, coordinators=coordinators, people=people)

    def _secrets(self, name: str, index: int) -> Secrets:
        return self.keys[name].secrets(index) if name in self.keys else super()._secrets(name, index)

    def _roster(self) -> Roster:
        self.now = Now(time.time_ns() // 1_000_000, 1_000)
        for name, keys in self.keys.items():
            self.seats[name].identity = keys.identity()  # type: ignore[assignment]
        made = super()._roster()
        node, client = self.entries["node0"], self.entries["client"]
        assert isinstance(node, NodeEntry)
        assert isinstance(client, ClientEntry)
        return replace(made, nodes=(node, *made.nodes[1:]), clients=(client, *made.clients[1:]))


@dataclass
class Home:
    """A `Homely` world, its wallet and node0's data directory."""

    world: Homely
    wallet: Wallet
    datadir: DataDir

    @classmethod
    def make(
        cls,
        root: Path,
        policy: str,
        coordinators: tuple[str, ...] = ("coord",),
        *,
        people=None,
        before_wallet=lambda world: None,
    ) -> Home:
        """Create both data directories in `root`, which must be the current directory, and generate a wallet."""
        for name, text in {"pass": "correct horse\n", "bad": "wrong\n"}.items():
            (root / name).write_text(text)
            (root / name).chmod(0o600)
        for role, name in (("node", "node0"), ("client", "client")):
            made = ["init", "--role", role, "--name", name, "--datadir", name, "--kdf-memory", "19", *PASS]
            assert run(made) == 0
        places = {name: DataDir(root / name, "regtest") for name in ("node0", "client")}
        world = Homely(places, policy, coordinators, people)
        before_wallet(world)
        return cls(world, world.make_wallet(), places["node0"])

    @contextmanager
    def running(self) -> Iterator[None]:
        """Serve node0's control socket for the duration of the block, as a running node would."""
        inner = self.world.watch.judges["node0"].inner
        exact, disk = encode(self.world.roster), self.world.seats["node0"].disk
        client = self.world.keys["client"]
        sessions = Sessions(
            self.world.node("node0").me, client.identity(), client.transport().secret, is_shell_running
        )
        handler = NodeHandler(self.world.node("node0"), exact, inner, lambda: disk, sessions)

        def handle(request: Mapping[str, object]) -> Mapping[str, object]:
            if request.get("do") == "evidence":  # served from the database that `lay_down` wrote
                with opened(self.datadir, "node") as party:
                    return _evidence_of_node(party, self.world.node("node0")).handle(request)
            facts, step = handler.handle(request, self.world.now, os.urandom(32))
            if step is not None:
                self.world.perform("node0", step)
            return facts

        server, done = ControlServer(self.datadir.control_socket, handle), threading.Event()

        def loop() -> None:
            while not done.is_set():
                poller = zmq.Poller()
                for descriptor, flags in server.pollables():
                    poller.register(descriptor, flags)
                poller.poll(5)
                server.service()

        thread = threading.Thread(target=loop)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
            server.close()

    def lay_down_client(self) -> None:
        """Write the client's simulated records to its data directory."""
        with opened(DataDir(self.datadir.root.parent / "client", "regtest"), "client") as party:
            party.append_records(RosterRecord(self.world.now.wall_ms, encode(self.world.roster)))
            party.store.append(self.world.seats["client"].disk)

    def lay_down(self) -> None:
        """Write node0's simulated records to its data directory, for commands that read a stopped node."""
        keys = self.world.keys["node0"]
        vault = Vault(keys.secrets, keys.sealing_key())

        def sealed(record: Record) -> Record:
            entry = read(record)
            if not isinstance(entry, WalletRecord):
                return record
            kept = vault.seal(record.wallet_id, self.wallet.recovery_data, os.urandom(32))
            return note(WalletRecord(entry.at_ms, entry.charter, kept), record.wallet_id)

        with opened(self.datadir) as party:
            party.append_records(RosterRecord(self.world.now.wall_ms, encode(self.world.roster)))
            party.store.append([sealed(record) for record in self.world.seats["node0"].disk])
