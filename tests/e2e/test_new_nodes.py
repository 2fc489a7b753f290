"""Computers take the place of nodes at real terminals, in a wallet from `assent start`."""

from __future__ import annotations

import json
import re
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from e2e.joined import ASKED, COMMON, OWN, QUICK, Devices, SyncedWallet, root_of
from e2e.terminals import Person, Terminal
from e2e.tour import free_port

from assent._client.boards import known_members
from assent._device.profile_files import first_policy
from assent.demo.regtest import RegtestChain
from assent.node import Node
from cluster.errors import ClusterError
from cluster.judge.profiles import Texts
from cluster.process.control_socket import process_at
from cluster.process.party import active_policies, opened
from cluster.records.log import NO_WALLET
from cluster.wallets.backup import decode_backup

pytestmark = pytest.mark.slow


class Owner:
    """The owner of three computers, whose ready policies have a delay of a second instead of two days."""

    def __init__(self, devices: Devices, chain: RegtestChain) -> None:
        self.devices = devices
        self.wallet = SyncedWallet(devices, chain, devices.all_the_way())
        for name in devices.names:
            devices.run(name, "stop")
        for name in devices.names:
            with opened(root_of(devices, name)) as party:
                text = active_policies(party)[NO_WALLET].text.replace("cooldown: 48h", "cooldown: 1s")
                party.append_records(first_policy(Texts(text), "regtest"))
            self.starts(name)

    def types(self, name: str, *words: str) -> Terminal:
        self.devices.people.setdefault(name, Person(self.devices.root, name))
        return self.devices.begin(name, *words)

    def unlocks(self, name: str, at: Terminal) -> None:
        at.answer("Passphrase[^\n]*: ", f"the passphrase of {name}")

    def starts(self, name: str) -> None:
        self.unlocks(name, at := self.types(name, "run", "--background"))
        assert at.end() == 0, at.screen

    def loses(self, name: str) -> None:
        self.devices.run(name, "stop")
        root = root_of(self.devices, name).root
        until(lambda: shutil.rmtree(root, ignore_errors=True) or not root.exists())

    def joins(self, name: str, invitation: str) -> Terminal:
        self.devices.names = (*self.devices.names, name)
        at = self.types(name, "join", invitation, *QUICK)
        self.devices.people[name].sets_up(at)
        return at

    def approves(self, name: str, screen: str) -> None:
        words = dict(re.findall(r"(\d+)\. ([a-z]+)", screen))
        until(lambda: known_members(root_of(self.devices, name)).changes)
        at = self.types(name, "member", "approve")
        for _ in range(2):
            at.type(words[at.see(r"Word (\d+) of the newcomer's fingerprint: ")[1]])
        at.answer("Approve this change.*: ", "y")
        self.unlocks(name, at)
        assert at.end() == 0, at.screen

    def pays_without_spare(self, *new: str) -> None:
        """Pay from the first of these new nodes. Their budgets start out used up, so each asks its owner."""
        self.devices.run("offline", "stop")
        paying = self.types(new[0], "sign", str(self.wallet.writes(150_000)), "--tx")
        self.unlocks(new[0], paying)
        for name in new:
            node, file = Node(root_of(self.devices, name)), self.devices.root / f"{name}.passphrase"
            until(node.pending)
            file.touch(0o600)
            file.write_text(f"the passphrase of {name}")
            done = self.devices.run(
                name, "approve", node.pending()[0].id, "--yes", "--passphrase-file", str(file)
            )
            assert done.returncode == 0, done
        self.wallet.chain.mine([bytes.fromhex(paying.see(r"\n(0[12]0000000001[0-9a-f]+)\n")[1])])

    def is_done(self, name: str) -> bool:
        return [shown.stage for shown in Node(root_of(self.devices, name)).members().resharings] == ["done"]

    def policy_of(self, name: str) -> str:
        return Node(root_of(self.devices, name)).policies()[0].digest


def until(is_so: Callable[[], object], patience_s: float = 120) -> None:
    deadline = time.monotonic() + patience_s
    while True:
        try:
            if is_so():
                return
        except ClusterError:
            if time.monotonic() > deadline:
                raise
        assert time.monotonic() < deadline
        time.sleep(0.3)


def past_spares(at: Terminal, pattern: str) -> re.Match[str]:
    while (found := at.see(f"{pattern}|Is it a spare"))[0] == "Is it a spare":
        at.type("n")  # asked about nodes whose first heartbeat is still to come
    return found


