"""The ready set-ups, made by `assent start` and `assent join` at terminals, on devices whose clocks the test moves."""

from __future__ import annotations

import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from e2e import warm
from e2e.joined import Devices
from e2e.terminals import Person, Terminal
from worlds.started import NODES, RESCUE, TREASURERS

CLOCK = Path(__file__).with_name("clock")

_PROGRAM = "import losses.clock.sitecustomize; from assent.__main__ import main; main()"
"""A warm process has started before it gets its environment, so it imports the module itself."""


class Owner(Person):
    """The owner of a device whose processes follow the file `clock` beside the home directories."""

    starts_as_release_2 = False

    @property
    def env(self) -> dict[str, str]:
        clock = {"PYTHONPATH": str(CLOCK), "LOSSES_CLOCK": str(self.home.parent / "clock")}
        return super().env | clock | ({"LOSSES_RELEASE_2": "1"} if self.starts_as_release_2 else {})

    @property
    def program(self) -> list[str]:
        return [sys.executable, "-c", _PROGRAM]

    @property
    def passphrase(self) -> str:
        return f"the passphrase of {self.name}"

    def gives(self, *words: str) -> Terminal:
        return Terminal(*words, env=self.env, program=self.program, is_warm=True)

    def stop(self) -> None:
        """Stop the device's processes, if any run."""
        warm.run([*self.program, "stop"], self.full_env)


@dataclass(frozen=True)
class SetUp:
    """The answers to `assent start`. An `earlier` set-up has release 2's policies, and so no rescue address."""

    name: str
    treasurers: tuple[str, ...] = ()
    earlier: bool = False

    def __str__(self) -> str:
        return f"release-2-{self.name}" if self.earlier else self.name

    @property
    def nodes(self) -> tuple[str, ...]:
        """The first device, the others, and last the spare, or the till that was a node in release 2."""
        nodes = NODES[self.name]
        return (*nodes[:-1], "till") if self.earlier and self.name == "shop" else nodes

    @property
    def threshold(self) -> int:
        return len(self.nodes) // 2 + 1


SOLO, COUPLE, SHOP = SetUp("solo"), SetUp("couple"), SetUp("shop")
TIERS = SetUp("tiers")
"""Its signer is a computer that is switched off here, and air-gapped in the matrix on the state machines."""
AMOUNTS = ("--small-up-to", "100000sat", "--offline-above", "0.05btc", "--offline", "spare")
COMPANY = SetUp("company", TREASURERS)
LOCKED_COMPANY = SetUp("company", TREASURERS[:2], earlier=True)
LOCKED_SHOP = SetUp("shop", earlier=True)


@dataclass(frozen=True)
class Made:
    """The switched-off devices of a finished set-up, the first address that they showed, and their seed phrases."""

    set_up: SetUp
    root: Path
    address: str
    seed_phrases: dict[str, str]

    def copy(self, root: Path) -> None:
        """Copy all devices into `root`."""
        shutil.copytree(self.root, root, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock"))
        for config in root.rglob("config.yaml"):
            config.write_text(config.read_text().replace(str(self.root), str(root)))


def make(set_up: SetUp, root: Path) -> Made:
    """Run `assent start` and `assent join` on empty devices, and switch them off."""
    (root / "clock").write_bytes(bytes(8))
    devices = Devices(root, set_up.nodes, set_up.treasurers)
    owners = devices.people = {name: Owner(root, name) for name in devices.people}
    owners[devices.host].starts_as_release_2 = set_up.earlier
    rescue = () if set_up.earlier else ("--rescue-to", RESCUE)
    try:
        address = devices.all_the_way("--set-up", set_up.name, *rescue, *(AMOUNTS if set_up == TIERS else ()))
        papers = {name: [owner.paper[str(n)] for n in range(1, 25)] for name, owner in owners.items()}
        return Made(set_up, root, address, {name: " ".join(words) for name, words in papers.items()})
    finally:
        for terminal in devices.typed.values():
            terminal.kill()
        for name in set_up.nodes:
            owners[name].stop()
