"""The home directories that `assent start` and `assent join` left in a release, run by today's program."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from e2e.warm import Warm
from stored.archives import unpack
from stored.clock_launcher import shifted_program
from stored.port_lock import alone_at
from worlds.phone_owner import PhoneOwner, SocketWorld
from worlds.ports import free_port

from assent.demo.local_cluster import COORDINATOR, NETWORK, LocalCluster
from cluster.io.storage.datadir import DataDir
from cluster.protocol.machine.step import Now
from cluster.protocol.records.log import Record

ONLINE = ("home", "phone")
DATA = ".local/share/assent"


@dataclass(slots=True)
class DeviceCluster(LocalCluster):
    """The devices home (node, coordinator and client), phone and offline, each in a home directory below `root`."""

    shift_ns: int = 0

    def datadir(self, name: str) -> Path:
        return self.root / "home" / DATA / name if name == COORDINATOR else self.root / name / DATA

    def _passphrase_file(self, name: str) -> Path:
        return self.root / f"{'home' if name == COORDINATOR else name}.passphrase"

    def place(self, name: str) -> DataDir:
        return DataDir(self.datadir(name), NETWORK)

    def program(self, name: str) -> list[str]:
        return shifted_program(self.shift_ns)

    def told(self, name: str, *words: str, passphrase: bool = False) -> dict[str, Any]:
        """Return the JSON answer of a command, or raise its error."""
        return dict(self.run(name, *words, passphrase=passphrase).need())

    def run_devices(self, *names: str) -> None:
        """Run `assent run` on these devices, and wait until they are ready."""
        for name in names:
            with (self.root / f"{name}.log").open("ab") as log:
                self.running[name] = self._opened(self.words(name, "run", passphrase=True), log)
        for name in names:
            self._await_ready(name)

    def restart_all_online(self, later_ms: int) -> None:
        """Stop everything, let time pass, and start the coordinator and all three nodes, which confirm the time."""
        self.close()
        self.shift_ns += later_ms * 1_000_000
        self.start(COORDINATOR, *self.nodes)


def devices_in(root: Path) -> DeviceCluster:
    """Return the stopped devices below `root`."""

    def popen(typed: list[str], **streams: Any) -> subprocess.Popen[bytes]:
        return Warm(typed, env={**os.environ, "HOME": str(root), "XDG_DATA_HOME": ""}, **streams)

    return DeviceCluster(root, dict.fromkeys((*ONLINE, "offline"), ""), popen=popen)


def stored_phone(stored: dict, shift_ns: int) -> PhoneOwner:
    world = SocketWorld(
        [
            Record(kind, bytes.fromhex(wallet), bytes.fromhex(body))
            for kind, wallet, body in stored["records"]
        ],
        {name: bytes.fromhex(value) for name, value in stored["things"].items()},
    )
    world.now = lambda: Now((time.time_ns() + shift_ns) // 1_000_000, time.monotonic_ns() // 1_000_000)
    return PhoneOwner(world, bytes.fromhex(stored["secret"]))


@contextmanager
def opened(
    archive: Path, root: Path, online: Sequence[str] = ONLINE
) -> Iterator[tuple[DeviceCluster, dict[str, Any]]]:
    """Unpack the devices, and run the online ones at the hour when they were left. Yield them and their facts.

    The client's chain backend moves to a free port, `facts["chain_port"]`, where nothing listens yet.
    The coordinator's port is in the signed roster, and cannot move.
    """
    folder = unpack(archive, root)
    facts = json.loads((folder / "facts.json").read_text())
    stored_port, facts["chain_port"] = facts["chain_port"], free_port()
    for config in folder.rglob("config.yaml"):
        text = config.read_text().replace(f"127.0.0.1:{stored_port}", f"127.0.0.1:{facts['chain_port']}")
        config.write_text(text.replace("@ROOT@", str(folder)))
    with alone_at(facts["endpoint"]), devices_in(folder) as devices:
        devices.shift_ns = facts["left_at_ms"] * 1_000_000 - time.time_ns()
        devices.run_devices(*online)
        yield devices, facts
