"""Bitcoin Core's RPC on loopback, for a pruned mainnet node whose tip is a real header.

Nobody can mine a mainnet block for a test. But a pruned node reports deposits from its UTXO set, without blocks.
"""

from __future__ import annotations

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Self

from btclib.block import BlockHeader
from worlds.outside import outside_data

from chain.headers import Headers
from taproot import Network

FIRST, TIP = 951_552, 951_564


class MainnetCore:
    """The server, used as a context manager. `coins` maps scripts to amounts, and `sent` collects broadcasts."""

    def __init__(self) -> None:
        raw = bytes.fromhex(outside_data(f"mainnet-{FIRST}-{TIP}.hex").read_text())
        self.headers = [BlockHeader.parse(raw[at : at + 80]) for at in range(0, len(raw), 80)]
        self.coins: dict[bytes, int] = {}
        self.sent: list[bytes] = []
        core = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                calls = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                replies = [*map(core.reply, calls)] if isinstance(calls, list) else core.reply(calls)
                body = json.dumps(replies).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *words: object) -> None:
                """Suppress request logging."""

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *what: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def store_headers(self, file: Path) -> None:
        """Give a wallet the headers, since the data lacks the checkpoint's header, at which a sync begins."""
        headers = Headers(file, Network.MAINNET)
        assert headers.connect(self.headers, int(time.time()))
        headers.close()

    def reply(self, call: dict[str, Any]) -> dict[str, Any]:
        method = getattr(self, f"_{call['method']}", None)
        if method is None:
            return {"jsonrpc": "2.0", "id": call["id"], "error": {"code": -1, "message": "not available"}}
        return {"jsonrpc": "2.0", "id": call["id"], "result": method(*call["params"])}

    def _getblockchaininfo(self) -> object:
        return {"chain": "main", "blocks": TIP, "initialblockdownload": False, "pruneheight": TIP + 1}

    def _getblockhash(self, height: int) -> object:
        return self.headers[height - FIRST].hash.hex()

    def _getblockheader(self, block: str, verbose: bool) -> object:
        return next(header.serialize().hex() for header in self.headers if header.hash.hex() == block)

    def _getblockstats(self, height: int, fields: list[str]) -> object:
        return {"totalfee": 3_000_000, "total_weight": 4_000_000}

    def _getmempoolinfo(self) -> object:
        return {"mempoolminfee": 0.00001}

    def _scantxoutset(self, action: str, descriptors: list[dict[str, str]]) -> object:
        asked = {descriptor["desc"] for descriptor in descriptors}
        unspents = [
            {
                "txid": script[2:].hex(),
                "vout": 0,
                "height": TIP,
                "scriptPubKey": script.hex(),
                "amount": sats / 1e8,
            }
            for script, sats in self.coins.items()
            if f"raw({script.hex()})" in asked
        ]
        return {"success": True, "unspents": unspents}

    def _sendrawtransaction(self, raw: str) -> object:
        self.sent.append(bytes.fromhex(raw))
        return "00" * 32
