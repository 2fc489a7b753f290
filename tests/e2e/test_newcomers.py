"""Newcomers join a running cluster at real terminals, also when its only coordinator is lost.

The tests share one cluster and run in order, as one story.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
from e2e.joined import ASKED, COMMON, OWN, QUICK
from e2e.terminals import Person, Terminal
from e2e.test_people_processes import POLICY, look
from e2e.tour import free_port
from e2e.warm import WarmCluster
from worlds.spends import STRANGER, payment

from assent import Wallet
from assent._client.members.roster_stores import known_members
from assent._device.members.voters import NodeVoter
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.errors import Refused
from cluster.io.storage.datadir import DataDir
from cluster.protocol.wallets.backup import read_backup

pytestmark = pytest.mark.ordered

TREASURERS = dict.fromkeys(("ann", "ben", "eve"), ("treasurer",))
NODES = dict.fromkeys(("home", "office", "shop"), POLICY + "change: {people: {treasurer: 2}, cooldown: 1s}\n")


class Office:
    """A running cluster, and the terminals that are open in it."""

    def __init__(self, cluster: WarmCluster, stack: ExitStack) -> None:
        self.cluster, self._stack = cluster, stack

    def types(self, name: str, *words: str) -> Terminal:
        at = Terminal(*words, "--datadir", str(self.cluster.datadir(name)), is_warm=True)
        self._stack.callback(at.kill)
        return at

    def unlocks(self, name: str, at: Terminal) -> Terminal:
        at.answer("Passphrase[^\n]*: ", f"the passphrase of {name}")
        return at

    def joins(self, name: str, invitation: str) -> Terminal:
        at = self.types(name, "join", invitation, *QUICK)
        if (file := self.cluster.root / f"{name}.passphrase").exists():
            return self.unlocks(name, at)
        Person(self.cluster.root, name).sets_up(at)
        file.touch(0o600)
        file.write_text(f"the passphrase of {name}")
        return at

    def approves(self, name: str, fingerprint: dict[str, str]) -> None:
        at = self.types(name, "member", "approve")
        if name in self.cluster.people:
            self.unlocks(name, at)
        for _ in range(2):
            at.type(fingerprint[at.see(r"Word (\d+) of the newcomer's fingerprint: ")[1]])
        at.answer("Approve this change.*: ", "y")
        if name in self.cluster.nodes:
            self.unlocks(name, at)
        assert at.end() == 0, at.screen

    def shown(self, name: str = "home"):
        return known_members(DataDir(self.cluster.datadir(name), "regtest"))

    def until(self, is_so: Callable[[], bool]) -> None:
        NodeVoter(self.cluster.node("home"), bytes).wait(lambda _: is_so(), 60)
        assert is_so()

    def pays(self, client: str, label: str, *approvers: str) -> None:
        cluster = self.cluster
        file = cluster.root / f"{label}.psbt"
        wallet = read_backup((cluster.root / "home.vault.json").read_bytes())[1]
        file.write_bytes(payment(wallet, script=STRANGER, label=label))
        asking = cluster.begin(client, "sign", str(file), "--timeout", "90s")
        for name in approvers:
            cluster.run(name, "approve", str(look(cluster, name)["id"]), "--yes", passphrase=True).need()
        cluster.finish(asking).need()


@pytest.fixture(scope="module")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Office]:
    root = tmp_path_factory.mktemp("newcomers") / "c"
    with WarmCluster(root, NODES, kdf_memory_mib=19, people=TREASURERS) as cluster, ExitStack() as stack:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 2)
        stack.callback(cluster.run, "desk", "stop")
        yield Office(cluster, stack)


def invitation_on(at: Terminal, pattern: str = r"assent join (\S+)\n") -> str:
    while not (found := at.see(f"{pattern}|Is it a spare"))[1]:
        at.type("n")  # asked about nodes whose first heartbeat is still to come
    return found[1]


def codes_on(inviter: Terminal, newcomer: Terminal) -> tuple[str, str]:
    assert inviter.see(COMMON)[1] == newcomer.see(COMMON)[1]
    return inviter.see(OWN)[1], newcomer.see(OWN)[1]


def compare(inviter: Terminal, newcomer: Terminal) -> None:
    inviter_code, newcomer_code = codes_on(inviter, newcomer)
    newcomer.answer(ASKED, inviter_code)
    inviter.answer(ASKED, newcomer_code)


def fingerprint_on(newcomer: Terminal) -> dict[str, str]:
    words = dict(re.findall(r"(\d+)\. ([a-z]+)", newcomer.see(r"this fingerprint:(?s:.*?)12\. [a-z]+\n")[0]))
    assert newcomer.end() == 0, newcomer.screen
    return words


def is_unchanged(office: Office) -> bool:
    return all(office.shown(name).epoch == 1 and not office.shown(name).changes for name in NODES)


@pytest.mark.parametrize(
    ("words", "code"),
    [
        ("add shop --as node", "invalid-member-change"),
        ("add cara --as treasurer --threshold 3", "conflicting-options"),
        ("replace shop --new-words", "node-not-replaceable"),
        ("replace nobody", "unknown-member"),
        ("add ann --as treasurer", "invalid-member-change"),
        ("add relay --as coordinator", "listen-required"),
    ],
)
def test_a_change_that_cannot_be_made_prints_no_invitation(office: Office, words: str, code: str) -> None:
    done = office.cluster.run("home", "member", *words.split())
    assert done.facts["error"]["code"] == code
    assert "assent join" not in done.talk


def test_a_wrong_code_and_a_second_use_change_nothing(office: Office) -> None:
    inviter = office.types("home", "member", "add", "cara", "--as", "treasurer")
    invitation = invitation_on(inviter)
    newcomer = office.joins("cara", invitation)
    inviter_code, _ = codes_on(inviter, newcomer)

    thief = office.types("thief", "join", invitation)
    assert thief.end() == 4
    assert "already been used" in thief.screen
    assert not office.cluster.datadir("thief").exists()

    newcomer.answer(ASKED, inviter_code)
    inviter.answer(ASKED, "wrong words")
    inviter.answer(ASKED, "wrong again")
    assert (inviter.end(), newcomer.end()) == (4, 4)
    assert is_unchanged(office)


def test_a_killed_inviter_changes_nothing_and_its_next_invitation_ends_the_old(office: Office) -> None:
    inviter = office.types("home", "member", "replace", "ben", "--with", "cara")
    old = invitation_on(inviter)
    newcomer = office.joins("cara", old)
    compare(inviter, newcomer)
    inviter.see("Passphrase")
    inviter.kill()
    newcomer.kill()
    assert is_unchanged(office)
    assert "may not have been proposed" in office.cluster.run("cara", "requests", passphrase=True).talk
    again = office.cluster.run("cara", "join", passphrase=True).talk
    assert "ask for a new invitation" in again and "Until then, `assent join`" in again

    inviter = office.types("home", "member", "add", "dora", "--as", "client")
    invitation_on(inviter)
    late = office.types("late", "join", old)
    assert late.end() == 4
    assert "has expired" in late.screen
    inviter.kill()


def test_a_treasurer_is_replaced_with_one_command_each_and_the_successor_approves(office: Office) -> None:
    cluster = office.cluster
    inviter = office.unlocks("ann", office.types("ann", "member", "replace", "ben", "--with", "cara"))
    newcomer = office.joins("cara", invitation_on(inviter))
    compare(inviter, newcomer)
    fingerprint = fingerprint_on(newcomer)
    assert inviter.end() == 0, inviter.screen

    pending = cluster.run("cara", "requests", passphrase=True)
    assert (pending.code, pending.facts["error"]["code"]) == (5, "member-pending")
    assert " ".join(fingerprint.values()) in cluster.run("cara", "status").talk
    assert cluster.run("cara", "join", passphrase=True).need()["fingerprint"] == list(fingerprint.values())
    second = cluster.run("ann", "member", "add", "dora", "--as", "client", passphrase=True)
    assert second.facts["error"]["code"] == "member-change-open"

    for name in ("eve", "home", "office"):
        office.approves(name, fingerprint)
    office.until(lambda: office.shown().final and office.shown().epoch == 2)
    office.pays(CLIENT, "wages", "cara", "ann")
    assert cluster.run("ben", "requests", passphrase=True).code == 7


def test_the_survivors_replace_a_lost_coordinator_and_client_and_pay(office: Office) -> None:
    cluster = office.cluster

    def has_wallet(name: str) -> bool:
        cluster.run(name, "wallet", "take", "--yes", passphrase=True)
        return bool(cluster.run(name, "wallets").facts.get("wallets"))

    cluster.stop(COORDINATOR, kill=True)
    inviter = office.types(
        "home", "member", "replace", COORDINATOR, CLIENT, "--listen", f"127.0.0.1:{free_port()}"
    )
    newcomer = office.joins("desk", invitation_on(inviter))
    compare(inviter, newcomer)
    office.unlocks("home", inviter)
    fingerprint = fingerprint_on(newcomer)
    address = newcomer.see(r"assent member connect (\S+)\n")[1]
    assert inviter.end() == 0, inviter.screen
    assert cluster.run("desk", "wallet", "take", "--yes", passphrase=True).code == 5

    assert cluster.run("ann", "member", "connect", address, passphrase=True).need()["changes"]
    office.approves("ann", fingerprint)
    office.until(lambda: "ann" in office.shown().changes[0].approved)
    cluster.run("office", "member", "connect", address).need()
    office.approves("office", fingerprint)
    office.until(lambda: office.shown().epoch == office.shown("office").epoch == 3)

    assert office.shown("shop").epoch == 2
    assert cluster.run("shop", "member", "connect", address).need()["epoch"] == 3
    office.until(lambda: office.shown().final)
    file = str(cluster.root / "members.json")
    cluster.run("home", "member", "export", file).need()
    cluster.run("eve", "member", "import", file).need()

    office.until(lambda: has_wallet("desk"))
    with pytest.raises(Refused, match="assent service resume"):
        Wallet.open(cluster.datadir("desk")).new_address(key="order-1")
    cluster.run("desk", "service", "resume", "--next-index", "40", "--forget-keys").need()
    office.pays("desk", "rent", "ann", "eve")
    assert not list(cluster.root.glob("*/regtest/new-coordinator"))