def compare(inviter: Terminal, newcomer: Terminal) -> None:
    assert inviter.see(COMMON)[1] == newcomer.see(COMMON)[1]
    inviter_code, newcomer_code = inviter.see(OWN)[1], newcomer.see(OWN)[1]
    newcomer.answer(ASKED, inviter_code)
    inviter.answer(ASKED, newcomer_code)
    newcomer.answer("(?s)cooldown: 1s.*old shares.*Join with this policy.*: ", "y")


@pytest.fixture
def owner(tmp_path: Path) -> Iterator[Owner]:
    devices = Devices(tmp_path)
    try:
        with RegtestChain(tmp_path / "chain") as chain:
            yield Owner(devices, chain)
    finally:
        devices.close()


def test_the_first_computer_is_lost_and_its_successor_signs_for_the_same_address(owner: Owner) -> None:
    devices, policy = owner.devices, owner.policy_of("home")
    phone = Node(root_of(devices, "phone"))
    until(lambda: all(peer.policies for peer in phone.status().heads.peers))
    owner.loses("home")
    inviter = owner.types(
        "phone", "member", "replace", "home", "--lost", "--listen", f"127.0.0.1:{free_port()}"
    )
    newcomer = owner.joins("attic", past_spares(inviter, r"assent join (\S+)\n")[1])
    compare(inviter, newcomer)
    owner.unlocks("phone", inviter)
    assert newcomer.end() == 0, newcomer.screen
    assert inviter.end() == 0, inviter.screen
    assert "starts with the policy of the old home" in inviter.screen

    # It also waits after a reboot.
    assert devices.run("attic", "stop").returncode == 0
    assert "assent run" in devices.run("attic", "status").stderr
    owner.starts("attic")
    assert "goes on by itself" in devices.run("attic", "status").stderr

    address = re.search(r"assent member connect (\S+)", newcomer.screen)[1]
    assert devices.run("offline", "member", "connect", address).returncode == 0
    owner.approves("offline", newcomer.screen)
    until(lambda: owner.is_done("attic"))
    place = root_of(devices, "attic")
    until(lambda: decode_backup(place.backup_file("savings").read_bytes()).backup.sharing.final)
    until(lambda: process_at(place.beside("client").control_socket))
    assert owner.policy_of("attic") == policy

    owner.pays_without_spare("attic")


def test_a_recovered_node_takes_new_words_and_replaces_a_lost_one_in_the_same_change(owner: Owner) -> None:
    devices, place = owner.devices, root_of(owner.devices, "home")
    backup, words, policy = (devices.root / name for name in ("savings.json", "words", "home.yaml"))
    shutil.copy(place.backup_file("savings"), backup)
    policy.write_text(Node(place).policies()[0].text)
    words.touch(0o600)
    words.write_text(" ".join(devices.people["home"].paper[str(n)] for n in range(1, 25)))
    owner.loses("home")
    at = owner.types(
        "home",
        "recover",
        "--name",
        "home",
        "--backup",
        str(backup),
        "--words-file",
        str(words),
        "--yes",
        *QUICK,
    )
    at.answer("assphrase[^\n]*: ", "the passphrase of home")
    at.answer("[Rr]epeat.*: ", "the passphrase of home")
    assert at.end() == 0, at.screen
    owner.unlocks("home", at := owner.types("home", "policy", "set", str(policy)))
    assert at.end() == 0, at.screen
    owner.starts("home")
    old_key, digest = known_members(place).members[0].identity, owner.policy_of("home")
    until(lambda: all(peer.policies for peer in Node(place).status().heads.peers))
    devices.run("phone", "stop")

    inviter = owner.types("home", "member", "replace", "home", "phone", "--new-words", "--lost", *QUICK)
    past_spares(inviter, "Make a new seed phrase.*: ")
    inviter.type("y")
    owner.unlocks("home", inviter)
    devices.people["home"].writes_down(inviter)
    newcomer = owner.joins("laptop", inviter.see(r"assent join (\S+)\n")[1])
    compare(inviter, newcomer)
    assert newcomer.end() == 0, newcomer.screen
    assert inviter.end() == 0, inviter.screen
    early = devices.run("home", "member", "forget-old-words", "--yes", "--json")
    assert json.loads(early.stdout)["error"]["code"] == "old-words-needed"

    owner.approves("offline", devices.run("home", "member", "list").stderr)
    until(lambda: "forget-old-words" in devices.run("home", "member", "list").stderr)
    assert owner.is_done("home") and owner.policy_of("home") == digest
    assert old_key in {member.identity for member in known_members(place).former}
    done = devices.run("home", "member", "forget-old-words", "--yes")
    assert done.returncode == 0 and "destroy the paper" in done.stderr, done
    assert {path.name for path in place.root.iterdir() if path.is_dir()} == {
        "regtest",
        "client",
        "coordinator",
    }

    owner.pays_without_spare("home", "laptop")
