"""A provider that also makes reverse swaps, with the routes, fields and default terms of Boltz's API.

`ReverseProvider(LndHolder(lnd), BtcdFunds(btcd))` uses real hold invoices and a real chain. It acts only in `step`.
"""

import json
import threading
from dataclasses import dataclass

from btclib.hashes import ripemd160, sha256
from btclib.key import PubKeyData
from btclib.script import serialize
from btclib.script.taproot import output_pubkey
from worlds.provider import Provider
from worlds.swaps import PROVIDER

from curve import Point
from curve.musig import KeyAggregate
from taproot import Network, script_to_address

TIMEOUT_BLOCKS, HTLC_MARGIN_BLOCKS, LOCKUP_FEE_SATS, LEAST_SATS = 144, 15, 308, 25_000


def reverse_tree(payment_hash, claim_key, refund_key, timeout, *, is_sized=True):
    """Return the claim leaf, the refund leaf and the address of a lockup."""
    claim = ["OP_SIZE", b"\x20", "OP_EQUALVERIFY"] * is_sized
    claim += ["OP_HASH160", ripemd160(payment_hash), "OP_EQUALVERIFY", claim_key[1:], "OP_CHECKSIG"]
    refund = [refund_key[1:], "OP_CHECKSIGVERIFY", timeout, "OP_CHECKLOCKTIMEVERIFY"]
    joint = KeyAggregate.of([Point.from_bytes(refund_key), Point.from_bytes(claim_key)]).point.to_bytes()
    script = b"\x51\x20" + output_pubkey(PubKeyData(joint), [[(0xC0, claim)], [(0xC0, refund)]])[0]
    return serialize(claim), serialize(refund), script_to_address(script, Network.REGTEST)


