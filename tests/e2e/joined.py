"""Pairs devices with `assent start` and `assent join`, driven through pseudo terminals."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from btclib.tx import Tx
from e2e import warm
from e2e.terminals import PROGRAM, Person, Terminal
from e2e.tour import free_port

from assent.demo.regtest import RegtestChain
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.protocol.wallets.backup import read_backup
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

COMMON = r"\n    ([a-z ]+?) +on every screen"
OWN = r"\n    ([a-z ]+?) +only on this one"
ASKED = r"Confirmation code shown on (\S+|the newcomer's device) \(or no\): "
QUICK = ("--kdf-memory", "19")
FRIEND = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"


def type_codes(at: Terminal, codes: Mapping[str, str]) -> None:
    """Type the confirmation codes that a device asks for. `codes` has those of all devices in the pairing."""
    at.type(codes[at.see(ASKED)[1]])
    # Some tests start with a release before 16, which asks one owner for only one code.
    if len(codes) > 2 and "is not your own, type no" not in at.screen:
        at.type(codes[at.see(ASKED)[1]])


@dataclass
class Devices:
    """Owners with one device each. `typed` holds their current terminals."""

    root: Path
    names: Sequence[str] = ("home", "phone", "offline")
    treasurers: Sequence[str] = ()
    port: int = field(default_factory=free_port)
    typed: dict[str, Terminal] = field(default_factory=dict)
    invitation: str = ""
    cost: Sequence[str] = QUICK
    """The options for the passphrase's key derivation cost; () for the real default."""

    second: str = ""
    """The device that offers to run the second coordinator. On one machine none does so by itself."""

    def __post_init__(self) -> None:
        self.people = {name: Person(self.root, name) for name in (*self.names, *self.treasurers)}

    @property
    def host(self) -> str:
        return self.names[0]

    def start(self, *more: str) -> Terminal:
        """Run `assent start` on the first device until it shows the invitation."""
        at = self.begin(self.host, "start", "--listen", f"127.0.0.1:{self.port}", *self.cost, *more)
        at.answer("called.*: ", self.host)
        if "tiers" not in more:
            at.answer("How many devices.*: ", str(len(self.names)))
            at.answer("agree to a payment.*: ", "")
        elif "--small-up-to" not in more:
            at.answer("Small payments go up to.*: ", "")
            at.answer("must sign above.*: ", "")
        if self.treasurers:
            at.answer("How many treasurers.*: ", str(len(self.treasurers)))
        if "--rescue-to" not in more:
            at.answer("Rescue address.*: ", "")
        self.people[self.host].sets_up(at)
        self.invitation = at.see(r"assent join (\S+)")[1]
        return at

    def join(self, name: str, *more: str) -> Terminal:
        """Run `assent join` on another device, through the seed phrase step."""
        more += ("--treasurer",) if name in self.treasurers else ()
        more += ("--listen", f"127.0.0.1:{free_port()}") if name == self.second else ()
        at = self.begin(name, "join", self.invitation, *self.cost, *more)
        at.answer("called.*: ", name)
        self.people[name].sets_up(at)
        return at

    def join_in_order(self, *names: str) -> list[Terminal]:
        """Join each device only after the one before it has arrived: the order decides who is offered which role."""
        host, terminals = self.typed[self.host], []
        seen = host.seen
        for name in names:
            terminals.append(self.join(name))
            if name != names[-1]:
                host.see(rf"joined: [^\n(]*\b{name}\b")
        host.seen = seen
        return terminals

    def begin(self, name: str, *words: str) -> Terminal:
        self.typed[name] = self.people[name].gives(*words)
        return self.typed[name]

    def compare(self, *names: str) -> None:
        """Type on each device the confirmation codes that the others show."""
        names = names or tuple(self.people)
        common = {self.typed[name].see(COMMON)[1] for name in names}
        assert len(common) == 1
        own = {name: self.typed[name].see(OWN)[1] for name in names}
        for name in names:
            type_codes(self.typed[name], own)

    def addresses(self) -> set[str]:
        """Assert that all commands succeed, and return the first address from each screen that shows one."""
        found = set()
        for name, at in self.typed.items():
            if name in self.names:
                found.add(at.see(r"\n(bcrt1\w+)\n")[1])
            assert at.end() == 0, at.screen
        return found

    def all_the_way(self, *more: str) -> str:
        """Run the whole set-up, from empty devices to the first address."""
        self.start(*more)
        self.join_in_order(*self.names[1:], *self.treasurers)
        self.compare()
        if "shop" in more:
            host = self.typed[self.host]
            seen = host.seen
            host.answer(r"Invite the till now\?.*: ", "n")
            host.seen = seen  # the first address is above that prompt
        [address] = self.addresses()
        return address

    def run(self, name: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run a non-interactive command on a device."""
        if self.people[name].is_warm:
            return warm.run([*PROGRAM, *words], self.people[name].full_env)
        return subprocess.run(
            [*PROGRAM, *words], env=self.people[name].full_env, capture_output=True, text=True, check=False
        )

    def close(self) -> None:
        """Stop all processes."""
        for at in self.typed.values():
            at.kill()
        for name in self.names:
            self.run(name, "stop")


class SyncedWallet:
    """The wallet's funds on a private chain, and payments from them."""

    def __init__(self, devices: Devices, chain: RegtestChain, address: str) -> None:
        self.devices, self.chain = devices, chain
        txid, vout, sats = chain.fund(address_to_script(address, Network.REGTEST))
        self.coin = Coin(OutPoint(txid, vout), sats, WalletPath(0, 0))
        self.paid = 0

    def writes(self, sats: int) -> Path:
        """Write an unsigned payment."""
        backup = root_of(self.devices, "phone").backup_dir / "savings.json"
        public = read_backup(backup.read_bytes())[1].public
        self.paid += 1
        file = self.devices.root / f"{self.paid}.psbt"
        change = WalletPath(1, self.paid)
        payment = Payment.to_address(FRIEND, sats, Network.REGTEST)
        psbt = build_psbt(public, coins=[self.coin], payments=[payment], fee_sats=1_000, change=change)
        file.write_bytes(psbt)
        return file

    def wakes(self, *names: str) -> None:
        """Restart the processes that another test stopped."""
        for name in names:
            if not process_at(root_of(self.devices, name).control_socket):
                at = self.devices.begin(name, "run")
                at.answer("Passphrase: ", f"the passphrase of {name}")
                at.see("running on this device")

    def asks(self, sats: int, name: str = "home") -> Terminal:
        """Start one more command."""
        self.wakes("home", "phone")
        file = self.writes(sats)
        at = self.devices.begin(name, "sign", str(file), "--tx")
        at.answer("Passphrase: ", f"the passphrase of {name}")
        return at

    def pays(self, sats: int) -> None:
        """Make a payment and assert that Bitcoin Core's validation code accepts a block with it."""
        at = self.asks(sats)
        transaction = bytes.fromhex(at.see(r"\n(0[12]0000000001[0-9a-f]+)\n")[1])
        assert at.end() == 0, at.screen
        self.chain.mine([transaction])
        left = self.coin.amount_sats - sats - 1_000
        vout = [one.value for one in Tx.parse(transaction).vout].index(left)
        self.coin = Coin(OutPoint(self.chain.txid(transaction), vout), left, WalletPath(1, self.paid))


def root_of(devices: Devices, name: str) -> DataDir:
    return DataDir(devices.people[name].home / ".local/share/assent", "regtest")
