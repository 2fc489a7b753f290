# tier: all
"""A process loads only the code that it uses, which saves memory and leaves less for an auditor to read."""

from __future__ import annotations

import subprocess
import sys

import pytest

RUN = "assent.cli.by_hand.run, cluster.main.serving"
NODE = f"{RUN}_node, cluster.signer.node.node, cluster.admin.node_handler, cluster.signer.judge.policy_judge"
COORDINATOR = f"{RUN}_coordinator, cluster.coordinator.coordinator, cluster.admin.coordinator_handler"
WALLETS = (
    "cluster.process.ownership, assent.cli.wallet.wallet_list, "
    "assent._client.datadir.records, cluster.admin.wallet_facts"
)
NEVER_LOADED = {"asyncio", "cryptography", "http.client", "ssl"}
LATE_IN_COMMANDS = {
    "assent._client.members.recorded",
    "assent._client.session",
    "assent._client.datadir.wallets",
}


def loaded_with(modules: str) -> set[str]:
    code = f"import sys, {modules}; print(*sys.modules)"
    process = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    return set(process.stdout.split())


@pytest.mark.parametrize(
    ("modules", "unused"),
    [
        ("assent.cli.wallet.wallet_list", NEVER_LOADED | {"btclib", "ecc", "frost", "zmq"}),
        (
            WALLETS,
            NEVER_LOADED
            | {"btclib", "ecc", "zmq", "importlib.metadata", "cluster.io.state_store", "policy.judging"},
        ),
        (NODE, NEVER_LOADED | {"cluster.coordinator", "cluster.devices", "cluster.io.transport.listener"}),
        (
            COORDINATOR,
            NEVER_LOADED
            | {"cluster.signer.node", "cluster.signer.peers", "cluster.signer.judge", "cluster.devices"},
        ),
    ],
)
def test_only_what_is_used_is_loaded(modules: str, unused: set[str]) -> None:
    assert not unused & loaded_with(modules)


@pytest.mark.parametrize(
    ("modules", "needed"),
    [
        ("assent.service.commands", LATE_IN_COMMANDS),
        ("assent.cli.device.device_run", {"assent._client.members.recorded"}),
        (
            "assent.ui.dashboard",
            LATE_IN_COMMANDS | {"cluster.devices.approver.person", "cluster.io.settings.files"},
        ),
    ],
)
def test_a_lasting_process_starts_with_what_commands_import_late(modules: str, needed: set[str]) -> None:
    """By the time that it needs this code, an upgrade may have replaced the files."""
    assert needed <= loaded_with(modules)