def onchain_sats(invoice_sats):
    """Return what the provider locks for an invoice: all but 0.5 % and its mining fee."""
    return invoice_sats - -(-invoice_sats // 200) - LOCKUP_FEE_SATS


@dataclass
class ReverseSwap:
    id: str
    payment_hash: bytes
    invoice: str
    address: str
    sats: int
    timeout: int
    lie: dict
    status: str = "swap.created"
    lockup: dict | None = None
    preimage: bytes = b""


class ReverseProvider(Provider):
    """`swaps` lists the reverse swaps. Each keeps the `lie` that was set when it was made:

    - in the offer: `hash`, `theirs`, `timeout`, `is_sized`, `invoice_sats`, `onchain_sats` and `prepay_sats`;
    - in the lockup: `short_sats` too few, to another `address`, or only with `blocks_left`, where 0 means never.
    """

    def __init__(self, node, chain):
        self.node, self.chain, self.swaps, self._lock = node, chain, [], threading.Lock()
        super().__init__(chain.height)

    def posted(self, path, asked):
        if (path, asked["from"], asked["to"]) != ("/v2/swap/reverse", "BTC", "BTC"):
            return super().posted(path, asked)
        with self._lock:
            if any(swap.payment_hash.hex() == asked["preimageHash"] for swap in self.swaps):
                return 400, b'{"error": "a swap with this preimage hash exists already"}'
            if (sats := asked["invoiceAmount"]) < LEAST_SATS:
                return 400, json.dumps({"error": f"{sats} is less than minimal of {LEAST_SATS}"}).encode()
            offer = self._reverse_offer(asked)
        return self.answer(offer)

    def _reverse_offer(self, asked):
        lie, key, payment_hash = self.lie, PROVIDER.public_key.format(), bytes.fromhex(asked["preimageHash"])
        timeout = lie.get("timeout", self.height() + TIMEOUT_BLOCKS)
        theirs = lie.get("theirs", bytes.fromhex(asked["claimPublicKey"]))
        *leaves, address = reverse_tree(
            lie.get("hash", payment_hash), theirs, key, timeout, is_sized=lie.get("is_sized", True)
        )
        prepay_sats, blocks = lie.get("prepay_sats", 0), TIMEOUT_BLOCKS + HTLC_MARGIN_BLOCKS
        invoice_sats = lie.get("invoice_sats", asked["invoiceAmount"]) - prepay_sats
        invoice = self.node.hold(payment_hash, invoice_sats, blocks)
        sats = lie.get("onchain_sats", onchain_sats(asked["invoiceAmount"]))
        swap = ReverseSwap(f"r{len(self.swaps)}", payment_hash, invoice, address, sats, timeout, dict(lie))
        self.swaps.append(swap)
        self._set(swap, swap.status)
        offer = {
            "id": swap.id,
            "invoice": invoice,
            "swapTree": {
                name: {"version": 192, "output": leaf.hex()}
                for name, leaf in zip(("claimLeaf", "refundLeaf"), leaves, strict=True)
            },
            "lockupAddress": address,
            "refundPublicKey": key.hex(),
            "timeoutBlockHeight": timeout,
            "onchainAmount": sats,
        }
        if prepay_sats:
            offer["minerFeeInvoice"] = self.node.hold(sha256(payment_hash), prepay_sats, blocks)
        return offer

    def step(self):
        """Lock coins for held HTLCs, settle those whose preimage is public, and fail those that have timed out."""
        with self._lock:
            for swap in self.swaps:
                if swap.status in ("swap.created", "transaction.mempool"):
                    self._advance(swap)

    def _advance(self, swap):
        left = swap.timeout - self.height()
        shown = self.chain.witness_items() if swap.lockup else ()
        swap.preimage = next((item for item in shown if sha256(item) == swap.payment_hash), b"")
        if swap.preimage:
            self.node.settle(swap.preimage)
            self._set(swap, "invoice.settled")
        elif left <= 0:
            self.node.cancel(swap.invoice)
            self._set(swap, "transaction.refunded" if swap.lockup else "swap.expired")
        elif not swap.lockup and left <= swap.lie.get("blocks_left", left) and self.node.holds(swap.invoice):
            sats = swap.sats - swap.lie.get("short_sats", 0)
            txid, raw = self.chain.pay(swap.lie.get("address", swap.address), sats)
            swap.lockup = {"id": txid, "hex": raw}
            told = {**swap.lockup, "timeoutBlockHeight": swap.timeout}
            self.statuses[f"reverse/{swap.id}/transaction"] = 200, json.dumps(told).encode()
            self._set(swap, "transaction.mempool", transaction=swap.lockup)

    def _set(self, swap, status, **more):
        swap.status = status
        self.says(swap.id, status, **more)


class LndHolder:
    """The provider's Lightning node."""

    def __init__(self, lnd):
        self._lnd, self.settle, self.cancel = lnd, lnd.settle, lnd.cancel

    def hold(self, payment_hash, sats, blocks):
        terms = {"value": sats, "hash": payment_hash, "cltv_expiry": blocks, "expiry": 43_200}
        return self._lnd("POST", "/v2/invoices/hodl", memo="Send to BTC address", **terms)["payment_request"]

    def holds(self, invoice):
        return self._lnd.lookup(invoice)["state"] == "ACCEPTED"


class BtcdFunds:
    """The provider's coins, which are the faucet's, and its view of the chain."""

    def __init__(self, btcd):
        self._btcd, self._items = btcd, set()
        self._read_height = self.height()

    def height(self):
        return self._btcd("getblockcount")

    def pay(self, address, sats):
        """Broadcast a payment, and return its txid and its bytes, in hex."""
        txid = self._btcd.give(address, sats)
        return txid, self._btcd("getrawtransaction", txid)

    def witness_items(self):
        """Return all that witnesses have shown in the mempool or in blocks."""
        unconfirmed, tip = self._btcd("getrawmempool"), self.height()
        for txid in unconfirmed + self._btcd.txids_after(self._read_height, tip):
            try:
                inputs = self._btcd("getrawtransaction", txid, 1)["vin"]
            except RuntimeError:
                continue  # it has just been replaced
            self._items |= {bytes.fromhex(item) for each in inputs for item in each.get("txinwitness", ())}
        self._read_height = tip
        return self._items
