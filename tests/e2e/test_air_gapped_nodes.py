"""Air-gapped signers deal, receive and join a running cluster, at real terminals."""

import re
from contextlib import ExitStack

import pytest
from e2e.joined import QUICK
from e2e.stick import Stick
from e2e.terminals import Person
from e2e.test_newcomers import Office, compare
from e2e.warm import WarmCluster
from worlds.nodes import OPEN
from worlds.spends import STRANGER, payment

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.copies import open_backup

QUICK_CHANGE = OPEN.replace("cooldown: 48h", "cooldown: 1s, or_after: 1s")
NODES = {"home": QUICK_CHANGE, "office": QUICK_CHANGE.replace("approve", "ask"), "spare": QUICK_CHANGE}


class Carrier(Office):
    """A running 2-of-3 whose spare is air-gapped, and the two files that cross the gap."""

    def __init__(self, cluster, stack):
        super().__init__(cluster, stack)
        self.there, self.back = str(cluster.root / "there"), str(cluster.root / "back")

    def export(self, *words, at="home"):
        return self.cluster.run(
            at, "offline", "export", *words, "--out", self.there, passphrase=at == CLIENT
        ).need()

    def hand_in(self):
        return self.cluster.run("home", "offline", "import", self.back, "--out", self.there).need()

    def reads(self, device, command="sign", *more):
        return self.unlocks(
            device, self.types(device, "offline", command, self.there, "--out", self.back, *more)
        )

    def stage(self):
        return self.shown().resharings[-1].stage

    def approves_online(self, *words):
        change = self.cluster.run("home", *words, "--yes", passphrase=True).need()["id"]
        self.until(lambda: any(shown.id == change for shown in self.shown("office").changes))
        self.cluster.run("office", "member", "approve", change[:16], "--yes", passphrase=True).need()

    def pays_with(self, name, read):
        """Pay with home and the air-gapped node `name` alone. `read()` starts its `assent offline sign`."""
        cluster, file = self.cluster, self.cluster.root / f"{name}.psbt"
        wallet = open_backup((cluster.root / "home.vault.json").read_bytes())[1]
        file.write_bytes(payment(wallet, script=STRANGER, label=name))
        asking = cluster.begin(CLIENT, "sign", str(file), "--expires", "7d", "--timeout", "90s")
        self.until(lambda: bool(cluster.node("home").open_requests()))
        self.export(cluster.node("home").open_requests()[-1].id, "--to", name)
        at = read()
        amount, address = at.see(r"([\d_,]+) sat.*?(bcrt1\w+)").groups()
        at.answer("The amount: ", amount)
        at.answer("characters of the address: ", address[-6:])
        assert at.end() == 0, at.screen
        self.hand_in()
        cluster.finish(asking).need()


@pytest.fixture
def carrier(tmp_path):
    with WarmCluster(tmp_path / "c", NODES, kdf_memory_mib=19) as cluster, ExitStack() as stack:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 2)
        cluster.run("spare", "stop").need()
        yield Carrier(cluster, stack)


def pairs(carrier, inviter, device, holders=3):
    """Carry the three bundles of an invitation, and return the fingerprint's words by their numbers."""
    inviter.see("three round trips")
    assert carrier.export()["state"] == "joining"
    at = carrier.types(device, "offline", "join", carrier.there, "--out", carrier.back, *QUICK)
    Person(carrier.cluster.root, device).sets_up(at)
    for step in (1, 2):
        at.see(f"Step {2 * step} of 6")
        assert at.end() == 0, at.screen
        assert carrier.hand_in()["state"] == "joining"
        at = carrier.reads(device, "join")
    compare(inviter, at)
    at.see(f"any 2 of these {holders} together")
    at.answer("Old seed phrases(.|\n)*Join with this policy.*: ", "y")
    assert at.end() == 0, at.screen
    assert carrier.hand_in()["state"] == "agreed"
    return dict(re.findall(r"(\d+)\. +([a-z]+)", at.screen.partition("words of this fingerprint")[2]))


