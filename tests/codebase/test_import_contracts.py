"""The import contracts work: each is broken once, in a copy of the source."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = (
    "curve",
    "frost",
    "musig2",
    "taproot",
    "chain",
    "lightning",
    "policy",
    "cluster",
    "assent",
    "assent_migrations",
)

# One import for each contract, each in a file of its own.
FORBIDDEN = {
    "Workflows import no front end, and no front end imports another": (
        "assent/cli/pay",
        "import assent.service.serving",
    ),
    "The client's core imports nothing of channels": (
        "assent/_client/price/cache",
        "import assent._client.channels.peers",
    ),
    "Nothing imports the shim cluster.cli": ("assent/cli/sign", "import cluster.cli"),
    "Only the HTTP server imports Starlette and uvicorn": ("assent/http/routes", "import uvicorn"),
    "Only the wallet service starts the HTTP server": ("assent/cli/device_run", "import assent.http.server"),
    "Only assent.cli imports click": ("assent/_client/syncing/state", "import click"),
    "Imports go down only, and taproot, frost and musig2 never meet": ("frost", "import taproot"),
    "policy sees plain facts: nothing of frost, nothing that parses": ("policy", "import yaml"),
    "policy uses only taproot's public names and plain values": ("policy/verdict", "import taproot.stranger"),
    "Only the listed packages do I/O, or read clocks and randomness": (
        "cluster/protocol/messages/codec",
        "import socket",
    ),
    "Only taproot, chain and lightning know the Bitcoin libraries": ("assent/cli/call", "import wallycore"),
    "Only curve knows libsecp256k1": ("taproot", "import coincurve"),
    "The layers of cluster": ("cluster/io/storage/index", "import cluster.devices.failover"),
    "Nothing below features imports it, even late or for types": (
        "cluster/admin/facts",
        "def late():\n    import cluster.features.audit",
    ),
    "Our own code imports no alias": ("assent/cli/demo", "import cluster.transport"),
    "The layers of the features": (
        "cluster/features/pairing/protocol/risks",
        "import cluster.features.airgap.encodings.qr",
    ),
    "The layers of the signer": ("cluster/signer/judge/frozen", "import cluster.signer.peers.ages"),
    "The layers of io": ("cluster/io/storage/files", "import cluster.io.transport.frames"),
    "The layers of protocol": ("cluster/protocol/records/log", "import cluster.protocol.machine.turn"),
    "A part of a feature imports nothing above the layer that it extends": (
        "cluster/features/channels/protocol/kept",
        "import cluster.admin.proofs",
    ),
    "The coordinator and the devices import nothing of a node, even indirectly": (
        "cluster/coordinator/jobs",
        "import cluster.signer.judge.judgement",
    ),
    "The coordinator, the devices and the audit never ask for a seed": (
        "cluster/features/audit/ends",
        "import cluster.protocol.keys.seed",
    ),
    "No import cycles": ("cluster/signer/node/vault", "import cluster.signer.node.node"),
    "A node uses nothing of the coordinator, nor of the devices": (
        "cluster/signer/node/signing/signing",
        "import cluster.devices.client",
    ),
    "The layers of policy": ("policy/budget/clock", "import policy.judging.facts"),
}


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """A copy of the packages and their contracts."""
    place = tmp_path
    for package in PACKAGES:
        shutil.copytree(ROOT / package, place / package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", place)
    (place / "taproot" / "stranger.py").write_text(
        '"""A module that policy has no business with."""\n', encoding="utf-8"
    )
    return place


def lint_imports(tree: Path) -> str:
    """Run the import linter on a copy of the source."""
    done = subprocess.run(
        [str(Path(sys.executable).with_name("lint-imports")), "--no-cache"],
        cwd=tree,
        env=dict(os.environ, PYTHONPATH=str(tree), NO_COLOR="1"),
        capture_output=True,
        text=True,
        check=False,
    )
    return done.stdout + done.stderr


def test_every_contract_finds_what_it_forbids(tree: Path) -> None:
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["importlinter"]
    assert {contract["name"] for contract in contracts["contracts"]} == set(FORBIDDEN)
    for module, line in FORBIDDEN.values():
        path = tree / f"{module}.py"
        with (path if path.exists() else tree / module / "__init__.py").open("a", encoding="utf-8") as file:
            file.write(f"\n{line}\n")
    assert set(re.findall(r"^(.*) BROKEN", lint_imports(tree), re.MULTILINE)) == set(FORBIDDEN)


def test_cluster_cannot_import_assent(tree: Path) -> None:
    with (tree / "cluster" / "process" / "party.py").open("a", encoding="utf-8") as file:
        file.write("\nimport assent.events\n")
    assert "cluster is not allowed to import assent" in lint_imports(tree)


def test_a_folder_in_no_layer_is_found(tree: Path) -> None:
    (tree / "cluster" / "attic").mkdir()
    (tree / "cluster" / "attic" / "__init__.py").write_text('"""Nobody said where this belongs."""\n')
    assert "attic" in lint_imports(tree)
