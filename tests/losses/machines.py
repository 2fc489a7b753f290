"""The machines and the papers of an owner, and how they are lost."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from losses.kinds import Kind
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK, LocalCluster
from cluster.io.storage.datadir import DataDir
from cluster.protocol.wallets.backup import read_backup
from cluster.protocol.wallets.backup_paper import qr_parts


@dataclass
class Machines:
    """One wallet of one cluster; beside its disks lie sheets of words, policies, a list of coins and PSBTs."""

    cluster: LocalCluster
    kind: Kind

    def __post_init__(self) -> None:
        """Lay the papers out."""
        self.wallet = read_backup(self.early.read_bytes())[1]
        for name in self.cluster.nodes:
            policy = self.file(f"{name}.policy.yaml").read_text()
            rescue = "" if "rescue:" in policy else f"rescue: {{to: {self.kind.place}, fee: 200_000sat}}\n"
            self.file(f"{name}.yaml").write_text(policy + rescue)

    def file(self, name: str) -> Path:
        """A file on the desk, by the name that it has on the page."""
        return self.cluster.root / name

    @property
    def early(self) -> Path:
        """The first copy of the backup that an owner made in the ceremony, when nobody had confirmed one."""
        copies = self.cluster.root.glob(f"*.{self.kind.wallet}.json")
        return next(copy for copy in copies if not read_backup(copy.read_bytes())[0].acks)

    def starts(self, *names: str) -> None:
        """Processes begin, and nodes have vouched for each other; an owner who had frozen the wallet thaws it."""
        self.cluster.start(*names)
        self.settles()
        for name in self.running:
            shown = self.cluster.ask(name, {"do": "status"})["wallets"]
            assert isinstance(shown, list)
            if any(one["frozen_by_owner"] for one in shown if one["name"] == self.kind.wallet):
                self.cluster.run(name, "thaw", "--wallet", self.kind.wallet, passphrase=True).need()

    def settles(self) -> None:
        """Wait until no node that runs waits for another one."""
        self.waits(lambda: all(self.heads(name)["settled"] for name in self.running))

    def heads(self, name: str) -> Mapping[str, object]:
        """What a node says of its records."""
        heads = self.cluster.ask(name, {"do": "status"})["heads"]
        assert isinstance(heads, dict)
        return heads

    @property
    def running(self) -> list[str]:
        """The nodes that run."""
        return [name for name in self.cluster.nodes if name in self.cluster.running]

    def loses(self, *names: str, words: bool = False) -> None:
        """Machines are gone with all that is on their disks, and with their sheets of words if so."""
        self.cluster.stop(*(name for name in names if name in self.cluster.running), kill=True)
        for name in names:
            shutil.rmtree(self.cluster.datadir(name))
            if words:
                self.file(f"{name}.words").unlink()
        self.lost_at = time.monotonic()

    def burns(self, printed: str) -> tuple[str, ...]:
        """Every machine is gone. A print is left, made early or late, and sheets for as many nodes as must sign.

        The roster's file burned too; the codes of the print take its place.
        """
        copy = self.early
        if printed == "late":
            copy = self.file("late.json")
            words = ("backup", "show", "--wallet", self.kind.wallet, "--out", str(copy))
            self.cluster.run(CLIENT, *words).need()
        codes = "\n".join(qr_parts(read_backup(copy.read_bytes())[0]))
        for name in ("printed.txt", "copy.json", "roster.json"):
            self.file(name).write_text(codes)
        self.loses(*(path.stem for path in self.cluster.root.glob("*.passphrase")))
        if self.kind.needed == len(self.kind.members):
            return self.kind.members
        self.file("phone.words").unlink()
        return "home", "offline"

    def keeps_state(self, name: str) -> None:
        """A node begins to keep its state on another disk too, as the first step of the page says, and all run."""
        self.file("store").mkdir()
        datadir = DataDir(self.cluster.datadir(name), NETWORK)
        datadir.config_file.write_text(
            f"{datadir.config_file.read_text()}state_store:\n  path: {self.file('store')}\n"
        )
        self.starts(COORDINATOR, *self.cluster.nodes)
        self.waits(lambda: self.cluster.ask(name, {"do": "status"})["state_store"]["behind"] == 0)

    def is_heard(self, name: str) -> bool:
        """Whether the other nodes know how far a node's records have come."""
        records = self.cluster.ask(name, {"do": "status"})["records"]
        peers = [peer for one in self.running if one != name for peer in self.heads(one)["peers"]]
        return all(peer.get("records") == records for peer in peers if peer["name"] == name)

    def log(self, name: str) -> str:
        """The end of what a process said."""
        return self.file(f"{name}.log").read_text(errors="replace")[-2_000:]

    def waits(self, holds: Callable[[], object]) -> None:
        """Wait until something holds."""
        eventually(holds, lambda: {name: (self.heads(name), self.log(name)) for name in self.running})
