"""What the tests with real processes share: five parties with one roster, made once."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from e2e.crash_cluster import CrashCluster, profiles
from e2e.joined import Devices, Purse

from cluster.demo.regtest import RegtestChain


@pytest.fixture(scope="session")
def enrolled(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Three nodes, a coordinator and a client who accepted one roster, and nothing else: to be copied."""
    root = tmp_path_factory.mktemp("enrolled") / "c"
    cluster = CrashCluster(root, profiles(), kdf_memory_mib=19)
    cluster.create()
    cluster.accept_roster()
    for left in (*root.glob("*.trace"), *root.glob("*.log")):
        left.unlink()
    return root


@pytest.fixture(scope="module")
def three_devices(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Devices]:
    """Three people, each with a device on which nothing is yet."""
    made = Devices(tmp_path_factory.mktemp("devices"))
    try:
        yield made
    finally:
        made.close()


@pytest.fixture(scope="module")
def purse(three_devices: Devices, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Purse]:
    """Three commands, three passphrases, three sheets, and twenty answers."""
    address = three_devices.all_the_way()
    assert len(three_devices.typed) == 3
    assert sum(at.answers for at in three_devices.typed.values()) == 20
    with RegtestChain(tmp_path_factory.mktemp("chain")) as chain:
        yield Purse(three_devices, chain, address)
