"""What a signing node loads is what an auditor must read, so the modules are listed and their lines are capped.

Imports take most of the CPU of an everyday command, so the number of its modules is capped too.

To rewrite node_modules.txt from a real run: `ASSENT_UPDATE_NODE_MODULES=1 pytest tests/codebase/test_node_size.py`.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

import pytest
from e2e.warm import WarmCluster

from assent.demo.chain_server import ChainServer
from assent.demo.demo import FRIEND
from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK, LocalCluster
from assent.demo.regtest import RegtestChain
from cluster.process.ownership import PACKAGES
from taproot import Network, PublicWallet, WalletPath

MAX_LINES = 70_500
LISTED = Path(__file__).with_name("node_modules.txt")
BUILT_IN = Path(__file__).parents[2] / "configs"
NODE = "home"
MAX_MODULES = {(NODE, "pending"): 179, (NODE, "status"): 227, (CLIENT, "balance"): 413, (CLIENT, "pay"): 616}
CHAIN_AGE_S = 36 * 3_600
OPTIONAL = (
    "cluster.features.channels.admin.facts",
    "cluster.features.channels.host",
    "cluster.features.channels.process.watch",
    "cluster.features.channels.protocol",
    "cluster.features.channels.signer",
    "cluster.features.oracles.signer",
    "cluster.features.oracles.signer.coin_oracle",
    "cluster.features.proofs.signer",
    "cluster.io.state_store",
    "cluster.protocol.evidence",
    "cluster.protocol.members.channel_changes",
    "cluster.protocol.oracles",
    "cluster.protocol.records.channel.channel_payloads",
    "cluster.protocol.records.client.payments",
    "frost.locks",
    "frost.nested",
    "lightning",
    "policy.explaining",
    "policy.exposure",
    "policy.judging.proofs",
    "policy.judging.uncertain",
    "policy.linting",
    "policy.trying",
    "taproot.messages.message_proofs",
    "taproot.messages.message_text",
)

# The `assent` script, which also writes the file of each loaded module to argv[1] when the process exits.
RECORDING = """
import atexit, json, sys
def record(report=sys.argv.pop(1)):
    files = {name: getattr(module, "__file__", None) for name, module in list(sys.modules.items())}
    with open(report, "w") as file:
        json.dump(files, file)
atexit.register(record)
from assent.__main__ import main
main()
"""


class RecordingCluster(WarmCluster):
    """A local cluster in which one node and the capped commands start with no module preloaded, and report them."""

    def _opened(self, command, errors=subprocess.PIPE):
        start = subprocess.Popen if RECORDING in command else self.popen
        return start([*command, "--json"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors)

    def words(self, name: str, *words: str, passphrase: bool = False) -> list[str]:
        command = super().words(name, *words, passphrase=passphrase)
        if (name, *words[:2]) != (NODE, "node", "run") and (name, words[0]) not in MAX_MODULES:
            return command
        arguments = command[len(self.program(name)) :]
        return [sys.executable, "-P", "-c", RECORDING, str(self.root / f"{words[0]}.modules"), *arguments]


def pay_a_friend(cluster: LocalCluster) -> None:
    wallets = cluster.ask("phone", {"do": "wallets"})["wallets"]
    assert isinstance(wallets, list)
    key, chain_code = (bytes.fromhex(wallets[0][field]) for field in ("wallet_key", "chain_code"))
    script = PublicWallet.of_key(Network.REGTEST, key, chain_code).script(WalletPath(0, 0))
    started_s = int(time.time()) - CHAIN_AGE_S
    with RegtestChain(cluster.root / "chain", started_s) as chain, ChainServer(chain) as server:
        chain.fund(script)
        config = cluster.datadir(CLIENT) / NETWORK / "config.yaml"
        config.write_text(f"{config.read_text()}chain: {{kind: electrum, url: '{server.url}'}}\n")
        paid = cluster.run(
            CLIENT, "pay", FRIEND, "100000sat", "--fee", "2sat/vB", "--wait", "1s", passphrase=True
        ).need()
        assert paid["txid"] in server.sent
        cluster.run(CLIENT, "balance").need()


@pytest.fixture(scope="module")
def reports(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of a cluster whose node has made a wallet, signed a payment and answered `status` and `pending`."""
    profiles = {name: (BUILT_IN / f"{name}.yaml").read_text() for name in (NODE, "phone", "offline")}
    with RecordingCluster(tmp_path_factory.mktemp("size") / "c", profiles, kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("savings", 2)
        # With the third node down, the payment needs this node's signature.
        cluster.stop("offline")
        pay_a_friend(cluster)
        cluster.run(NODE, "status").need()
        cluster.run(NODE, "pending").need()
        cluster.stop(NODE)
    return cluster.root


@pytest.fixture(scope="module")
def loaded(reports: Path) -> Mapping[str, int]:
    return lines_loaded_by("node", reports)


def lines_loaded_by(command: str, reports: Path) -> Mapping[str, int]:
    """Return the number of lines of each of our modules that a command has loaded."""
    files = json.loads((reports / f"{command}.modules").read_text())
    ours = {name: Path(file) for name, file in files.items() if name.partition(".")[0] in PACKAGES}
    return {name: len(file.read_bytes().splitlines()) for name, file in sorted(ours.items())}


def test_a_node_loads_exactly_the_listed_modules(loaded: Mapping[str, int]) -> None:
    if os.environ.get("ASSENT_UPDATE_NODE_MODULES"):
        LISTED.write_text("".join(f"{name}\n" for name in loaded))
    listed = set(LISTED.read_text().split())
    added, removed = sorted(loaded.keys() - listed), sorted(listed - loaded.keys())
    assert (added, removed) == ([], []), (
        f"a node now loads {added} and no longer loads {removed}; import optional code where it is used, "
        f"or run this test with ASSENT_UPDATE_NODE_MODULES=1 to rewrite {LISTED.name}"
    )


def test_a_node_loads_no_optional_feature(loaded: Mapping[str, int]) -> None:
    assert [name for name in loaded if name.startswith(OPTIONAL)] == []


def test_the_lines_that_a_node_loads_are_capped(loaded: Mapping[str, int]) -> None:
    lines = sum(loaded.values())
    print(f"a node loads {lines:,} lines in {len(loaded)} modules")  # shown by `pytest -s`
    assert lines <= MAX_LINES, (
        f"a node loads {lines:,} of our lines and the cap is {MAX_LINES:,}; raise the cap only for code that "
        "every node needs, and import anything else where it is used"
    )


@pytest.mark.parametrize(("party", "command"), MAX_MODULES)
def test_an_everyday_command_loads_few_modules(reports: Path, party: str, command: str) -> None:
    count = len(lines_loaded_by(command, reports))
    print(f"{command} loads {count} modules")
    assert count <= MAX_MODULES[party, command], "PYTHONPROFILEIMPORTTIME=1 shows which import brings them in"
