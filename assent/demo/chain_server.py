"""Lets a wallet see the demo's chain: as much of an Electrum server as one client needs, on loopback."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable
from hashlib import sha256
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Self

from assent.demo.regtest import RegtestChain
from chain.source import Seen
from cluster.errors import ChainError
from taproot import OutPoint

__all__ = ["ChainServer"]


class _Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


class ChainServer:
    """Answers until the `with` ends. `sent` are the transactions that it was given, raw, by their id as it is shown.

    Who mines while somebody may ask has `turn` meanwhile.
    """

    def __init__(self, chain: RegtestChain, port: int = 0) -> None:
        self._chain, self.sent = chain, dict[str, bytes]()
        self._blocks, self._paid, self._lock = list[list[Seen]](), dict[str, list[object]](), threading.Lock()
        self._coins = dict[OutPoint, str]()
        self.turn = threading.RLock()
        answer = self._answer

        class Line(StreamRequestHandler):
            def handle(self) -> None:
                for line in self.rfile:
                    asked = json.loads(line)
                    said = answer(str(asked["method"]), asked["params"])
                    self.wfile.write(
                        json.dumps({"jsonrpc": "2.0", "id": asked["id"], **said}).encode() + b"\n"
                    )

        self._server = _Server(("127.0.0.1", port), Line)

    @property
    def url(self) -> str:
        """Where it is, as config.yaml names it."""
        return f"tcp://127.0.0.1:{self._server.server_address[1]}"

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *what: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def _answer(self, method: str, params: list[object]) -> dict[str, object]:
        acts: dict[str, Callable[..., object]] = {
            "server.version": lambda *_: ["demo", "1.4"],
            "blockchain.headers.subscribe": lambda: {"height": self._chain.height},
            "blockchain.block.headers": self._headers,
            "blockchain.scripthash.get_history": self._history,
            "blockchain.transaction.get": self._transaction,
            "blockchain.transaction.get_merkle": self._proof,
            "blockchain.transaction.broadcast": self._take,
            "blockchain.estimatefee": lambda _: -1,
        }
        try:
            with self.turn:
                return {"result": acts[method](*params)}
        except (ChainError, LookupError) as fault:
            return {"error": {"code": 1, "message": str(fault)}}

    def _headers(self, first: int, count: int) -> object:
        last = min(first + count, self._chain.height + 1)
        return {"hex": b"".join(self._chain.header(height) for height in range(first, last)).hex()}

    def _history(self, script_hash: str) -> object:
        """What pays a script, and what spends from it."""
        with self._lock:
            while len(self._blocks) <= self._chain.height:
                height = len(self._blocks)
                self._blocks.append(
                    [Seen.read(raw) for raw in self._chain.transactions(height)] if height else []
                )
                for one in self._blocks[height]:
                    place = {"height": height, "tx_hash": one.txid[::-1].hex()}
                    paid = [sha256(script).digest()[::-1].hex() for script, _ in one.pays]
                    spent = [self._coins[coin] for coin in one.spends if coin in self._coins]
                    self._coins |= {OutPoint(one.txid, vout): hashed for vout, hashed in enumerate(paid)}
                    for hashed in {*paid, *spent}:
                        self._paid.setdefault(hashed, []).append(place)
        return self._paid.get(script_hash, [])

    def _transaction(self, txid: str) -> str:
        if txid in self.sent:
            return self.sent[txid].hex()
        return next(one.raw.hex() for block in self._blocks for one in block if one.txid[::-1].hex() == txid)

    def _proof(self, txid: str, height: int) -> object:
        ids = [one.txid for one in self._blocks[height]]
        place = at = ids.index(bytes.fromhex(txid)[::-1])
        beside = []
        while len(ids) > 1:
            ids += ids[-1:] if len(ids) % 2 else []
            beside.append(ids[at ^ 1][::-1].hex())
            pairs = zip(ids[::2], ids[1::2], strict=True)
            ids, at = [sha256(sha256(a + b).digest()).digest() for a, b in pairs], at // 2
        return {"pos": place, "merkle": beside}

    def _take(self, raw: str) -> str:
        txid = self._chain.txid(bytes.fromhex(raw))[::-1].hex()
        self.sent[txid] = bytes.fromhex(raw)
        return txid
