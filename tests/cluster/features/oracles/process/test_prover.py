# tier: quick
"""A coordinator's prover finds a chain backend, says why it cannot answer, and queues a bounded number of queries."""

from contextlib import closing
from threading import Event, Semaphore
from types import SimpleNamespace

import pytest
from worlds.mined_chain import GENESIS, MinedChain

from cluster.features.oracles.coordinator import OracleRouter, router_of
from cluster.features.oracles.process import prover as proving
from cluster.features.oracles.process.prover import Prover, connect_for_proofs
from cluster.features.oracles.process.prover_thread import ProverThread
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.walletdb.backend_config import NodeBackend
from cluster.process.settings.config import Config, write_config
from cluster.protocol.machine.parts import Parts
from cluster.protocol.messages.blocks import (
    BlockQuery,
    ChainUnavailable,
    HeadersAnswer,
    HeadersQuery,
    ProofsQuery,
)
from curve import Point
from taproot import Network, PublicWallet

PUBLIC = PublicWallet.of_key(Network.REGTEST, Point.GENERATOR.to_bytes(), bytes(32))
WALLET = SimpleNamespace(wallet_id=b"w" * 32, public=PUBLIC)
FIRST = ProofsQuery(1, 1, (1, 1), b"")


@pytest.fixture
def chain():
    chain = MinedChain(1_800_000_000)
    chain.mine(empty=2)
    return chain


def configured(datadir, role, where="", socks=""):
    datadir.create()
    backends = (NodeBackend(where),) if where else ()
    write_private(
        datadir.config_file, write_config(Config(role, role, "regtest", chain=backends, socks=socks))
    )
    return datadir


@pytest.mark.parametrize(
    ("own", "expected"), [("127.0.0.1:1", ("127.0.0.1:1", "")), ("", ("127.0.0.1:2", "127.0.0.1:3"))]
)
def test_it_uses_its_own_backend_or_else_the_clients_with_its_proxy(tmp_path, monkeypatch, own, expected):
    monkeypatch.setattr(
        proving, "connect_backends", lambda file, network, chain, socks: (chain[0].where, socks)
    )
    device = DataDir(tmp_path / "device", "regtest")
    configured(device.beside("client"), "client", "127.0.0.1:2", "127.0.0.1:3")
    assert connect_for_proofs(configured(device.beside("coordinator"), "coordinator", own)) == expected


def test_without_a_backend_it_says_so(tmp_path):
    datadir = configured(DataDir(tmp_path / "alone", "regtest"), "coordinator")
    assert "no chain backend" in Prover(lambda: connect_for_proofs(datadir)).answer(FIRST, WALLET).reason


def test_it_says_what_its_backend_lacks(chain):
    prover = Prover(lambda: chain)
    assert "another chain" in prover.answer(HeadersQuery(((2, bytes(32)),)), WALLET).reason
    assert "block 4" in prover.answer(BlockQuery(4, 0), WALLET).reason
    chain.stored_from = 2
    assert "block 1" in prover.answer(FIRST, WALLET).reason
    chain.stored_from, chain.whole_blocks = 0, lambda first, last: None
    assert "no whole blocks" in prover.answer(FIRST, WALLET).reason


def test_a_cached_block_is_not_served_after_a_reorganisation(chain):
    prover = Prover(lambda: chain)
    prover.answer(FIRST, WALLET)
    chain.blocks = chain.fork(0).blocks
    chain.mine(empty=3)
    assert prover.answer(FIRST, WALLET).proofs[0].header == chain.header_at(1)


def test_the_thread_keeps_one_query_for_each_node_and_outlives_any_error(chain, tmp_path, monkeypatch):
    began, may_fail, woken, sent = Event(), Event(), Semaphore(0), []

    def connect(datadir):
        if began.is_set():
            return chain
        began.set()
        may_fail.wait()
        raise ZeroDivisionError

    def query(height, wallet_id=WALLET.wallet_id):
        header = SimpleNamespace(sender=b"node", wallet_id=wallet_id)
        return SimpleNamespace(header=header, body=HeadersQuery(((height, chain.hash_of(height)),)))

    monkeypatch.setattr(proving, "connect_for_proofs", connect)
    turn = SimpleNamespace(reply=lambda message, kind, body: sent.append(body))
    coordinator = SimpleNamespace(
        parts=Parts(None, ()),
        keygen=SimpleNamespace(wallets={WALLET.wallet_id: WALLET}),
        visited=lambda act: act(turn),
    )
    coordinator.parts.add(OracleRouter(None, None))
    with closing(ProverThread(coordinator, DataDir(tmp_path, "regtest"), woken.release)) as thread:
        prove = router_of(coordinator).prove
        assert isinstance(prove(query(0, GENESIS)), ChainUnavailable)
        assert prove(query(0)) is None
        began.wait()
        for height in (0, 1, 2):
            prove(query(height))
        may_fail.set()
        assert all(woken.acquire(timeout=60) for _ in range(2))
        thread.deliver(lambda act: act())
    assert "ZeroDivisionError" in sent[0].reason
    assert sent[1:] == [HeadersAnswer((chain.header_at(3),))]