def test_a_newcomer_joins_through_a_folder_with_one_command_on_each_side(carrier):
    stick = Stick(carrier.cluster.root)
    carrier.cluster.run("office", "stop").need()
    policy = carrier.cluster.root / "safe.yaml"
    policy.write_text(QUICK_CHANGE)
    options = ("--air-gapped", "--spare", "spare", "--policy", str(policy), "--out", stick.at_home)
    inviter = carrier.types("home", "member", "replace", "office", "--lost", *options)
    inviter.see("Step 1 of 6")
    stick.carry()
    at = carrier.types("safe", "offline", "join", stick.at_signer, *QUICK)
    Person(carrier.cluster.root, "safe").sets_up(at)
    for step in (2, 3, 4, 5):
        (inviter if step % 2 else at).see(f"Step {step} of 6")
        stick.carry()
    inviter.seen = 0
    compare(inviter, at)
    at.answer("Join with this policy.*: ", "y")
    at.see("Step 6 of 6")
    stick.carry()
    carrier.unlocks("home", inviter)
    assert (at.end(), inviter.end()) == (0, 0), inviter.screen
    assert "Passphrase: " not in at.screen and carrier.shown().changes


def test_a_lost_node_is_replaced_by_an_air_gapped_one_with_the_air_gapped_spares_share(carrier):
    cluster, policy = carrier.cluster, carrier.cluster.root / "safe.yaml"
    cluster.run("office", "stop").need()
    policy.write_text(QUICK_CHANGE)
    words = (
        "member",
        "replace",
        "office",
        "--lost",
        "--air-gapped",
        "--spare",
        "spare",
        "--policy",
        str(policy),
    )
    inviter = carrier.types("home", *words)
    fingerprint = pairs(carrier, inviter, "safe")
    carrier.unlocks("home", inviter)
    assert inviter.end() == 0, inviter.screen

    carrier.until(lambda: carrier.shown().resharings[-1].dealt == ("home",))
    assert carrier.export("--to", "spare")["member_changes"]
    early = carrier.types("safe", "offline", "sign", carrier.there)
    assert early.end() == 5 and "not a member yet" in early.screen, early.screen
    at = carrier.reads("spare")
    at.see(f"Old seed phrases(.|\n)*{fingerprint['12']}")
    at.answer("do you approve.*: ", "yes")
    at.see("has dealt its share")
    assert at.end() == 0, at.screen
    carrier.hand_in()

    carrier.until(lambda: carrier.shown().resharings[-1].not_certified == ("office",))
    assert carrier.export("--to", "office", at=CLIENT)["awaited_steps"] == [
        "receive its new share of wallet vault"
    ]
    at = carrier.reads("safe")
    at.see("holds a new share and has acknowledged")
    assert at.end() == 0, at.screen
    carrier.hand_in()
    backup = DataDir(cluster.datadir("safe"), "regtest").backup_file("vault").read_bytes()
    assert open_backup(backup)[0].sharing.epoch == 2

    carrier.until(lambda: carrier.shown().resharings[-1].unacknowledged == ("spare",))
    carrier.pays_with("office", lambda: carrier.reads("safe"))
    carrier.pays_with("spare", lambda: carrier.reads("spare"))
    carrier.until(lambda: carrier.stage() == "done")


def test_an_air_gapped_node_is_added_and_signs_for_the_same_wallet(carrier):
    cluster = carrier.cluster
    inviter = carrier.types(
        "home", "member", "add", "safe", "--as", "node", "--air-gapped", "--spare", "spare"
    )
    while inviter.see("Is it a spare|(?=three round trips)")[0]:
        inviter.type("n")  # asked about a node whose first heartbeat is still to come
    words = pairs(carrier, inviter, "safe", holders=4)
    carrier.unlocks("home", inviter)
    assert inviter.end() == 0 and "assent offline export --to safe" in inviter.screen, inviter.screen
    carrier.until(lambda: bool(carrier.shown("office").changes))
    approval = ("member", "approve", carrier.shown("office").changes[0].id[:16], "--yes", "--fingerprint")
    cluster.run("office", *approval, " ".join(words[str(n)] for n in range(1, 13)), passphrase=True).need()

    carrier.until(lambda: set(carrier.shown().resharings[-1].not_certified) == {"safe", "spare"})
    for name in ("safe", "spare", "safe"):
        carrier.export("--to", name)
        at = carrier.reads(name)
        assert at.end() == 0, at.screen
        carrier.hand_in()
    carrier.until(lambda: carrier.stage() == "done")
    carrier.pays_with("safe", lambda: carrier.reads("safe"))
