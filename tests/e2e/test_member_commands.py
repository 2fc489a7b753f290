"""`assent member` on real processes: one company, from a suspension to a removed client."""

import json
import sys

import pytest
from e2e.terminals import Terminal
from e2e.test_worst_day import PLACE, approve_rescue, free_port, scan
from worlds.bitcoin_rules import core_accepts
from worlds.served import PASSPHRASE, ServedCluster
from worlds.waiting import eventually

from assent._client.members.roster_stores import barred_parties
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.process.party import opened, unseal_seed
from cluster.protocol.members.describing import fingerprint
from cluster.protocol.members.statements import Edits, Member

pytestmark = pytest.mark.ordered

POLICY = (
    """\
schema: 1
name: company
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: treasurers, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 1}}}}
change: {people: {treasurer: 1}, cooldown: 48h}
"""
    + f"rescue: {{to: {PLACE}, fee: 50_000sat}}\n"
)
NODES = ("home", "office", "branch")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    people = dict.fromkeys(("ann", "ben"), ("treasurer",))
    root, profiles = tmp_path_factory.mktemp("members"), dict.fromkeys(NODES, POLICY)
    with ServedCluster(
        root, profiles, kdf_memory_mib=19, people=people, clients=("clerk", "till")
    ) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("vault", 2)
        try:
            yield cluster
        finally:
            cluster.stop_service()


def member(cluster, name, *words):
    needs_passphrase = words[0] not in {"export", "import"}
    return cluster.run(name, "member", *words, passphrase=needs_passphrase)


def at_terminal(cluster, name, *words):
    return Terminal("member", *words, "--datadir", str(cluster.datadir(name)), is_warm=True)


def code(done):
    return done.facts["error"]["code"]


def epoch(cluster, name):
    return cluster.node(name).members().epoch


def test_an_approver_proposes_and_withdraws_and_the_owners_are_told(cluster):
    told = cluster.root / "told"
    command = [
        sys.executable,
        "-I",
        "-S",
        "-c",
        f"import sys; open({str(told)!r}, 'a').write(sys.stdin.read())",
    ]
    settings = cluster.client.path / "service.yaml"
    settings.touch(0o600)
    settings.write_text(f"notify:\n  - command: {json.dumps(command)}\n")
    cluster.start_service()
    eventually(lambda: all(peer.policies for peer in cluster.node("home").status().heads.peers))
    assert code(member(cluster, "home", "remove", "ann", "ben")) == "no-way-to-pay"
    change = member(cluster, "ann", "remove", "ben").need()["id"]
    [listed] = eventually(lambda: cluster.run("office", "pending").need()["member_changes"])
    assert (listed["id"], listed["approved"], listed["removes"]) == (change, ["ann"], ["ben"])
    assert code(cluster.run("office", "approve", change[:8], passphrase=True)) == "invalid-id"
    for short in ((), (change[:8],)):
        assert code(member(cluster, "office", "approve", *short)) == "invalid-id"
    assert json.loads(eventually(lambda: told.exists() and told.read_text()))["data"]["id"] == change
    assert member(cluster, "ann", "refuse").need()["answer"] == "withdrawn"
    eventually(lambda: not any(cluster.node(name).members().changes for name in NODES))


def test_the_wallet_service_knows_the_suspensions_of_its_node_even_while_that_is_stopped(cluster):
    assert barred_parties(cluster.client) == frozenset()
    shown = member(cluster, "home", "suspend", "branch").need()["roster"]
    [key] = [bytes.fromhex(entry["identity"]) for entry in shown["members"] if entry["name"] == "branch"]
    assert barred_parties(cluster.client) == {key}
    cluster.stop("home", "branch")
    assert barred_parties(cluster.client) == {key}
    cluster.start("home")
    eventually(lambda: any(peer.heard_s is not None for peer in cluster.node("home").status().heads.peers))
    terminal = at_terminal(cluster, "home", "resume", "branch")
    terminal.answer("branch is not connected", "y")
    terminal.answer("Propose and approve", "y")
    terminal.answer("Passphrase", PASSPHRASE)
    assert terminal.end() == 0, terminal.screen
    assert "unless its owner runs `assent member approve`" in terminal.screen
    cluster.start("branch")
    [change] = member(cluster, "home", "list").need()["changes"]
    assert change["spares"] == ["branch"]
    assert change["delay"]["wait_ms"] > 47 * 3_600_000
    member(cluster, "home", "refuse", change["id"]).need()


