"""A minimal Electrum server on loopback, through which a wallet reads the demo's chain."""

from __future__ import annotations

import json
import sys
import threading
from collections.abc import Callable
from hashlib import sha256
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any, Self

from assent.demo.regtest import RegtestChain
from chain.source import ChainTx
from cluster.errors import ChainError
from taproot import OutPoint

__all__ = ["ChainServer"]


class _Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Print an error, unless a client has only hung up or has sent something other than JSON."""
        if not isinstance(sys.exception(), ConnectionError | json.JSONDecodeError | UnicodeDecodeError):
            super().handle_error(request, client_address)


class ChainServer:
    """An Electrum server for a regtest chain, which runs for the duration of a `with` block.

    `sent` maps the txid (hex) of each broadcast transaction to its raw bytes. `turn` is a lock that the caller
    must hold while mining, so that no request sees the chain change.
    """

    def __init__(self, chain: RegtestChain, port: int = 0) -> None:
        self._chain, self.sent = chain, dict[str, bytes]()
        self._blocks, self._paid, self._lock = (
            list[list[ChainTx]](),
            dict[str, list[object]](),
            threading.Lock(),
        )
        self._coins = dict[OutPoint, str]()
        self.turn, self._is_closed = threading.RLock(), False
        answer = self._answer

        class Handler(StreamRequestHandler):
            def handle(self) -> None:
                for line in self.rfile:
                    request = json.loads(line)
                    response = answer(str(request["method"]), request["params"])
                    self.wfile.write(
                        json.dumps({"jsonrpc": "2.0", "id": request["id"], **response}).encode() + b"\n"
                    )

        self._server = _Server(("127.0.0.1", port), Handler)

    @property
    def url(self) -> str:
        """The server's URL, in the form that config.yaml uses."""
        return f"tcp://127.0.0.1:{self._server.server_address[1]}"

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *what: object) -> None:
        self._server.shutdown()
        self._server.server_close()
        with self.turn:  # open connections outlive the server, but must not read the closed chain
            self._is_closed = True

    def _answer(self, method: str, params: list[object]) -> dict[str, object]:
        methods: dict[str, Callable[..., object]] = {
            "server.version": lambda *_: ["demo", "1.4"],
            "blockchain.headers.subscribe": lambda: {"height": self._chain.height},
            "blockchain.block.headers": self._headers,
            "blockchain.scripthash.get_history": self._history,
            "blockchain.transaction.get": self._transaction,
            "blockchain.transaction.get_merkle": self._proof,
            "blockchain.transaction.broadcast": self._broadcast,
            "blockchain.estimatefee": lambda _: -1,
        }
        try:
            with self.turn:
                if self._is_closed:
                    raise ConnectionAbortedError
                return {"result": methods[method](*params)}
        except (ChainError, LookupError) as fault:
            return {"error": {"code": 1, "message": str(fault)}}

    def _headers(self, first: int, count: int) -> object:
        last = min(first + count, self._chain.height + 1)
        return {"hex": b"".join(self._chain.header(height) for height in range(first, last)).hex()}

    def _history(self, script_hash: str) -> object:
        """Return the transactions that pay to or spend from a script."""
        with self._lock:
            while len(self._blocks) <= self._chain.height:
                height = len(self._blocks)
                self._blocks.append(
                    [ChainTx.read(raw) for raw in self._chain.transactions(height)] if height else []
                )
                for transaction in self._blocks[height]:
                    entry = {"height": height, "tx_hash": transaction.txid[::-1].hex()}
                    paid = [sha256(script).digest()[::-1].hex() for script, _ in transaction.pays]
                    spent = [self._coins[coin] for coin in transaction.spends if coin in self._coins]
                    self._coins |= {
                        OutPoint(transaction.txid, vout): hashed for vout, hashed in enumerate(paid)
                    }
                    for hashed in {*paid, *spent}:
                        self._paid.setdefault(hashed, []).append(entry)
        return self._paid.get(script_hash, [])

    def _transaction(self, txid: str) -> str:
        if txid in self.sent:
            return self.sent[txid].hex()
        for block in self._blocks:
            for seen in block:
                if seen.txid[::-1].hex() == txid:
                    return seen.raw.hex()
        raise LookupError("no such transaction")

    def _proof(self, txid: str, height: int) -> object:
        ids = [seen.txid for seen in self._blocks[height]]
        position = at = ids.index(bytes.fromhex(txid)[::-1])
        branch = []
        while len(ids) > 1:
            ids += ids[-1:] if len(ids) % 2 else []
            branch.append(ids[at ^ 1][::-1].hex())
            pairs = zip(ids[::2], ids[1::2], strict=True)
            ids, at = [sha256(sha256(a + b).digest()).digest() for a, b in pairs], at // 2
        return {"pos": position, "merkle": branch}

    def _broadcast(self, raw: str) -> str:
        txid = self._chain.txid(bytes.fromhex(raw))[::-1].hex()
        self.sent[txid] = bytes.fromhex(raw)
        return txid
