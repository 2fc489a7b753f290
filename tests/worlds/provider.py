"""A fake swap provider on loopback. It builds script trees with btclib, independently of our code."""

import json
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from btclib.hashes import ripemd160
from btclib.key import PubKeyData
from btclib.script import serialize
from btclib.script.taproot import input_script_sig, output_pubkey
from btclib_wallet.bolt11 import Bolt11Invoice
from worlds.swaps import PROVIDER, claiming

from curve import Point
from curve.musig import KeyAggregate
from taproot import Network, OutPoint, TapLeaf, leaf_hash, script_to_address


class Provider(ThreadingHTTPServer):
    """The provider's HTTP server. `lie` overrides the terms of an offer, and `answer` builds the HTTP reply.

    `statuses` has the HTTP status and body of `GET /v2/swap/ID` by id; `asked` lists the paths of those
    requests.
    """

    def __init__(self, height, tls=None):
        super().__init__(("127.0.0.1", 0), _Handler)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.statuses, self.asked, self.answering = {}, [], threading.Event()
        self.answering.set()
        self.url, self.height, self.offers = f"http://127.0.0.1:{self.server_port}", height, {}
        self.lie, self.answer = {}, lambda offer: (201, json.dumps(offer).encode())
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def posted(self, path, asked):
        is_swap = (path, asked["from"], asked["to"]) == ("/v2/swap/submarine", "BTC", "BTC")
        return self.answer(self.offer(asked)) if is_swap else (404, b"")

    def offer(self, asked):
        invoice, key = Bolt11Invoice.from_invoice(asked["invoice"]), PROVIDER.public_key.format()
        terms = {
            "hash": invoice.payment_hash,
            "theirs": bytes.fromhex(asked["refundPublicKey"]),
            "timeout": self.height() + 20,
            **self.lie,
        }
        claim = ["OP_HASH160", ripemd160(terms["hash"]), "OP_EQUALVERIFY", key[1:], "OP_CHECKSIG"]
        refund = [terms["theirs"][1:], "OP_CHECKSIGVERIFY", terms["timeout"], "OP_CHECKLOCKTIMEVERIFY"]
        joint = KeyAggregate.of([Point.from_bytes(key), Point.from_bytes(terms["theirs"])]).point.to_bytes()
        internal, tree = PubKeyData(terms.get("internal", joint)), [[(0xC0, claim)], [(0xC0, refund)]]
        script, control = (
            b"\x51\x20" + output_pubkey(internal, tree)[0],
            input_script_sig(internal, tree, 0)[1],
        )
        self.offers[script] = (
            asked["invoice"],
            TapLeaf(leaf_hash(serialize(claim)), serialize(claim), control, (key[1:],), 1),
        )
        self.says(str(len(self.offers)), "invoice.set")
        return {
            "id": str(len(self.offers)),
            "address": script_to_address(script, Network.REGTEST),
            "swapTree": {
                name: {"version": 192, "output": serialize(leaf).hex()}
                for name, leaf in (("claimLeaf", claim), ("refundLeaf", refund))
            },
            "claimPublicKey": key.hex(),
            "timeoutBlockHeight": terms["timeout"],
            "expectedAmount": invoice.amount_msat // 1000 + 400,
        }

    def claim(self, lockup, pay):
        """Return the transaction that claims `lockup`, using the preimage that `pay` returns for the invoice."""
        [(vout, script, sats)] = [
            (vout, *paid) for vout, paid in enumerate(lockup.pays) if paid[0] in self.offers
        ]
        invoice, leaf = self.offers[script]
        return claiming(script, leaf, OutPoint(lockup.txid, vout), sats, pay(invoice))

    def says(self, swap_id, status, **more):
        self.statuses[swap_id] = 200, json.dumps({"status": status, **more}).encode()

    def server_close(self):
        self.answering.set()
        self.shutdown()
        super().server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self._reply(*self.server.posted(self.path, asked))

    def do_GET(self):
        self.server.asked.append(self.path)
        self.server.answering.wait()
        swap_id = self.path.removeprefix("/v2/swap/")
        unknown = 404, json.dumps({"error": f"could not find swap with id: {swap_id}"}).encode()
        self._reply(*self.server.statuses.get(swap_id, unknown))

    def _reply(self, status, body):
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_):
        pass
