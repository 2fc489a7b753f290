"""One cluster and one btcd for each module of tests. Each test gets a wallet with fresh budgets."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import pytest
from worlds.btcd import FAUCET, Btcd, program
from worlds.served import ServedCluster, ServedWallet

from assent.demo.local_cluster import COORDINATOR

_NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Btcd]:
    if not program().exists():
        pytest.skip("needs btcd: make peers")
    with Btcd(tmp_path_factory.mktemp("btcd"), FAUCET) as node:
        node.mine(150)
        yield node


@pytest.fixture(scope="module")
def policy() -> str:
    return ""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, node: Btcd, policy: str) -> Iterator[ServedCluster]:
    with ServedCluster.at(tmp_path_factory.mktemp("served"), policy) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        try:
            yield made
        finally:
            made.stop_service()


@pytest.fixture
def wallet(cluster: ServedCluster, node: Btcd) -> Iterator[ServedWallet]:
    """A new wallet without coins. A service that an earlier test left running has never seen it."""
    name = f"wallet{next(_NUMBERS)}"
    cluster.configure("chain", node.where)
    wallet_id = str(cluster.make_wallet(name, 2)["wallet_id"])
    yield ServedWallet(cluster, name, wallet_id, node)
    node.mine(6)


@pytest.fixture
def served(cluster: ServedCluster, request: pytest.FixtureRequest) -> ServedWallet:
    """A wallet that was made while the service ran."""
    cluster.start_service()
    return request.getfixturevalue("wallet")
