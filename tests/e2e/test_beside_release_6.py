"""A cluster that release 6 made is upgraded one machine at a time, and changes its nodes before the last upgrade."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from e2e.joined import QUICK
from e2e.terminals import Person, Terminal
from e2e.test_air_gapped_nodes import QUICK_CHANGE, RELEASE_6
from e2e.test_new_nodes import compare, past_spares, until
from e2e.warm import Warm
from worlds.spends import STRANGER, payment

from assent.demo.local_cluster import CLIENT, COORDINATOR, Done, LocalCluster
from cluster.members.copies import open_backup

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not RELEASE_6, reason="runs with ASSENT_RELEASE_6=PATH, the `assent` of release 0.6"),
]

NODES = dict.fromkeys(("home", "office", "shop"), QUICK_CHANGE)
NEWCOMER, FORMER_CLIENT = "attic", "desk"


def popen(command: Sequence[str], **streams):
    return (subprocess.Popen if command[0] == RELEASE_6 else Warm)(command, **streams)


@dataclass
class MixedCluster(LocalCluster):
    """A cluster in which every party runs release 6 until it is `upgraded`."""

    upgraded: set[str] = field(default_factory=lambda: {NEWCOMER})
    popen: Callable = popen
    payments: int = 0
    stack: ExitStack = field(default_factory=ExitStack)

    def program(self, name: str) -> list[str]:
        return super().program(name) if name in self.upgraded else [RELEASE_6]

    def start(self, *names: str) -> None:
        """Start these machines, and wait until no node's records are unproven, as the page on upgrading says."""
        super().start(*names)
        for name in set(names) & set(self.nodes):
            until(lambda name=name: self.node(name).status().heads.settled)

    def restart(self, name: str) -> None:
        if name in self.running:
            self.stop(name)
            self.start(name)

    def upgrade(self, name: str) -> None:
        self.upgraded.add(name)
        self.restart(name)

    def sign(self, *, without: tuple[str, ...] = (), timeout: str = "60s") -> Done:
        """Have the client request a new payment while these nodes are stopped."""
        self.payments += 1
        wallet = open_backup((self.root / "home.vault.json").read_bytes())[1]
        file = self.root / f"{self.payments}.psbt"
        file.write_bytes(payment(wallet, script=STRANGER, label=file.name))
        self.stop(*without)
        done = self.sign_again(timeout)
        self.start(*without)
        return done

    def sign_again(self, timeout: str = "60s") -> Done:
        file = self.root / f"{self.payments}.psbt"
        return self.run(CLIENT, "sign", str(file), "--tx", "--timeout", timeout, passphrase=True)

    def members(self, name: str = "home") -> dict:
        return dict(self.run(name, "member", "list").facts)

    def approve_change(self, change: str) -> None:
        """Approve a change without a newcomer at the office."""
        until(lambda: change in str(self.members("office")["changes"]))
        self.run("office", "member", "approve", change[:16], "--yes", passphrase=True).need()

    def types(self, name: str, *words: str) -> Terminal:
        at = Terminal(
            *words,
            "--datadir",
            str(self.datadir(name)),
            program=self.program(name),
            is_warm=name in self.upgraded,
        )
        self.stack.callback(at.kill)
        return at


@pytest.fixture(scope="module")
def made(tmp_path_factory) -> Path:
    """The stopped machines of a 2-of-3 that release 6 has made, and whose members it has changed once."""
    root = tmp_path_factory.mktemp("made") / "c"
    with MixedCluster(root, NODES, kdf_memory_mib=19, clients=[FORMER_CLIENT]) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 2)
        change = str(
            cluster.run("home", "member", "remove", FORMER_CLIENT, "--yes", passphrase=True).need()["id"]
        )
        cluster.approve_change(change)
        until(lambda: all(cluster.members(name)["epoch"] == 2 for name in NODES))
    return root


@pytest.fixture
def cluster(made: Path, tmp_path: Path) -> Iterator[MixedCluster]:
    with MixedCluster(shutil.copytree(made, tmp_path / "c"), NODES) as cluster, cluster.stack:
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.stack.callback(cluster.run, NEWCOMER, "stop")
        yield cluster


def invite(cluster: MixedCluster) -> Terminal:
    return cluster.types("home", "member", "add", NEWCOMER, "--as", "node")


