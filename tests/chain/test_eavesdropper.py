# tier: ci
"""What a proxy on the path records while a wallet syncs and broadcasts through btcd."""

from contextlib import closing

import pytest
from btclib.script.witness import Witness
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from coincurve import PublicKey
from worlds.btcd import FAUCET, Btcd, program
from worlds.reports import Reports
from worlds.socks import proxy

from cluster.io.walletdb.backend_config import NodeBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

WALLET = PublicWallet.of_key(Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32))


def spend_of_reward(node, height):
    reward = node("getblock", node("getblockhash", height))["tx"][0]
    sats = round(node("gettxout", reward, 0)["value"] * 1e8) - 1_000
    return Tx(
        2,
        0,
        [TxIn(OutPoint(reward, 0), script_witness=Witness([b"\x51"]))],
        [TxOut.from_address(sats, FAUCET)],
    )


@pytest.mark.parametrize("speaks_v2", [True, False], ids=["v2", "v1"])
def test_an_eavesdropper_finds_txids_and_block_hashes_only_in_the_clear(tmp_path, speaks_v2):
    reports = Reports()
    with (
        Btcd(tmp_path / "btcd", FAUCET, speaks_v2=speaks_v2) as node,
        proxy({"node.example": node.port}) as tap,
    ):
        node.mine(450)  # segwit is active, and the filters need more than one key
        deposit = node.give(WALLET.address(WalletPath(0, 0)), 50_000)
        [block_hash] = node("generate", 1)
        payment = spend_of_reward(node, 2)
        backends = [NodeBackend("node.example")]
        with (
            closing(WalletDb(tmp_path / "coins.sqlite3", WALLET)) as book,
            closing(
                connect_backends(tmp_path / "headers", "regtest", backends, tap.where, reports)
            ) as source,
        ):
            follow(book, source, (0, 0), 0, lambda done, of: None)
            assert [utxo.coin.outpoint.txid[::-1].hex() for utxo in book.coins()] == [deposit]
            source.sender(is_urgent=False).send(payment.serialize(include_witness=True))
        assert node("getrawmempool") == [payment.id.hex()]
    secrets = {
        "txid": payment.id[::-1],
        "payment": payment.serialize(include_witness=True),
        "block hash": bytes.fromhex(block_hash)[::-1],
        "address": WALLET.script(WalletPath(0, 0)),
        "user agent": b"/pynode:",
        "name": b"assent",
    }
    found = {
        name
        for name, data in secrets.items()
        for stream in tap.streams
        if data in stream or data[::-1] in stream or data in stream.lower()
    }
    assert sum(map(len, tap.streams)) > 451 * 80
    assert found == (set() if speaks_v2 else secrets.keys() - {"name"})
    assert any("not encrypted" in warning for warning in reports.warnings) is not speaks_v2
