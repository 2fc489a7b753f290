"""Fixtures for the tests that run real processes."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from e2e import stretched
from e2e.crash_cluster import CrashCluster, profiles
from e2e.installing import PIP, install
from e2e.joined import Devices, SyncedWallet
from e2e.tour import REPOSITORY

from assent.demo.regtest import RegtestChain


@pytest.fixture(scope="session")
def enrolled(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A template to copy: three nodes, a coordinator and a client that accepted one roster, without a wallet."""
    root = tmp_path_factory.mktemp("enrolled") / "c"
    cluster = CrashCluster(root, profiles(), kdf_memory_mib=19)
    cluster.create()
    cluster.accept_roster()
    for left in (*root.glob("*.trace"), *root.glob("*.log")):
        left.unlink()
    return root


@pytest.fixture(scope="module")
def three_devices(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Devices]:
    """Three owners with empty devices. Two of them run each command in a newly started interpreter."""
    made = Devices(tmp_path_factory.mktemp("devices"))
    made.people["home"].is_warm = made.people["offline"].is_warm = False
    try:
        yield made
    finally:
        made.close()


@pytest.fixture(scope="module")
def synced_wallet(three_devices: Devices, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SyncedWallet]:
    """Three devices that were paired and created a wallet through the interactive commands."""
    address = three_devices.all_the_way()
    assert len(three_devices.typed) == 3
    assert sum(at.answers for at in three_devices.typed.values()) == 27
    with RegtestChain(tmp_path_factory.mktemp("chain")) as chain:
        yield SyncedWallet(three_devices, chain, address)


@pytest.fixture(scope="session")
def binaries(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The executables of an environment with the wheel installed, which borrows only dependencies from this one.

    Parallel workers share it.
    """
    own = tmp_path_factory.getbasetemp()
    folder = (own.parent if "PYTEST_XDIST_WORKER" in os.environ else own) / "installed"
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            shutil.rmtree(folder, ignore_errors=True)
            _install_wheel(folder)
            (folder / "complete").touch()
    return folder / "env" / "bin"


def _install_wheel(folder: Path) -> None:
    build = ["wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", str(folder), str(REPOSITORY)]
    subprocess.run([sys.executable, *PIP, *build], check=True, capture_output=True)
    [wheel] = folder.glob("*.whl")
    packages = install(str(wheel), folder / "env")
    shutil.copy(stretched.__file__, packages)
    (packages / "stretched.pth").write_text(f"import stretched; stretched.share({str(folder)!r})\n")
