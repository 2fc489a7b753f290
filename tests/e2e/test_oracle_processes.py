"""Oracles as real processes on btcd: `assent oracle run`, nodes with `oracle: true`, and nodes that rely on them."""

from __future__ import annotations

import json
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from e2e.warm import Warm, WarmCluster, run
from worlds.btcd import FAUCET, MINER, Btcd, program
from worlds.core_double import COOKIE, CoreDouble
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S, eventually

from assent._device.processes.program import program as assent
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.features.oracles.process.attest_thread import NO_BLOCKS
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

QUICK = ("--kdf-memory", "19")

HEAD = """\
schema: 1
name: {name}
network: regtest
limits:
  amount: {{sent: unlimited}}
  velocity: unlimited
"""
ANYTHING = "tiers:\n  - {name: all, when: {pays_only: anyone}, then: approve}\n"
BY_BALANCE = """\
tiers:
  - {name: large, when: {pays_only: anyone, balance_share_above: 10%}, then: ask}
  - {name: small, when: {pays_only: anyone}, then: approve}
"""
CONFIRMED = "tiers:\n  - {name: all, when: {pays_only: anyone}, limits: {confirmations: 3}, then: approve}\n"


class Standalone:
    """The commands of a machine that runs a standalone oracle."""

    def __init__(self, root: Path) -> None:
        self.root, self.listen, self.process = root / "machine", f"tcp://127.0.0.1:{free_port()}", None
        self.passphrase, self.log = root / "oracle.passphrase", root / "oracle.log"
        self.passphrase.touch(0o600)
        self.passphrase.write_text("the passphrase of an oracle")
        self.unlock = ("--passphrase-file", str(self.passphrase))

    def words(self, *words: str) -> list[str]:
        return [*assent(), *words, "--datadir", str(self.root)]

    def __call__(self, *words: str) -> dict:
        return json.loads(run(self.words(*words, "--json")).stdout)

    def refusal(self, *words: str) -> str:
        return self("oracle", "run", *self.unlock, *QUICK, *words)["error"]["code"]

    def start(self, *words: str) -> dict:
        with self.log.open("ab") as log:
            typed = self.words("oracle", "run", "--json", *self.unlock, *QUICK, *words)
            self.process = Warm(typed, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log)
        with self.process.stdout:
            ready = json.loads(self.process.stdout.readline())
        assert ready.get("ready"), ready
        return ready

    def attests(self, height: int) -> dict:
        return eventually(
            lambda: (said := self("status"))["height"] == height and not said["silent"] and said
        )


@pytest.fixture
def standalone(tmp_path: Path) -> Iterator[Standalone]:
    standalone = Standalone(tmp_path)
    yield standalone
    if standalone.process is not None:
        standalone.process.kill()
        standalone.process.wait()


@pytest.fixture(scope="module")
def btcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Btcd]:
    with Btcd(tmp_path_factory.mktemp("btcd"), FAUCET) as btcd:
        btcd.mine(440)  # SegWit is active from block 432 on
        yield btcd


def test_a_standalone_oracle_keeps_its_key_and_options(standalone: Standalone, btcd: Btcd) -> None:
    tip, folder = btcd("getblockcount"), standalone.root / "oracle" / "regtest"
    ready = standalone.start("--chain", btcd.where, "--listen", standalone.listen)
    assert standalone.attests(tip)["first"] == 1
    assert "attesting" in run(standalone.words("status")).stdout
    pasted = yaml.safe_load(run(standalone.words("oracle", "key")).stdout)
    assert pasted == {f"oracle-{ready['key'][:8]}": ready["key"]}
    assert standalone.refusal() == "datadir-in-use"
    assert standalone("stop") == {"stopped": ["oracle"]}
    assert standalone.process.wait(PATIENCE_S) == 0
    assert (standalone("status")["error"]["code"], standalone("stop")["error"]["code"]) == (
        "not-running",
        "not-running",
    )
    assert yaml.safe_load((folder / "oracle.yaml").read_text())["from"] == 1

    assert standalone.start("--from", "400") == ready
    assert standalone.attests(tip)["first"] == 400
    standalone.process.send_signal(signal.SIGINT)
    assert standalone.process.wait(PATIENCE_S) == 130

    new = standalone.passphrase.with_name("new")
    new.touch(0o600)
    new.write_text("another passphrase")
    assert standalone("passphrase", *standalone.unlock, "--new-passphrase-file", str(new), *QUICK)["changed"]
    assert standalone.refusal() == "wrong-passphrase"
    new.replace(standalone.passphrase)
    settings = (folder / "oracle.yaml").read_text()
    (folder / "oracle.yaml").write_text(settings.replace(ready["key"], "ab" * 32))
    assert standalone.refusal() == "wrong-seed"

    # A backend that is down at a restart makes it silent, but does not stop it.
    (folder / "oracle.yaml").write_text(settings.replace(btcd.where, f"127.0.0.1:{free_port()}"))
    assert standalone.start() == ready
    eventually(lambda: "no connection" in standalone("status")["silent"])