def test_a_newcomer_is_approved_only_with_the_words_on_its_screen(cluster):
    identity = unseal_seed(cluster.node("home").datadir, PASSPHRASE.encode()).keys("regtest").identity()
    edits = Edits((Member("viewer", "screen", b"\1" * 32, b"\2" * 32),))
    change = cluster.node("home").propose_members(edits, identity.sign).id
    with opened(cluster.client) as party:
        words = fingerprint(bytes.fromhex(change), party.roster_digest)
    eventually(lambda: cluster.node("office").members().changes)
    assert code(member(cluster, "office", "approve", change)) == "fingerprint-required"
    wrong = " ".join((*words[:11], "other"))
    assert (
        code(member(cluster, "office", "approve", change, "--fingerprint", wrong)) == "fingerprint-mismatch"
    )
    terminal = at_terminal(cluster, "office", "approve")
    for _ in range(2):
        terminal.type(words[int(terminal.see(r"Word (\d+) of").group(1)) - 1])
    terminal.answer("Approve this change", "y")
    terminal.answer("Passphrase", PASSPHRASE)
    assert terminal.end() == 0, terminal.screen
    eventually(lambda: epoch(cluster, "home") == 2)
    assert member(cluster, "till", "list").need()["epoch"] == 2


def test_removed_clients_are_not_heard_although_a_node_and_the_coordinator_are_killed(cluster):
    before = epoch(cluster, "home")
    cluster.start_service()
    cluster.run("clerk", "status", passphrase=True).need()
    change = member(cluster, "home", "remove", "clerk", CLIENT).need()["id"]
    eventually(lambda: cluster.node("office").members().changes)
    cluster.stop("home", COORDINATOR, kill=True)
    cluster.start(COORDINATOR)
    member(cluster, "office", "approve", change).need()
    cluster.start("home")
    eventually(lambda: all(epoch(cluster, name) == before + 1 for name in NODES))
    eventually(lambda: cluster.node("home").members().final)
    eventually(lambda: not cluster.service_pid())
    assert "has been removed" in cluster.service_log()
    assert code(cluster.run("clerk", "status", passphrase=True)) == "device-removed"
    assert member(cluster, "clerk", "list").need()["removed"]
    cluster.run("till", "status", passphrase=True).need()
    file = str(cluster.root / "members.json")
    member(cluster, COORDINATOR, "export", file).need()
    assert member(cluster, "clerk", "import", file).need()["removed"]
    assert code(cluster.run("clerk", "status", passphrase=True)) == "device-removed"
    assert [problem["code"] for problem in cluster.run("clerk", "doctor").facts["found"]] == [
        "device-removed"
    ]
    cluster.stop("home")
    assert cluster.run("home", "run", "--background", passphrase=True).need()["parties"] == ["node"]
    try:
        log = cluster.datadir("home") / "run.log"
        eventually(lambda: "this device's client has been removed" in log.read_text())
        assert "started again" not in log.read_text()
    finally:
        cluster.run("home", "stop")
        cluster.start("home")


def test_a_node_whose_client_was_removed_leads_a_rescue_itself(cluster):
    file, where = cluster.root / "scan.json", f"tcp://127.0.0.1:{free_port()}"
    coins = scan(cluster.root / "home.vault.json", file)
    assert epoch(cluster, "home") > 1
    cluster.stop(COORDINATOR, *NODES)
    cluster.start(*NODES, more=("--rescue", f"home={where}"))
    asking = cluster.begin("home", "rescue", "--coins", str(file), "--fee-rate", "5sat/vB", "--listen", where)
    approve_rescue(cluster, "home", "office")
    assert core_accepts(bytes.fromhex(cluster.finish(asking).need()["transaction"]), coins)
