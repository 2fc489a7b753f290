# tier: all
"""An Electrum server and Bitcoin Core's RPC as chain backends, over a real node."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
from btclib.tx import Tx
from coincurve import PublicKey
from worlds.btcd import Btcd, program
from worlds.core_double import COOKIE, CoreDouble
from worlds.electrumx import ElectrumX, server
from worlds.waiting import polls

from chain.agreeing import CrossChecked
from chain.source import ChainFault, Disagreement, NotTaken, Source
from cluster.io.walletdb.backend_config import CoreBackend, ElectrumBackend, NodeBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not (program().exists() and server().exists()), reason="needs btcd: make peers"),
]

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)

Opened = Callable[[], Source]


@pytest.fixture(scope="module")
def core(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CoreDouble]:
    root = tmp_path_factory.mktemp("node")
    with Btcd(root / "btcd", WALLET.address(WalletPath(0, 3))) as node, CoreDouble(node) as double:
        node.mine(104)
        yield double


@pytest.fixture(scope="module")
def electrum(core: CoreDouble, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ElectrumBackend]:
    with ElectrumX(tmp_path_factory.mktemp("server") / "x", core) as made:
        yield ElectrumBackend("127.0.0.1", made.port, secure=False)


@pytest.fixture
def rpc(core: CoreDouble, tmp_path: Path) -> CoreBackend:
    file = tmp_path / "password"
    file.write_text("u:p\n")
    file.chmod(0o600)
    return CoreBackend(f"http://127.0.0.1:{core.port}", password_file=file)


@pytest.fixture(params=["electrum", "rpc"])
def source(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Source]:
    made = connect_backends(tmp_path / "headers.sqlite3", "regtest", [request.getfixturevalue(request.param)])
    yield made
    made.close()


@pytest.fixture
def book(tmp_path: Path) -> Iterator[WalletDb]:
    made = WalletDb(tmp_path / "coins.sqlite3", WALLET)
    yield made
    made.close()


def caught_up(source: Source, core: CoreDouble) -> None:
    """Wait for the backend to catch up; an Electrum server learns of a block a moment late."""
    wanted = core.node("getblockcount")
    for _ in polls("it never heard of the newest block"):
        try:
            if source.follow().height == wanted:
                return
        except ChainFault:
            pass


def heights(book: WalletDb, source: Source) -> list[int]:
    follow(book, source, (0, 0), 0, lambda done, of: None)
    return [one.height for one in book.coins()]


def test_coins_are_found_and_a_reorganisation_is_followed(
    book: WalletDb, source: Source, core: CoreDouble
) -> None:
    caught_up(source, core)
    tip = core.node("getblockcount")
    assert heights(book, source) == [*range(1, tip + 1)]
    core.node.undo(tip - 1)
    time.sleep(1.1)  # within the same second, btcd would mine identical blocks
    core.node.mine(3)
    caught_up(source, core)
    assert heights(book, source) == [*range(1, tip + 2)]
    assert source.rate() == 0


def test_a_header_is_served_as_the_node_has_it(source, core):
    caught_up(source, core)
    assert source.header_at(7).hex() == core.node("getblockheader", core.node("getblockhash", 7), False)


@pytest.mark.parametrize("later_blocks", [0, 1])
def test_another_command_brings_the_same_headers_meanwhile(core, rpc, tmp_path, later_blocks):
    one, other = (connect_backends(tmp_path / "headers.sqlite3", "regtest", [rpc]) for _ in range(2))
    ask = one._headers

    def overtaken(first, count):
        if later_blocks:
            core.node.mine(later_blocks)
        other.follow()
        return ask(first, count)

    with closing(one), closing(other):
        one._headers = overtaken
        assert one.follow().height == core.node("getblockcount")


@pytest.mark.parametrize(("claimed", "has"), [(5_000, 104), (104, 2)])
def test_known_headers_in_place_of_those_asked_for_are_no_progress(rpc, tmp_path, claimed, has):
    with closing(connect_backends(tmp_path / "headers.sqlite3", "regtest", [rpc])) as source:
        source.follow()
        known = source._headers(0, has + 1)
        with pytest.raises(ChainFault, match="other headers than were requested"):
            source._catch_up(lambda: claimed, lambda first, count: [known[min(first, has)]])


def test_what_the_network_refuses_is_said_with_its_reason(source: Source, core: CoreDouble) -> None:
    block = core.node("getblock", core.node("getblockhash", 1), 0)
    minted = Tx.parse(bytes.fromhex(block)[81:]).serialize(include_witness=True)
    source.send(minted)  # already known to the node
    with pytest.raises(NotTaken, match=r"refuses the transaction: .*coinbase"):
        source.send(minted[:-1] + b"\x01")


def test_a_pruned_node_knows_the_coins_that_are_left(
    book: WalletDb, rpc: CoreBackend, core: CoreDouble, tmp_path: Path
) -> None:
    core.prune_height = 60
    source = connect_backends(tmp_path / "headers.sqlite3", "regtest", [rpc])
    try:
        assert heights(book, source) == [*range(1, core.node("getblockcount") + 1)]
        assert core.asked.count("scantxoutset") == 1
        assert "pruned" in source.warnings()[0]
    finally:
        core.prune_height = 0
        source.close()


def test_without_an_index_of_filters_all_blocks_are_read(
    book: WalletDb, rpc: CoreBackend, core: CoreDouble, tmp_path: Path
) -> None:
    core.has_filters = False
    source = connect_backends(tmp_path / "headers.sqlite3", "regtest", [rpc])
    try:
        assert heights(book, source) == [*range(1, core.node("getblockcount") + 1)]
    finally:
        core.has_filters = True
        source.close()


def test_several_sources_must_agree(
    book: WalletDb, rpc: CoreBackend, electrum: ElectrumBackend, core: CoreDouble, tmp_path: Path
) -> None:
    places = [NodeBackend(core.node.where), electrum, rpc]
    source = connect_backends(tmp_path / "headers.sqlite3", "regtest", places)
    try:
        caught_up(source, core)
        assert heights(book, source) == [*range(1, core.node("getblockcount") + 1)]
    finally:
        source.close()


def test_the_cookie_opens_it_and_nothing_else_does(core: CoreDouble, tmp_path: Path) -> None:
    url, cookie, headers = f"http://127.0.0.1:{core.port}", tmp_path / ".cookie", tmp_path / "headers.sqlite3"
    with pytest.raises(ChainFault, match="no cookie file"):
        connect_backends(headers, "regtest", [CoreBackend(url, cookie)])
    cookie.write_text(COOKIE)
    source = connect_backends(headers, "regtest", [CoreBackend(url, cookie)])
    assert source.follow().height == core.node("getblockcount")
    source.close()
    cookie.write_text("__cookie__:of-yesterday")
    with pytest.raises(ChainFault, match="wrong user, password or cookie") as fault:
        connect_backends(headers, "regtest", [CoreBackend(url, cookie)])
    assert "yesterday" not in str(fault.value)


def test_one_that_hides_a_payment_is_noticed(
    book: WalletDb, rpc: CoreBackend, electrum: ElectrumBackend, core: CoreDouble, tmp_path: Path
) -> None:
    source = connect_backends(tmp_path / "headers.sqlite3", "regtest", [rpc, electrum])
    caught_up(source, core)
    assert isinstance(source, CrossChecked)
    liar = source._sources[1]
    liar._histories.of = lambda scripts: set()
    try:
        with pytest.raises(Disagreement, match="who was paid"):
            heights(book, source)
    finally:
        source.close()
