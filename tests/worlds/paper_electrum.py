"""An Electrum server in memory that announces a block, and has not yet announced the scripts that it changed."""

import json
from hashlib import sha256

from btclib.tx import OutPoint, Tx, TxIn, TxOut
from coincurve import PublicKey

from taproot import Network, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
OTHER = b"\x51\x20" + b"\x09" * 32
DEPOSIT = Tx(2, 0, [TxIn(OutPoint(b"\x01" * 32, 0))], [TxOut(100_000, WALLET.script(WalletPath(0, 0)))])
SPEND = Tx(
    2,
    0,
    [TxIn(OutPoint(DEPOSIT.id, 0))],
    [TxOut(70_000, OTHER), TxOut(29_000, WALLET.script(WalletPath(1, 0)))],
)


def key(script):
    return sha256(bytes(script)).digest()[::-1].hex()


class Line:
    where = "double"

    def __init__(self, blocks):
        self.blocks, self.out = blocks, []

    def history(self, wanted):
        txs = {tx.id: tx for block in self.blocks for tx in block.transactions}
        return [
            {"height": height, "tx_hash": tx.id.hex()}
            for height, block in enumerate(self.blocks)
            for tx in block.transactions
            if wanted
            in {
                key(o.script_pub_key.script)
                for o in [
                    *tx.vout,
                    *(txs[i.prev_out.tx_id].vout[i.prev_out.vout] for i in tx.vin if i.prev_out.tx_id in txs),
                ]
            }
        ]

    def answer(self, method, p):
        b = self.blocks
        match method.removeprefix("blockchain."):
            case "server.version":
                return ["x", "1.4"]
            case "headers.subscribe":
                return {"height": len(b) - 1, "hex": b[-1].header.serialize().hex()}
            case "block.headers":
                return {"hex": b"".join(x.header.serialize() for x in b[p[0] : p[0] + p[1]]).hex()}
            case "scripthash.subscribe":
                return "ab" if self.history(p[0]) else None
            case "scripthash.get_history":
                return self.history(p[0])
            case "transaction.get":
                return next(t.serialize(True).hex() for x in b for t in x.transactions if t.id.hex() == p[0])
            case "transaction.get_merkle":
                return {"pos": 1, "merkle": [b[p[1]].transactions[0].id.hex()]}

    def send(self, data):
        for asked in map(json.loads, data.splitlines()):
            self.out.append(
                json.dumps({"id": asked["id"], "result": self.answer(asked["method"], asked["params"])})
            )

    def receive(self, end):
        return self.out.pop(0)

    def is_quiet(self, s):
        return False

    def close(self):
        pass
