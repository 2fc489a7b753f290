"""Real earlier releases beside this one: 14 takes part in everything, and 13 is refused and named."""

import re
import subprocess
from contextlib import ExitStack

import pytest
from e2e.test_air_gapped_nodes import QUICK_CHANGE
from worlds.releases import mixed, needs_release, release
from worlds.spends import STRANGER, payment
from worlds.waiting import PATIENCE_S, eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.hello import UPGRADE_ADVICE
from taproot import Network, script_to_address

NODES = dict.fromkeys(("home", "office", "shop"), QUICK_CHANGE)
MACHINES = (COORDINATOR, *NODES, CLIENT)


@pytest.fixture
def made_by(tmp_path):
    """A function that starts a 2-of-3 of an earlier release."""
    with ExitStack() as stack:

        def start(number):
            cluster = stack.enter_context(mixed(number)(tmp_path / "c", NODES, kdf_memory_mib=19))
            cluster.create()
            cluster.accept_roster()
            cluster.start(COORDINATOR, *NODES)
            cluster.make_wallet("vault", 2)
            return cluster

        yield start


def sign(cluster, label, *, without=(), timeout_s=PATIENCE_S // 2):
    """Have the client request a payment while these nodes are stopped."""
    wallet = open_backup((cluster.root / "home.vault.json").read_bytes())[1]
    file = cluster.root / f"{label}.psbt"
    file.write_bytes(payment(wallet, script=STRANGER, label=label))
    cluster.stop(*without)
    done = cluster.run(CLIENT, "sign", str(file), "--tx", "--timeout", f"{timeout_s}s", passphrase=True)
    cluster.start(*without)
    return done


def members(cluster, name):
    return cluster.run(name, "member", "list").need()


def is_named(cluster, old, *, at):
    """Wait until `assent status` on a machine has a line with the old machine's name and the way to upgrade."""
    screens = []

    def look():
        command = cluster.words(at, "status", passphrase=at == CLIENT)
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE_S)
        screens.append(done.stdout + done.stderr)
        return re.search(f"{old}.*{re.escape(UPGRADE_ADVICE)}", screens[-1])

    return eventually(look, lambda: screens[-1], pause_s=0.5)


@needs_release(13)
def test_a_node_of_release_13_is_refused_and_named_until_it_is_upgraded(made_by):
    cluster = made_by(13)
    cluster.upgrade(COORDINATOR, "home", "office", CLIENT)
    assert is_named(cluster, "shop", at=COORDINATOR) and is_named(cluster, "shop", at=CLIENT)
    sign(cluster, "by the others").need()
    assert sign(cluster, "needs the shop", without=("office",), timeout_s=5).code
    cluster.upgrade("shop")
    sign(cluster, "with the shop", without=("office",)).need()
    eventually(lambda: not members(cluster, "home")["older_nodes"])


@needs_release(13)
def test_a_coordinator_of_release_13_is_refused_and_named_until_it_is_upgraded(made_by):
    cluster = made_by(13)
    cluster.upgrade(*NODES, CLIENT)
    assert sign(cluster, "refused", timeout_s=5).code
    assert is_named(cluster, COORDINATOR, at="home")
    cluster.upgrade(COORDINATOR)
    sign(cluster, "signed").need()


@needs_release(13)
def test_a_client_of_release_13_is_named_once_it_greets(made_by):
    cluster = made_by(13)
    cluster.upgrade(COORDINATOR, *NODES)
    # A client greets only after its request, so the stopped nodes keep this command running until it has.
    sign(cluster, "unanswered", without=("office", "shop"), timeout_s=5)
    assert is_named(cluster, CLIENT, at=COORDINATOR)
    cluster.upgrade(CLIENT)
    sign(cluster, "signed").need()


@needs_release(13)
def test_a_cluster_of_release_13_is_upgraded_all_at_once(made_by):
    cluster = made_by(13)
    sign(cluster, "before").need()
    cluster.upgrade(*MACHINES)
    sign(cluster, "after").need()
    for name in (COORDINATOR, *NODES):
        assert cluster.run(name, "status").need()["complaints"] == []


@pytest.mark.parametrize("number", [release(14)])
@pytest.mark.parametrize("upgraded", [(COORDINATOR, "home"), (CLIENT, "office")], ids="-".join)
def test_shares_are_refreshed_in_the_middle_of_an_upgrade(made_by, number, upgraded):
    cluster = made_by(number)
    cluster.upgrade(*upgraded)
    change = cluster.run("home", "wallet", "refresh", "--yes", passphrase=True).need()["id"]
    eventually(lambda: change in str(members(cluster, "office")["changes"]))
    cluster.run("office", "member", "approve", change[:16], "--yes", passphrase=True).need()
    for name in NODES:
        eventually(
            lambda name=name: [each["stage"] for each in members(cluster, name)["resharings"]] == ["done"]
        )
    sign(cluster, "by two releases", without=("shop",)).need()
    for name in (COORDINATOR, *NODES):
        assert cluster.run(name, "status").need()["complaints"] == []


@pytest.mark.parametrize("number", [release(14)])
def test_a_removal_waits_for_machines_of_release_14_and_reaches_each_once_it_is_upgraded(made_by, number):
    cluster = made_by(number)
    cluster.upgrade("home")
    to = str(script_to_address(STRANGER, Network.REGTEST))

    def unconfirmed():
        return cluster.run("home", "policy", "disallow", to, "--yes", passphrase=True).facts["unconfirmed"]

    assert unconfirmed() == ["office", "shop"]
    cluster.upgrade(COORDINATOR)
    assert unconfirmed() == ["office", "shop"]
    sign(cluster, "beside a removal", without=("shop",)).need()
    cluster.upgrade("office")
    eventually(lambda: unconfirmed() == ["shop"])
    for name in (COORDINATOR, *NODES):
        assert cluster.run(name, "status").need()["complaints"] == []
