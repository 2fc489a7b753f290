"""Computers take the place of nodes at real terminals, in a wallet from `assent start`."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Callable, Iterator
from datetime import date, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from e2e.joined import ASKED, COMMON, FRIEND, OWN, QUICK, Devices, SyncedWallet, root_of
from e2e.terminals import Person, Terminal
from e2e.tour import free_port
from worlds.waiting import polls

from assent._client.members.roster_stores import known_members
from assent._device.policies.profile_files import first_policy
from assent._device.processes.processes import parties_of
from assent.demo.regtest import RegtestChain
from assent.node import Node
from cluster.errors import ClusterError
from cluster.process.control_socket import process_at
from cluster.process.party import active_policies, opened, own_identity_beside
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.wallets.backup import decode_backup
from cluster.signer.judge.profiles import Texts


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

    def starts(self, name: str) -> bool:
        """Start a device, and return True if it asked for the date."""
        self.unlocks(name, at := self.types(name, "run", "--background"))
        if is_asked := bool(at.see_or_end(r"Is it \w+day, .*\? \[y/N\]: ")):
            at.type("y")
        assert at.end() == 0, at.screen
        return is_asked

    def loses(self, name: str) -> None:
        self.devices.run(name, "stop")
        root = root_of(self.devices, name).root
        until(lambda: shutil.rmtree(root, ignore_errors=True) or not root.exists())

    def loses_and_recovers(self, name: str) -> Terminal:
        """Restore a device from the seed phrase that its owner wrote down last, and from its newest backup."""
        backup, words = self.devices.root / "savings.json", self.devices.root / "words"
        shutil.copy(root_of(self.devices, name).backup_file("savings"), backup)
        words.touch(0o600)
        words.write_text(" ".join(self.devices.people[name].paper[str(n)] for n in range(1, 25)))
        self.loses(name)
        files = ("--backup", str(backup), "--words-file", str(words))
        at = self.types(name, "recover", "--name", name, *files, "--yes", *QUICK)
        at.answer("assphrase[^\n]*: ", f"the passphrase of {name}")
        at.answer("[Rr]epeat.*: ", f"the passphrase of {name}")
        assert at.end() == 0, at.screen
        return at

    def takes_new_words(self, name: str, *more: str) -> Terminal:
        at = self.types(name, "member", "replace", name, *more, "--new-words", *QUICK)
        past_spares(at, "Make a new seed phrase.*: ")
        at.type("y")
        self.unlocks(name, at)
        self.devices.people[name].writes_down(at)
        return at

    def joins(self, name: str, invitation: str) -> Terminal:
        self.devices.names = (*self.devices.names, name)
        at = self.types(name, "join", invitation, *QUICK)
        self.devices.people[name].sets_up(at)
        return at

    def approves(self, name: str, screen: str) -> None:
        words = dict(re.findall(r"(\d+)\. ([a-z]+)", screen))
        place = root_of(self.devices, name)
        until(lambda: any(not change.in_force for change in known_members(place).changes))
        [change] = (change for change in known_members(place).changes if not change.in_force)
        at = self.types(name, "member", "approve", change.id[:16])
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


def until(is_so: Callable[[], object]) -> None:
    errors: list[ClusterError] = []
    for _ in polls(lambda: errors[-1:], pause_s=0.3):
        try:
            if is_so():
                return
        except ClusterError as error:
            errors.append(error)


def past_spares(at: Terminal, pattern: str) -> re.Match[str]:
    while (found := at.see(f"{pattern}|Is it a spare"))[0] == "Is it a spare":
        at.type("n")  # asked about nodes whose first heartbeat is still to come
    return found


def compare(inviter: Terminal, newcomer: Terminal) -> None:
    assert inviter.see(COMMON)[1] == newcomer.see(COMMON)[1]
    inviter_code, newcomer_code = inviter.see(OWN)[1], newcomer.see(OWN)[1]
    newcomer.answer(ASKED, inviter_code)
    inviter.answer(ASKED, newcomer_code)
    newcomer.answer("(?s)1s must pass.*old shares.*Join with this policy.*: ", "y")


@pytest.fixture
def owner(tmp_path: Path) -> Iterator[Owner]:
    devices = Devices(tmp_path)
    try:
        with RegtestChain(tmp_path / "chain") as chain:
            yield Owner(devices, chain)
    finally:
        devices.close()


def copy_new_backup(owner: Owner, name: str) -> None:
    devices, disks = owner.devices, filter(Path.is_dir, map(Path, ("/dev/shm", "/var/tmp")))
    other = next(disk for disk in disks if disk.stat().st_dev != devices.root.stat().st_dev)
    with TemporaryDirectory(dir=other) as stick:
        assert devices.run(name, "backup", "show", "--out", f"{stick}/savings.json").returncode == 0
        assert devices.run(name, "backup", "check", f"{stick}/savings.json").returncode == 0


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


def test_the_advice_after_a_theft_of_the_first_computer_needs_no_stolen_party(owner: Owner) -> None:
    def reports(name: str) -> str:
        at = owner.types("phone", "member", "remove", name, "--stolen")
        at.see(r"on a phone, use Members")
        at.type("\x03", end="")
        at.end()
        return at.screen

    assert "only coordinator" not in reports("offline")
    owner.loses("home")
    said = reports("home")
    assert "KEEP THE FREEZE" in said and "replace the coordinator and the client, " in said
    replaced = re.search(r"assent member replace (.*) --listen", said)[1]
    assert sorted(replaced.split()) == ["home-client", "home-coordinator"]

    owner.unlocks("phone", at := owner.types("phone", "member", "suspend", "home", "--whole-device"))
    assert at.end() == 0, at.screen
    assert "home-client is suspended here" in owner.devices.run("phone", "wallet", "move").stderr


def test_a_recovered_node_takes_new_words_and_replaces_a_lost_one_in_the_same_change(owner: Owner) -> None:
    devices, place = owner.devices, root_of(owner.devices, "home")
    policy = devices.root / "home.yaml"
    policy.write_text(Node(place).policies()[0].text)
    owner.loses_and_recovers("home")
    owner.unlocks("home", at := owner.types("home", "policy", "set", str(policy)))
    assert at.end() == 0, at.screen
    devices.run("phone", "stop")  # so that its peers cannot confirm the date
    assert owner.starts("home")
    assert not Node(place).status().budgets_await_date
    assert not owner.starts("phone")
    old_key, digest = known_members(place).members[0].identity, owner.policy_of("home")
    until(lambda: all(peer.policies for peer in Node(place).status().heads.peers))
    devices.run("phone", "stop")

    inviter = owner.takes_new_words("home", "phone", "--lost")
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
    copy_new_backup(owner, "home")
    done = devices.run("home", "member", "forget-old-words", "--yes")
    assert done.returncode == 0 and "destroy the paper" in done.stderr, done
    assert {path.name for path in place.root.iterdir() if path.is_dir()} == {
        "regtest",
        "client",
        "coordinator",
    }

    owner.pays_without_spare("home", "laptop")


def test_new_words_survive_a_second_change_and_recover_the_whole_device(owner: Owner) -> None:
    devices, place = owner.devices, root_of(owner.devices, "home")
    until(lambda: all(peer.policies for peer in Node(place).status().heads.peers))
    for name in ("home", "offline"):
        devices.run(name, "stop")
    (store := devices.root / "store").mkdir()
    with place.config_file.open("a") as config:
        config.write(f"state_store: {{kind: directory, path: {store}}}\n")
    owner.starts("home")
    terms = ("--sum", "0.003btc", "--payments", "4", "--until", str(date.today() + timedelta(days=30)))
    grant = owner.types("home", "grant", "make", "--to", FRIEND, *terms)
    owner.unlocks("home", grant)
    assert grant.end() == 0, grant.screen
    old_keys, [granted] = {member.identity for member in known_members(place).members}, Node(place).grants()

    renewing = owner.takes_new_words("home", "--spare", "offline")
    assert renewing.end() == 0, renewing.screen
    owner.approves("phone", renewing.screen)
    until(lambda: "assent member connect" in devices.run("home", "member", "list").stderr)
    until(lambda: Node(place.beside("retired")).is_running())

    # The spare never comes, so the old node must also deal for the change that replaces it.
    inviter = owner.types("home", "member", "replace", "offline", "--lost")
    newcomer = owner.joins("laptop", past_spares(inviter, r"assent join (\S+)\n")[1])
    compare(inviter, newcomer)
    owner.unlocks("home", inviter)
    assert (newcomer.end(), inviter.end()) == (0, 0), inviter.screen
    owner.approves("phone", newcomer.screen)
    until(lambda: "forget-old-words" in devices.run("home", "member", "list").stderr)
    copy_new_backup(owner, "home")
    assert devices.run("home", "member", "forget-old-words", "--yes").returncode == 0

    kept = {member.name for member in known_members(place).members if member.identity in old_keys}
    assert kept == {"phone", "phone-client"}
    assert [moved.here for moved in Node(place).grants()] == [granted.here]
    until(lambda: not Node(place).status().state_store.behind)
    assert Node(place).status().state_store.confirmed
    until(lambda: process_at(place.beside("client").control_socket))
    owner.wallet.pays(150_000)  # only the grant spares the new node's owner the question

    until(lambda: decode_backup(place.backup_file("savings").read_bytes()).backup.sharing.final)
    owner.loses_and_recovers("home")
    restored = (own_identity_beside(party.database).hex() for party in parties_of(place).values())
    present = {member.identity: member.kind for member in known_members(root_of(devices, "phone")).members}
    assert [present[key] for key in restored] == ["coordinator", "node", "client"]
