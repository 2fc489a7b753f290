"""The ready set-ups, made by `assent start` and `assent join` at terminals, on devices whose clocks the test moves."""

from __future__ import annotations

import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from e2e import warm
from e2e.joined import OWN, Devices, type_codes
from e2e.stick import Walk
from e2e.terminals import Person, Terminal
from losses.phones import PAGE, Handset
from worlds.phone_owner import SocketWorld
from worlds.ports import free_port
from worlds.started import NODES, RESCUE, TREASURERS
from worlds.waiting import PATIENCE_S

CLOCK = Path(__file__).with_name("clock")

_PROGRAM = "import losses.clock.sitecustomize; from assent.__main__ import main; main()"
"""A warm process has started before it gets its environment, so it imports the module itself."""


class Owner(Person):
    """The owner of a device whose processes follow the file `clock` beside the home directories."""

    starts_as_release_2 = False
    moved_from = ""

    @property
    def env(self) -> dict[str, str]:
        clock = {"PYTHONPATH": str(CLOCK), "LOSSES_CLOCK": str(self.home.parent / "clock")}
        return super().env | clock | ({"LOSSES_RELEASE_2": "1"} if self.starts_as_release_2 else {})

    @property
    def program(self) -> list[str]:
        return [sys.executable, "-c", _PROGRAM]

    @property
    def passphrase(self) -> str:
        return f"the passphrase of {self.moved_from or self.name}"

    def gives(self, *words: str) -> Terminal:
        return Terminal(*words, env=self.env, program=self.program, is_warm=True)

    def stop(self) -> None:
        """Stop the device's processes, if any run."""
        warm.run([*self.program, "stop"], self.full_env)


@dataclass(frozen=True)
class SetUp:
    """The answers to `assent start`. An `earlier` set-up has release 2's policies, and so no rescue address.

    If it is `in_hand`, the phone is the app and the three tiers' signer is air-gapped. Otherwise all are computers.
    """

    name: str
    treasurers: tuple[str, ...] = ()
    earlier: bool = False
    in_hand: bool = False

    def __str__(self) -> str:
        return f"{'release-2-' * self.earlier}{self.name}{'-in-hand' * self.in_hand}"

    @property
    def nodes(self) -> tuple[str, ...]:
        """The first device, the others, and last the spare, or the till that was a node in release 2."""
        nodes = NODES[self.name]
        if self.air_gapped:
            return (*nodes[:-1], *self.air_gapped)
        return (*nodes[:-1], "till") if self.earlier and self.name == "shop" else nodes

    @property
    def air_gapped(self) -> tuple[str, ...]:
        return ("offline",) if self.in_hand and self.name == "tiers" else ()

    @property
    def threshold(self) -> int:
        return len(self.nodes) // 2 + 1


SOLO, COUPLE, SHOP = SetUp("solo"), SetUp("couple"), SetUp("shop")
TIERS = SetUp("tiers")
"""Its signer is a computer that is switched off."""
SOLO_IN_HAND, TIERS_IN_HAND = SetUp("solo", in_hand=True), SetUp("tiers", in_hand=True)
AMOUNTS = ("--small-up-to", "100000sat", "--offline-above", "0.05btc")
"""These are not the suggested ones, so a device that forgets them shows."""
COMPANY = SetUp("company", TREASURERS)
READY = (SOLO, TIERS, COUPLE, COMPANY, SHOP)
LOCKED_COMPANY = SetUp("company", TREASURERS[:2], earlier=True)
LOCKED_SHOP = SetUp("shop", earlier=True)


@dataclass(frozen=True)
class Made:
    """The switched-off devices of a finished set-up, the first address that they showed, and their seed phrases."""

    set_up: SetUp
    root: Path
    address: str
    seed_phrases: dict[str, str]
    phone: SocketWorld | None = None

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
    for owner in owners.values():
        owner.starts_as_release_2 = set_up.earlier
    rescue = () if set_up.earlier else ("--rescue-to", RESCUE)
    options = ("--set-up", set_up.name, *rescue, *(AMOUNTS if set_up.name == "tiers" else ()))
    phone = Handset(root)
    try:
        if set_up.in_hand:
            address = _with_phone(devices, phone, options)
        else:
            address = devices.all_the_way(*options, *(("--offline", "spare") if set_up == TIERS else ()))
        phone.close()
        papers = {name: [owner.paper[str(n)] for n in range(1, 25)] for name, owner in owners.items()}
        seed_phrases = {name: " ".join(words) for name, words in papers.items()}
        return Made(set_up, root, address, seed_phrases, phone.storage if set_up.in_hand else None)
    finally:
        phone.close()
        for terminal in devices.typed.values():
            terminal.kill()
        for name in set_up.nodes:
            owners[name].stop()


def _with_phone(devices: Devices, phone: Handset, options: tuple[str, ...]) -> str:
    """Set up home, the app and a third device, which is air-gapped in the three tiers. Return the first address."""
    third, walk, app = devices.names[-1], Walk(devices), phone.load()
    stick = ("--out", walk.stick.at_home) if third == "offline" else ()
    home = devices.start(*options, "--phone", "--page", PAGE, "--door", f"127.0.0.1:{free_port()}", *stick)
    link = home.see(r"\n    (http://\S+)\n")[1]
    app.does(lambda: app.phone.look(link))
    words = app.does(lambda: app.phone.create(app.secret, b"passkey", "phone", "node"))["words"]
    devices.people["phone"].paper = {str(n): word for n, word in enumerate(words, 1)}
    seated = app.begin(lambda: app.phone.sit(link, app.secret))
    home.see(r"joined: [^\n(]*\bphone\b")
    if stick:
        walk.introduces()
        codes = {third: walk.brings_plan()[1]}
    else:
        codes = {third: devices.join(third).see(OWN)[1]}
    plan = seated.result(PATIENCE_S)
    codes |= {"home": home.see(OWN)[1], "phone": " ".join(plan["own"])}
    type_codes(home, codes)
    made = app.begin(lambda: app.phone.agree({name: codes[name] for name in plan["asked"]}, app.secret))
    if stick:
        walk.brings_codes(codes)
        walk.makes_key()
    else:
        type_codes(devices.typed[third], codes)
        devices.addresses()
    return made.result(PATIENCE_S)["address"]
