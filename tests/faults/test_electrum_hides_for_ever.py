# tier: quick
"""A deposit that one Electrum server hid is found once the owner names an honest server."""

import json
from contextlib import closing
from hashlib import sha256

from coincurve import PublicKey
from worlds.paper_peer import a_chain
from worlds.spends import STRANGER

from chain.electrum import Electrum
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
OWN = WALLET.script(WalletPath(0, 0))
BLOCKS = a_chain([STRANGER, OWN, STRANGER, OWN, STRANGER])
MINTED = {block.transactions[0].id.hex(): block.transactions[0] for block in BLOCKS}


class Server:
    """A connection to an Electrum server that reports the deposits at these heights only."""

    def __init__(self, where, *heights):
        self.where, self.heights, self.answers = where, heights, []

    def result(self, method, *given):
        match method.removeprefix("blockchain."):
            case "headers.subscribe":
                return {"height": len(BLOCKS) - 1}
            case "block.headers":
                return {
                    "hex": "".join(one.header.serialize().hex() for one in BLOCKS[given[0] :][: given[1]])
                }
            case "scripthash.get_history" if given[0] == sha256(OWN).digest()[::-1].hex():
                return [{"height": at, "tx_hash": BLOCKS[at].transactions[0].id.hex()} for at in self.heights]
            case "transaction.get":
                return MINTED[given[0]].serialize(include_witness=True).hex()
            case "transaction.get_merkle":
                return {"pos": 0, "merkle": []}
        return []

    def send(self, data):
        for one in map(json.loads, data.splitlines()):
            self.answers.append(
                json.dumps({"id": one["id"], "result": self.result(one["method"], *one["params"])})
            )

    def is_quiet(self, for_s):
        return False

    def receive(self, end):
        return self.answers.pop(0)

    def close(self):
        pass


def held(book, server):
    with closing(Electrum(book.file.with_name("headers"), Network.REGTEST, server)) as source:
        follow(book, source, (0, 0), 0, lambda done, of: None)
    return [one.height for one in book.coins()]


def test_control_an_honest_server_shows_both(tmp_path):
    with closing(WalletDb(tmp_path / "coins", WALLET)) as book:
        assert held(book, Server("honest:50001", 2, 4)) == [2, 4]


def test_a_deposit_that_one_server_hid_is_found_with_an_honest_one(tmp_path):
    with closing(WalletDb(tmp_path / "coins", WALLET)) as book:
        assert held(book, Server("liar:50001", 4)) == [4]
        assert held(book, Server("honest:50001", 2, 4)) == [2, 4]