def test_an_oracle_runs_in_the_background_and_is_monitored(standalone: Standalone, btcd: Btcd) -> None:
    def state() -> tuple[int, list[str], list[str]]:
        done = run(standalone.words("health", "--json"))
        reasons, found = json.loads(done.stdout)["reasons"], standalone("doctor")["found"]
        return done.returncode, [each["code"] for each in reasons], [each["code"] for each in found]

    start = ("oracle", "run", "--background", *standalone.unlock, *QUICK)
    signing = 'assent_own_oracle_signing{name="oracle",role="oracle"} '
    try:
        chain = ("--network", "regtest", "--chain", btcd.where, "--from", "400")
        ready = standalone(*start, *chain, "--listen", standalone.listen)
        status = standalone.attests(btcd("getblockcount"))
        assert (status["key"], status["first"]) == (ready["key"], 400)
        assert state() == (0, [], [])
        assert f"{signing}1" in standalone("metrics", "--once")["metrics"]
        assert standalone(*start)["error"]["code"] == "datadir-in-use"
        standalone("stop")
        assert state() == (3, ["not-running"], ["stopped"])

        assert standalone(*start, "--from", "5000") == ready
        eventually(lambda: "only at block" in standalone("status")["silent"])
        assert standalone("status")["height"] is None
        assert state() == (3, ["own-oracle-silent"], ["own-oracle-silent"])
        assert f"{signing}0" in standalone("metrics", "--once")["metrics"]
    finally:
        standalone("stop")
    assert standalone(*start, "--listen", f"tcp://{btcd.where}")["error"]["code"] == "start-failed"
    for root in (standalone.root, standalone.root / "oracle"):
        for words in (["run"], ["balance", "--network", "regtest"]):
            assert "`assent oracle run`" in run([*assent(), *words, "--datadir", str(root)]).stderr


def test_a_first_run_that_cannot_work_makes_no_key(standalone: Standalone, btcd: Btcd) -> None:
    closed = f"127.0.0.1:{free_port()}"
    assert standalone.refusal() == standalone.refusal("--chain", "default") == "missing-option"
    assert standalone.refusal("--chain", f"tcp://{closed}") == "no-backend"
    assert standalone.refusal("--chain", btcd.where, "--listen", "7714") == "invalid-endpoint"
    assert not standalone.root.exists()
    assert standalone.refusal("--chain", closed) == "backend-unreachable"
    assert standalone.refusal("--chain", btcd.where, "--network", "signet") == "backend-unreachable"
    assert standalone.refusal("--chain", closed, "--network", "mainnet") == "mainnet-unsupported"
    assert list(standalone.root.rglob("seed.sealed")) == []


def test_on_mainnet_the_first_block_cannot_precede_the_known_headers(
    standalone: Standalone, tmp_path: Path
) -> None:
    with Btcd(tmp_path / "mainnet", network="mainnet") as btcd:
        words = ("oracle", "run", "--json", "--network", "mainnet", "--chain", btcd.where, "--from", "800000")
        done = subprocess.run(
            standalone.words(*words), input=ACKNOWLEDGEMENT, capture_output=True, text=True, check=False
        )
    assert json.loads(done.stdout[done.stdout.index("{") :])["error"]["code"] == "oracle-first-block"


def test_a_pruned_bitcoin_core_serves_from_its_oldest_block(
    standalone: Standalone, btcd: Btcd, tmp_path: Path
) -> None:
    (tmp_path / "cookie").write_text(COOKIE)
    with CoreDouble(btcd) as core:
        core.prune_height = 300
        options = (
            "--chain",
            f"http://127.0.0.1:{core.port}",
            "--cookie-file",
            str(tmp_path / "cookie"),
            "--listen",
            standalone.listen,
        )
        assert standalone.refusal(*options, "--from", "299") == "oracle-first-block"
        standalone.start(*options)
        assert standalone.attests(btcd("getblockcount"))["first"] == 300


def test_an_oracle_gives_up_the_files_of_the_members_beside_it(tmp_path: Path) -> None:
    files = [tmp_path / name / "seed.sealed" for name in ("oracle/regtest", "regtest", "client/regtest")]
    for file in files:
        file.parent.mkdir(parents=True)
        file.touch()
    script = """
import pathlib, sys
from assent._device.oracles.oracle import OracleSettings, hide_members, place_for_oracle
print(hide_members(place_for_oracle(pathlib.Path(sys.argv[1]), "regtest"), OracleSettings()))
for file in sys.argv[2:]:
    try:
        print(open(file).read() == "")
    except PermissionError:
        print(False)
"""
    done = subprocess.run(
        [sys.executable, "-c", script, tmp_path, *files], capture_output=True, text=True, check=True
    )
    fault, *readable = done.stdout.splitlines()
    assert readable == (["True"] * 3 if fault else ["True", "False", "False"])


