"""Counts the wallet's money after a run, from raw transactions and from what the outside world saw.

It imports nothing of the product, and knows no commitment, balance or state.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

import wallycore as wally

SMALL_MSAT, DUST_CAP_MSAT, ANCHORS_SATS = 3_000_000, 50_000_000, 660
"""The documented limits: what counts as dust, its cap, and a commitment's two anchors."""

MAX_FEE_FACTOR = 8
"""Members sign twice the chain's rate, and a quarter more for each of up to six blocks that pass a claim over."""


class Order(NamedTuple):
    """A client's request to pay an invoice."""

    payment_hash: bytes
    msat: int
    max_fee_msat: int


@dataclass
class Outside:
    """What clients, payees and payers know. `start_sats` is the wallet's money when the channel opens.

    `orders` is by id, and `failed` has the ids whose failure was proven to the client. `sold` has the hashes of the
    payees that gave their preimage. `invoices` has our amounts by hash, and `receipts` the hashes whose preimage left.
    `revoked` has the txids of the commitments that the peer published after it had revoked them.
    """

    scripts: frozenset
    funding: tuple
    we_fund: bool
    start_sats: int
    orders: dict = field(default_factory=dict)
    failed: set = field(default_factory=set)
    sold: set = field(default_factory=set)
    invoices: dict = field(default_factory=dict)
    receipts: set = field(default_factory=set)
    revoked: set = field(default_factory=set)


class Count(NamedTuple):
    """`due_sats` is what the wallet would have if closing cost nothing."""

    due_sats: int
    wallet_sats: int
    fee_sats: int
    max_fee_sats: int
    dust_sats: int

    @property
    def lost_sats(self):
        """What is missing beyond fees and dust, and what fees took beyond their bound."""
        return max(
            0, self.due_sats - self.wallet_sats - min(self.fee_sats, self.max_fee_sats) - self.dust_sats
        )

    def __str__(self):
        return (
            f"{self.due_sats:_} sat due, {self.wallet_sats:_} in the wallet, {self.fee_sats:_} in fees "
            f"(at most {self.max_fee_sats:_}), up to {self.dust_sats:_} in dust, {self.lost_sats:_} lost"
        )


class _Tx(NamedTuple):
    txid: bytes
    spends: list
    outputs: dict
    weight: int


def count(outside, raw_txs, feerate):
    """Return the count for a chain's transactions, of which the first brings the channel and the wallet's coins.

    `feerate` is the highest of the run, in sat per 1,000 weight.
    """
    txs = [_parse(raw) for raw in raw_txs]
    outputs = {outpoint: output for tx in txs for outpoint, output in tx.outputs.items()}
    spent = {outpoint for tx in txs for outpoint in tx.spends}
    ours = {outpoint: sats for outpoint, (sats, script) in outputs.items() if script in outside.scripts}
    closes = [tx for tx in txs if outside.funding in tx.spends]
    # The peer's forfeited balance would otherwise hide an output that justice has missed.
    is_forfeited = any(tx.txid in outside.revoked for tx in closes)
    claims = [tx for tx in txs[1:] if tx not in closes and not ours.keys().isdisjoint(tx.outputs)]
    fee_sats = sum(_fee_sats(tx, outputs) for tx in claims)
    if outside.we_fund or is_forfeited:
        fee_sats += sum(_fee_sats(tx, outputs) + ANCHORS_SATS for tx in closes)
    due_msat = 1_000 * outside.start_sats + sum(_received(outside)) - sum(_paid(outside))
    if is_forfeited:
        due_msat = 1_000 * (
            outputs[outside.funding][0] + sum(ours.get(outpoint, 0) for outpoint in txs[0].outputs)
        )
    return Count(
        due_msat // 1_000,
        sum(sats for outpoint, sats in ours.items() if outpoint not in spent),
        fee_sats,
        MAX_FEE_FACTOR * feerate * sum(tx.weight for tx in (*closes, *claims)) // 1_000,
        _dust_msat(outside, outside.invoices.values() if is_forfeited else _received(outside)) // 1_000
        + sum(len(tx.outputs) for tx in closes),  # each output is rounded down to a satoshi
    )


def _fee_sats(tx, outputs):
    return sum(outputs[outpoint][0] for outpoint in tx.spends) - sum(sats for sats, _ in tx.outputs.values())


def _received(outside):
    return [outside.invoices[payment_hash] for payment_hash in outside.receipts]


def _paid(outside):
    """Return the most that each invoice may cost. However often it was ordered, it is paid once."""
    alive = (order for key, order in outside.orders.items() if key not in outside.failed)
    return {o.payment_hash: o.msat + o.max_fee_msat for o in alive if o.payment_hash in outside.sold}.values()


def _dust_msat(outside, incoming_msat):
    amounts = (*incoming_msat, *(order.msat + order.max_fee_msat for order in outside.orders.values()))
    return min(DUST_CAP_MSAT, sum(msat for msat in amounts if msat < SMALL_MSAT))


def _parse(raw):
    tx = wally.tx_from_bytes(raw, wally.WALLY_TX_FLAG_USE_WITNESS)
    txid = bytes(wally.tx_get_txid(tx))
    spends = [
        (bytes(wally.tx_get_input_txhash(tx, i)), wally.tx_get_input_index(tx, i))
        for i in range(wally.tx_get_num_inputs(tx))
    ]
    outputs = {
        (txid, i): (wally.tx_get_output_satoshi(tx, i), bytes(wally.tx_get_output_script(tx, i)))
        for i in range(wally.tx_get_num_outputs(tx))
    }
    return _Tx(txid, spends, outputs, wally.tx_get_weight(tx))