def add_node(cluster: MixedCluster) -> None:
    inviter = invite(cluster)
    newcomer = cluster.types(NEWCOMER, "join", past_spares(inviter, r"assent join (\S+)\n")[1], *QUICK)
    Person(cluster.root, NEWCOMER).sets_up(newcomer)
    compare(inviter, newcomer)
    inviter.answer("Passphrase[^\n]*: ", "the passphrase of home")
    assert (newcomer.end(), inviter.end()) == (0, 0), (newcomer.screen, inviter.screen)
    words = dict(re.findall(r"(\d+)\. ([a-z]+)", newcomer.screen.partition("this fingerprint")[2]))
    until(lambda: NEWCOMER in str(cluster.members("office")["changes"]))
    at = cluster.types("office", "member", "approve")
    for _ in range(2):
        at.type(words[at.see(r"Word (\d+) of the newcomer's fingerprint: ")[1]])
    at.answer("Approve this change.*: ", "y")
    at.answer("Passphrase[^\n]*: ", "the passphrase of office")
    assert at.end() == 0, at.screen


def resharing(cluster: MixedCluster, name: str = "home") -> dict:
    return (cluster.members(name).get("resharings") or [{}])[-1]


def is_named(cluster: MixedCluster, name: str) -> bool:
    return f"the release on {name} knows no change of nodes" in str(resharing(cluster).get("next_steps"))


def beside_an_old_node(cluster: MixedCluster) -> None:
    """The node stalls the change, signs with the old shares meanwhile, and stores nothing that it cannot read."""
    add_node(cluster)
    until(lambda: resharing(cluster).get("not_certified") == ["shop"] and is_named(cluster, "shop"))
    assert cluster.members()["older_nodes"] == ["shop"]
    cluster.sign(without=("office",)).need()
    cluster.stop("shop")
    LocalCluster.start(cluster, "shop")  # without an anchor its records now stay unproven
    assert cluster.members("shop")["epoch"] == 2
    cluster.upgrade("shop")


def beside_an_old_coordinator(cluster: MixedCluster) -> None:
    """No node can be invited, and a proposal stays with its author until the coordinator can carry it."""
    inviter = invite(cluster)
    past_spares(inviter, "no coordinator can relay an invitation; start one that runs Assent 0.7")
    assert inviter.end() == 7
    change = str(cluster.run("home", "wallet", "refresh", "--yes", passphrase=True).need()["id"])
    assert is_named(cluster, COORDINATOR)
    cluster.restart(COORDINATOR)
    cluster.sign().need()
    assert not cluster.members("office")["changes"]
    cluster.upgrade(COORDINATOR)
    cluster.approve_change(change)
    until(lambda: resharing(cluster).get("stage") == "done")
    add_node(cluster)


def beside_an_old_client(cluster: MixedCluster) -> None:
    """The change finishes without the client, which accepts a newcomer's signature only after its upgrade."""
    add_node(cluster)
    until(lambda: resharing(cluster).get("stage") == "done")
    stuck = cluster.sign(without=("home", "office"), timeout="15s")
    [request_id] = re.findall(r"no quorum for request (\w+)", stuck.talk)
    assert cluster.run(CLIENT, "member", "list", passphrase=True).need()["epoch"] == 2
    cluster.upgrade(CLIENT)
    assert request_id in str(cluster.sign_again().need())


@pytest.mark.parametrize(
    ("upgraded_first", "change_nodes"),
    [
        ((COORDINATOR, "home", CLIENT, "office"), beside_an_old_node),
        ((CLIENT, "home", "office", "shop"), beside_an_old_coordinator),
        (("home", COORDINATOR, "office", "shop"), beside_an_old_client),
    ],
    ids=("node", "coordinator", "client"),
)
def test_payments_go_on_during_an_upgrade_and_the_last_machine_catches_up(
    cluster: MixedCluster, upgraded_first: Sequence[str], change_nodes: Callable[[MixedCluster], None]
) -> None:
    for name in upgraded_first:
        cluster.upgrade(name)
        cluster.sign(without=("office",)).need()
    change_nodes(cluster)
    for name in (*NODES, NEWCOMER):
        until(lambda name=name: resharing(cluster, name).get("stage") == "done")
    assert not cluster.members()["older_nodes"]
    cluster.sign(without=("home", "office")).need()
    [wallet] = cluster.run(CLIENT, "wallets").need()["wallets"]
    assert (wallet["t"], wallet["n"]) == (2, 4)
    for name in NODES:
        status = cluster.node(name).status()
        assert (status.complaints, status.heads.quarantine) == ((), None)