def configure(cluster: WarmCluster, name: str, lines: str) -> None:
    with (cluster.datadir(name) / "regtest" / "config.yaml").open("a") as file:
        file.write(lines)


def test_nodes_without_a_backend_judge_by_oracles(standalone: Standalone, btcd: Btcd, tmp_path: Path) -> None:
    profiles = {name: HEAD.format(name=name) + ANYTHING for name in ("home", "office", "phone", "tablet")}
    with WarmCluster(tmp_path / "c", profiles, kdf_memory_mib=19, clients=("clerk",)) as cluster:

        def status(name: str) -> dict:
            return cluster.ask(name, {"do": "status"})

        def view(name: str) -> dict:
            [shown] = status(name)["oracle_views"] or [{"fault": "none", "height": None}]
            return shown

        def mine(blocks: int) -> None:
            btcd.mine(blocks)
            tip = btcd("getblockcount")
            eventually(lambda: all(status(name)["chain"]["height"] == tip for name in ("home", "office")))
            eventually(lambda: (view("tablet")["height"], view("tablet")["fault"]) == (tip, ""))

        def pay(amount: str) -> Warm:
            return cluster.begin(CLIENT, "pay", MINER, amount, "--fee", "2sat/vB")

        def confirm(paying: Warm) -> None:
            [txid] = eventually(lambda: btcd("getrawmempool"))
            mine(3)
            assert cluster.finish(paying).need()["txid"] == txid

        cluster.create()
        keys = {
            name: cluster.run(name, "oracle", "key", passphrase=True).need() for name in ("home", "office")
        }
        assert [shown["is_on"] for shown in keys.values()] == [False, False]
        assert cluster.run(CLIENT, "oracle", "key", passphrase=True).code == 3
        home, office = (shown["key"] for shown in keys.values())
        friend = standalone.start("--chain", btcd.where, "--listen", standalone.listen)["key"]
        for name in ("home", "office"):
            configure(cluster, name, f"chain: {btcd.where}\noracle: true\n")
        configure(cluster, CLIENT, f"chain: {btcd.where}\n")
        configure(cluster, COORDINATOR, f"chain: {btcd.where}\noracles: [{standalone.listen}]\n")
        for name, tiers, rule in [
            ("phone", BY_BALANCE, {"oracles": [home, office], "need": 2}),
            ("tablet", CONFIRMED, {"oracles": [home, friend], "need": 2, "use": "filters"}),
        ]:
            file = tmp_path / f"{name}.yaml"
            file.write_text(HEAD.format(name=name) + tiers + yaml.safe_dump({"chain": rule}))
            shutil.rmtree(cluster.datadir(name))  # naming oracles later would wait for the policy's cooldown
            init = ("init", "--role", "node", "--name", name, "--policy", str(file), *QUICK)
            cluster.run(name, *init, passphrase=True).need()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("savings", 4)

        btcd.give(cluster.run(CLIENT, "receive").need()["address"], 1_000_000, coins=5)
        mine(3)
        own = status("home")["oracle"]
        assert (own["key"], own["silent"], own["attests"]) == (home, "", "")
        [link] = status(COORDINATOR)["oracle_links"]
        assert (link["address"], link["answered_ms"] is None) == (standalone.listen, False)

        confirm(pay("400000sat"))  # 8% of the balance; all four nodes must sign

        # A change of members rebuilds every node and the coordinator. The oracles go on.
        change = cluster.run("home", "member", "remove", "clerk", passphrase=True).need()["id"]
        for name in cluster.nodes[1:]:
            eventually(lambda name=name: (shown := cluster.node(name).members()).changes or shown.epoch == 2)
            cluster.run(name, "member", "approve", change, passphrase=True)
        eventually(lambda: all(cluster.node(name).members().epoch == 2 for name in cluster.nodes))
        mine(1)

        large = pay("500000sat")
        [asked] = eventually(lambda: cluster.pending("phone"))
        assert [cluster.pending(name) for name in ("home", "office", "tablet")] == [[], [], []]
        cluster.approve("phone", asked["id"])
        confirm(large)

        # The coordinator finds a restarted oracle again, and the follower goes through a reorganisation.
        standalone("stop")
        standalone.process.wait(PATIENCE_S)
        standalone.start()
        btcd.undo(btcd("getblockcount"))
        mine(2)


def test_a_node_with_only_an_electrum_server_says_that_it_attests_nothing(tmp_path: Path) -> None:
    profiles = {name: HEAD.format(name=name) + ANYTHING for name in ("home", "office")}
    with WarmCluster(tmp_path / "c", profiles, kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        configure(
            cluster,
            "home",
            f'chain: {{kind: electrum, url: "tcp://127.0.0.1:{free_port()}"}}\noracle: true\n',
        )
        cluster.start("home")
        shown = cluster.run("home", "status").need()["oracle"]
        assert (shown["attests"], shown["height"], bool(shown["silent"])) == (NO_BLOCKS, None, True)
        assert NO_BLOCKS in (cluster.root / "home.log").read_text()
