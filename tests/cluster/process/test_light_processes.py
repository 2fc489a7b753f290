"""What a process does not use is not loaded: it would cost memory in each of them, and a second look for a reviewer."""

from __future__ import annotations

import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

EDGE = "assent.cli.run, cluster.process.serving"
NODE = f"{EDGE}_node, cluster.node.node, cluster.admin.node_handler, cluster.judge.policy_judge"
COORDINATOR = f"{EDGE}_coordinator, cluster.coordinator.coordinator, cluster.admin.coordinator_handler"
WALLETS = (
    "cluster.process.ownership, assent.cli.wallet_list, assent._client.records, cluster.admin.wallet_facts"
)
NOBODY = {"asyncio", "cryptography", "http.client", "ssl"}


@pytest.mark.parametrize(
    ("modules", "unused"),
    [
        ("assent.cli.wallet_list", NOBODY | {"btclib", "ecc", "frost", "zmq"}),
        (
            WALLETS,
            NOBODY | {"btclib", "ecc", "zmq", "importlib.metadata", "cluster.state_store", "policy.judging"},
        ),
        (NODE, NOBODY | {"cluster.coordinator", "cluster.devices"}),
        (COORDINATOR, NOBODY | {"cluster.node", "cluster.peers", "cluster.judge", "cluster.devices"}),
    ],
)
def test_only_what_is_used_is_loaded(modules: str, unused: set[str]) -> None:
    code = f"import sys, {modules}; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert not unused & set(done.stdout.split())
