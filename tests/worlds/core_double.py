"""A proxy that gives btcd the RPC interface of Bitcoin Core, for ElectrumX and for our own RPC client.

Calls that btcd lacks are built from those it has, following Core's RPC reference. The proxy can simulate
pruning and a missing filter index, and applies the limits on unconfirmed chains that btcd lacks.
"""

from __future__ import annotations

import json
import threading
from base64 import b64encode
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from btclib.block import Block
from btclib.tx import Tx
from worlds.btcd import Btcd
from worlds.mempool_limits import cluster_limits

from chain.source import ChainTx

SYNCED = {"synced": True, "best_block_height": 0}
FEES = {"mempoolminfee": 0.00001, "minrelaytxfee": 0.00001, "incrementalrelayfee": 0.00001}
COOKIE = "__cookie__:secret"
LOGINS = {f"Basic {b64encode(one.encode()).decode()}" for one in ("u:p", COOKIE)}


class Fault(Exception):
    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class CoreDouble:
    """The proxy, used as a context manager. It listens on loopback."""

    def __init__(self, node: Btcd) -> None:
        self.node, self.prune_height, self.has_filters = node, 0, True
        self.asked: list[str] = []
        self.limits = cluster_limits
        self._seen: dict[str, ChainTx] = {}
        double = self

        class Gateway(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                said = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                if self.headers["Authorization"] not in LOGINS:  # like Core, send no JSON body
                    self.send_response(401)
                    self.send_header("Content-Length", "0")
                    self.end_headers()
                    return
                found = (
                    [double.answer(one) for one in said] if isinstance(said, list) else double.answer(said)
                )
                body = json.dumps(found, default=lambda value: float(value)).encode()
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *words: object) -> None:
                """Suppress request logging."""

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Gateway)
        self.port = self._server.server_port

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *what: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def answer(self, one: dict[str, Any]) -> dict[str, Any]:
        """Return a JSON-RPC 2.0 reply to a 2.0 request, and a 1.1 reply otherwise."""
        method, params = one["method"], list(one.get("params") or [])
        self.asked.append(method)
        own, error, result = getattr(self, f"_{method}", None), None, None
        try:
            result = own(*params) if own is not None else self._btcd(method, *params)
        except Fault as fault:
            error = {"code": fault.code, "message": str(fault)}
        if one.get("jsonrpc") == "2.0":
            return {"jsonrpc": "2.0", "id": one["id"], **({"error": error} if error else {"result": result})}
        return {"result": result, "error": error, "id": one.get("id")}

    def _btcd(self, method: str, *params: object) -> Any:
        try:
            return self.node(method, *params)
        except RuntimeError as fault:
            said = str(fault).partition("'message': ")[2].strip("'}\"")
            raise Fault(-1, said) from None

    # Calls that btcd lacks or answers differently.

    def _getnetworkinfo(self) -> object:
        return {"version": 310000, "subversion": "/btcd/", "relayfee": 0.00001, "warnings": ""}

    def _getindexinfo(self, *name: str) -> object:
        return {"txindex": SYNCED, "txospenderindex": SYNCED}

    def _estimatesmartfee(self, *params: object) -> object:
        return {"errors": ["Insufficient data or no feerate found"], "blocks": 0}

    def _getmempoolinfo(self) -> object:
        return self._btcd("getmempoolinfo") | FEES

    def _getrawtransaction(self, txid: str, verbose: object = 0, *more: object) -> Any:
        return self._btcd("getrawtransaction", txid, int(bool(verbose)))

    def _getblockchaininfo(self) -> object:
        known = self._btcd("getblockchaininfo")
        pruned = (
            {"pruned": True, "pruneheight": self.prune_height} if self.prune_height else {"pruned": False}
        )
        return {"chain": "regtest", "blocks": known["blocks"], "initialblockdownload": False, **pruned}

    def _getblock(self, block: str, verbosity: object = 1) -> object:
        if self._btcd("getblockheader", block, True)["height"] < self.prune_height:
            raise Fault(-1, "Block not available (pruned data)")
        return self._btcd("getblock", block, int(verbosity))

    def _getblockfilter(self, block: str, *kind: str) -> object:
        if not self.has_filters:
            raise Fault(-1, "Index is not enabled for filtertype basic")
        return {
            "filter": self._btcd("getcfilter", block, 0),
            "header": self._btcd("getcfilterheader", block, 0),
        }

    def _blocks(self) -> list[Block]:
        tip = self._btcd("getblockcount")
        hashes = [self._btcd("getblockhash", height) for height in range(tip + 1)]
        return [
            Block.parse(bytes.fromhex(self._btcd("getblock", one, 0)), check_validity=False) for one in hashes
        ]

    def _getblockstats(self, height: int, asked: list[str]) -> object:
        block = self._blocks()[height]
        minted, *rest = block.transactions
        fees = sum(out.value for out in minted.vout) - ((50 * 10**8) >> height // 150)
        return {"totalfee": int(fees), "total_weight": sum(one.weight for one in rest)}

    def _scantxoutset(self, action: str, wanted: list[dict[str, str]]) -> object:
        assert action == "start"
        scripts = {bytes.fromhex(one["desc"].removeprefix("raw(").removesuffix(")")) for one in wanted}
        found = dict[tuple[str, int], dict[str, object]]()
        blocks = self._blocks()
        for height, block in enumerate(blocks):
            for tx in block.transactions:
                for one in tx.vin:
                    found.pop((one.prev_out.tx_id.hex(), one.prev_out.vout), None)
                for vout, out in enumerate(tx.vout):
                    script = bytes(out.script_pub_key.script)
                    if script in scripts:
                        found[tx.id.hex(), vout] = {
                            "txid": tx.id.hex(),
                            "vout": vout,
                            "scriptPubKey": script.hex(),
                            "amount": Decimal(int(out.value)) / 10**8,
                            "coinbase": tx.is_coinbase,
                            "height": height,
                        }
        return {"success": True, "height": len(blocks) - 1, "unspents": [*found.values()]}

    def _over_limits(self, new: ChainTx) -> str:
        txids = set(self._btcd("getrawmempool"))
        if new.txid[::-1].hex() in txids or txids.isdisjoint(point.txid[::-1].hex() for point in new.spends):
            return ""
        for txid in txids - self._seen.keys():
            self._seen[txid] = ChainTx.read(bytes.fromhex(self._getrawtransaction(txid)))
        kept = [self._seen[txid] for txid in txids if set(self._seen[txid].spends).isdisjoint(new.spends)]
        return self.limits([*kept, new], new)

    def _sendrawtransaction(self, raw: str, *more: object) -> object:
        """Accept a transaction that is already in the mempool, as Core does; btcd returns an error."""
        if reason := self._over_limits(ChainTx.read(bytes.fromhex(raw))):
            raise Fault(-26, reason)
        try:
            return self._btcd("sendrawtransaction", raw, True)
        except Fault as fault:
            if "already have transaction" in str(fault):
                return "00" * 32
            txid = Tx.parse(bytes.fromhex(raw)).id.hex()
            if any(txid == tx.id.hex() for block in self._blocks() for tx in block.transactions):
                raise Fault(-27, "Transaction outputs already in utxo set") from None
            raise Fault(-26, str(fault)) from None
