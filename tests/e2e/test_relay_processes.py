"""Devices reach a real wallet service through either of two coordinators, wherever that service runs."""

import os
import shutil
import signal
import sqlite3
from contextlib import closing, contextmanager

from e2e.test_people_processes import POLICY
from e2e.warm import WarmCluster
from worlds.waiting import eventually

from assent._client.relayed.connection import RelayError, ServiceConnection
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.errors import Refused
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.protocol.requests.service.wallet_payloads import GetToken, Token

NODES = dict.fromkeys(("home", "branch"), POLICY)
PARTIES = {
    "kdf_memory_mib": 19,
    "people": dict.fromkeys(("ann", "ben"), ("treasurer",)),
    "spares": ("relay",),
}


class FirstDevice:
    """Puts the client's folder beside the first coordinator's, as on the device that ran `assent start`."""

    def datadir(self, name):
        return self.root / {CLIENT: "client", COORDINATOR: "coordinator"}.get(name, name)


class Cluster(FirstDevice, WarmCluster):
    pass


def set_up(cluster):
    cluster.create()
    cluster.accept_roster(by_command=False)
    cluster.start(COORDINATOR, "relay", *cluster.nodes)
    cluster.make_wallet("vault", 2)
    serve(cluster, CLIENT)


def serve(cluster, name):
    service = cluster.running[name] = cluster.begin(name, "service", "run")
    assert service.stdout.readline()


def token_for_branch(cluster):
    """Ask for more than a read, and return `granted` or the error's code."""
    try:
        ServiceConnection.open(cluster.node("branch").datadir, "vault").ask(GetToken(), Token)
    except (RelayError, Refused) as error:
        return error.code
    return "granted"


def name_client(cluster, client, *devices):
    for device in devices:
        cluster.run(device, "client", "use", client, "--yes").need()


def check_ann_is_answered(cluster):
    error = cluster.run("ann", "payments", "rent", passphrase=True).facts["error"]
    assert error["code"] == "unknown-payment", error


def test_devices_follow_the_service_to_another_machine_and_outlive_the_first_coordinator(tmp_path):
    with Cluster(tmp_path / "c", NODES, approves_by_command=False, **PARTIES) as cluster:
        set_up(cluster)
        assert token_for_branch(cluster) == "granted"
        cluster.stop(CLIENT)
        shutil.copytree(cluster.datadir(CLIENT), cluster.datadir("standby"))
        shutil.copy(cluster.root / f"{CLIENT}.passphrase", cluster.root / "standby.passphrase")
        assert token_for_branch(cluster) == "service-not-running"

        serve(cluster, CLIENT)
        serve(cluster, "standby")
        assert cluster.run("standby", "client", "allow").need()["access"] == "payments"
        cluster.run("standby", "client", "allow", "reads", passphrase=True).need()
        eventually(lambda: token_for_branch(cluster) == "reads-only")  # the old service would grant it

        cluster.stop(CLIENT, COORDINATOR, kill=True)
        assert token_for_branch(cluster) == "reads-only"
        check_ann_is_answered(cluster)
        cluster.stop("relay")
        cluster.start("relay")
        eventually(lambda: token_for_branch(cluster) == "reads-only")


@contextmanager
def hung_writer(cluster, store):
    """Stop the service itself, which is a child of `service run`, at a moment when it does not lock the store."""
    pid = process_at(DataDir(cluster.datadir(CLIENT), "regtest").control_socket)
    with closing(sqlite3.connect(store / "state-store.sqlite3", timeout=60)) as database:
        database.execute("BEGIN EXCLUSIVE")
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def test_devices_follow_a_takeover_while_the_old_writer_hangs_beside_its_coordinator(tmp_path):
    with Cluster(tmp_path / "c", NODES, approves_by_command=False, **PARTIES) as cluster:
        set_up(cluster)
        file, code = tmp_path / "standby.json", tmp_path / "code"
        (tmp_path / "store").mkdir(0o700)
        cluster.run(CLIENT, "store", "use", str(tmp_path / "store"), passphrase=True).need()
        code.touch(0o600)
        code.write_text(
            cluster.run(CLIENT, "client", "standby", "--out", str(file), passphrase=True).need()["code"]
        )
        shutil.copy(cluster.root / f"{CLIENT}.passphrase", cluster.root / "standby.passphrase")
        options = ("--code-file", str(code), "--kdf-memory", "19")
        cluster.run("standby", "client", "standby", str(file), *options, passphrase=True).need()
        serve(cluster, "standby")
        eventually(lambda: token_for_branch(cluster) == "granted")
        with hung_writer(cluster, tmp_path / "store"):
            cluster.run("standby", "client", "take-over", "--yes", passphrase=True).need()
            eventually(lambda: token_for_branch(cluster) == "granted")
            check_ann_is_answered(cluster)
        cluster.run("standby", "client", "allow", "reads", passphrase=True).need()
        cluster.stop("relay")
        eventually(lambda: token_for_branch(cluster) == "reads-only")


def test_devices_keep_their_client_without_its_coordinator_until_their_owners_name_another(tmp_path):
    with Cluster(tmp_path / "c", NODES, approves_by_command=False, clients=("office",), **PARTIES) as cluster:
        set_up(cluster)
        cluster.run("office", "wallet", "take", "--yes", passphrase=True).need()
        serve(cluster, "office")
        assert token_for_branch(cluster) == "no-serving-client"
        name_client(cluster, CLIENT, "branch", "ann")

        change = cluster.run("home", "member", "remove", COORDINATOR, "--yes", passphrase=True).need()["id"]
        eventually(lambda: cluster.node("branch").members().changes)
        cluster.run("branch", "member", "approve", change, passphrase=True).need()
        eventually(lambda: all(cluster.node(name).members().epoch == 2 for name in NODES))
        cluster.stop(COORDINATOR)
        eventually(lambda: token_for_branch(cluster) == "granted")
        check_ann_is_answered(cluster)

        cluster.stop(CLIENT)
        assert token_for_branch(cluster) == "service-not-running"
        name_client(cluster, "office", "branch", "ann")
        eventually(lambda: token_for_branch(cluster) == "reads-only")
        check_ann_is_answered(cluster)
        cluster.run("office", "client", "allow", "payments", passphrase=True).need()
        assert token_for_branch(cluster) == "granted"
