"""A coin leaves the balance even if Bitcoin Core prunes the block that spends it before the wallet looks."""

from contextlib import closing
from datetime import timedelta
from decimal import Decimal

import pytest
from bitcoin_core_rpc import RpcError
from btclib.block.build import build_block, build_coinbase
from btclib.block.mining import mine
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from coincurve import PublicKey
from worlds.paper_peer import a_chain
from worlds.spends import STRANGER

from chain.core import Core, Login
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
OWN, CHANGE = (WALLET.script(WalletPath(branch, 0)) for branch in (0, 1))


class Rpc:
    """Bitcoin Core without an index of filters."""

    def __init__(self):
        self.blocks, self.pruned_below = a_chain([STRANGER]), 0

    def mine(self, *transactions):
        above, minted = (
            self.blocks[-1].header,
            build_coinbase(len(self.blocks), STRANGER, halving_interval=150),
        )
        block = build_block(
            above.hash, [minted, *transactions], above.time + timedelta(minutes=10), above.bits
        )
        block.header = mine(block.header)
        self.blocks.append(block)

    def call_batch(self, calls):
        return [self.call(*one) for one in calls]

    def call(self, method, given, request_timeout=None):
        by_hash = {block.header.hash.hex(): block for block in self.blocks}
        match method:
            case "getblockchaininfo":
                state = {"chain": "regtest", "blocks": len(self.blocks) - 1, "initialblockdownload": False}
                return {**state, "pruneheight": self.pruned_below}
            case "getblockhash":
                return self.blocks[given[0]].header.hash.hex()
            case "getblockheader":
                return by_hash[given[0]].header.serialize().hex()
            case "getblock":
                return by_hash[given[0]].serialize(check_validity=False).hex()
            case "scantxoutset":
                return {"success": True, "unspents": list(self.unspent({one["desc"] for one in given[1]}))}
        return RpcError("Index is not enabled for filtertype basic", -1)

    def unspent(self, wanted):
        mined = [(height, tx) for height, block in enumerate(self.blocks) for tx in block.transactions]
        spent = {(coin.prev_out.tx_id, coin.prev_out.vout) for _, tx in mined for coin in tx.vin}
        for height, tx in mined:
            for vout, out in enumerate(tx.vout):
                script = bytes(out.script_pub_key.script).hex()
                if f"raw({script})" in wanted and (tx.id, vout) not in spent:
                    place = {"height": height, "txid": tx.id.hex(), "vout": vout}
                    yield {**place, "scriptPubKey": script, "amount": Decimal(out.value) / 10**8}


@pytest.mark.parametrize("pruned_below", [5, pytest.param(0, id="control")])
def test_the_balance_is_what_is_unspent(pruned_below, tmp_path, monkeypatch):
    rpc = Rpc()
    monkeypatch.setattr("bitcoin_core_rpc.BitcoinCoreRpcClient", lambda *what, **more: rpc)

    def balance():
        core = Core(
            tmp_path / "headers", Network.REGTEST, "http://127.0.0.1:18443", Login(user="u", password="p")
        )
        with closing(core), closing(WalletDb(tmp_path / "coins", WALLET)) as book:
            follow(book, core, (0, 0), 0, lambda done, of: None)
            return book.totals()

    deposit = Tx(2, 0, [TxIn(OutPoint(b"\x01" * 32, 0))], [TxOut(100_000_000, OWN)])
    rpc.mine(deposit)
    assert balance() == (100_000_000, 0)
    rpc.mine(
        Tx(2, 0, [TxIn(OutPoint(deposit.id, 0))], [TxOut(29_999_000, STRANGER), TxOut(70_000_000, CHANGE)])
    )
    for _ in range(3):
        rpc.mine()
    rpc.pruned_below = pruned_below
    assert balance() == (70_000_000, 0)
