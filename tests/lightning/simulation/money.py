"""Counts the wallet's money after a run, from raw transactions and from what the outside world saw.

It imports nothing of the product, and knows no commitment, balance or state.

The wallet must end with its first balance and every invoice whose preimage it revealed, less each payment that
reached its payee and was not proven failed. After a revoked commitment it must have the whole channel, or the peer's
balance would hide an output that the penalty missed.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

import wallycore as wally

SMALL_MSAT, DUST_CAP_MSAT, ANCHORS_SATS = 3_000_000, 50_000_000, 660
"""The documented limits: what counts as dust, its cap, and a commitment's two anchors."""

MAX_FEE_FACTOR = 8
"""Members sign twice the chain's rate, and a quarter more for each of up to six blocks that pass a claim over."""

COMMITMENT_FEERATE, FULL_WEIGHT, OUTPUT_WEIGHT = 2_500, 11_288, 172
"""The policy's highest rate for a commitment, and the weights of one with 60 HTLCs and of an output."""


class Funded(NamedTuple):
    """A channel when the run begins, and how much of it is ours."""

    we_fund: bool
    our_sats: int


class Order(NamedTuple):
    """A client's request to pay an invoice."""

    payment_hash: bytes
    msat: int
    max_fee_msat: int


class Passed(NamedTuple):
    """An HTLC that we offered in the channel with this funding coin, because a peer offered us one.

    It `is_settled` once the outgoing peer has shown its preimage in a certified entry. The incoming one is then due.
    """

    payment_hash: bytes
    funding: tuple
    msat: int
    incoming_msat: int
    is_settled: bool = False


@dataclass
class Outside:
    """What clients, payees and payers know. `coins_sats` is what the wallet begins with on chain.

    `orders` is by id, and `failed` has the ids whose failure was proven to the client. `sold` has the hashes of the
    payees that gave their preimage. `invoices` has our amounts by hash, and `receipts` the hashes whose preimage left.
    `revoked` has the txids of the commitments that the peer published after it had revoked them.
    `stakes` has its own coins in others. Once the wallet has taken one, that commitment counts as revoked too.
    `channels` is by funding coin. `paths` has, by hash, the channels that have carried it. `open_sats` has what the
    peer's own commitment gives us in each channel that stays open, and the unswept outputs that only we can spend.
    `forwards` is by the funding coin and the id of the incoming HTLC.
    """

    scripts: frozenset
    coins_sats: int
    channels: dict
    orders: dict = field(default_factory=dict)
    failed: set = field(default_factory=set)
    sold: set = field(default_factory=set)
    invoices: dict = field(default_factory=dict)
    receipts: set = field(default_factory=set)
    revoked: set = field(default_factory=set)
    stakes: set = field(default_factory=set)
    paths: dict = field(default_factory=dict)
    open_sats: dict = field(default_factory=dict)
    forwards: dict = field(default_factory=dict)

    def note_path(self, payment_hash, funding):
        self.paths.setdefault(payment_hash, set()).add(funding)


class Count(NamedTuple):
    """`due_sats` is what the wallet would have if closing cost nothing."""

    due_sats: int
    wallet_sats: int
    fee_sats: int
    fair_fee_sats: int
    dust_sats: int

    @property
    def lost_sats(self):
        """What is missing beyond fees and dust, and what fees took beyond their bound."""
        return max(0, self.due_sats - self.wallet_sats - self.fair_fee_sats - self.dust_sats)

    def __str__(self):
        return (
            f"{self.due_sats:_} sat due, {self.wallet_sats:_} in the wallet, {self.fee_sats:_} in fees "
            f"({self.fair_fee_sats:_} within their bounds), up to {self.dust_sats:_} in dust, {self.lost_sats:_} lost"
        )


class _Tx(NamedTuple):
    txid: bytes
    spends: list
    outputs: dict
    weight: int


def count(outside, raw_txs, feerates, first=1):
    """Return the count for a chain's transactions, of which the `first` bring the channels and the wallet's coins.

    `feerates` has, by txid, the chain's rate when a claim was first broadcast, in sat per 1,000 weight.
    """
    txs, channels = [_parse(raw) for raw in raw_txs], outside.channels
    outputs = {outpoint: output for tx in txs for outpoint, output in tx.outputs.items()}
    spent = {outpoint for tx in txs for outpoint in tx.spends}
    ours = {outpoint: sats for outpoint, (sats, script) in outputs.items() if script in outside.scripts}
    closes = {coin: tx for tx in txs for coin in tx.spends if coin in channels}
    claims = [tx for tx in txs[first:] if tx not in closes.values() and ours.keys() & tx.outputs]
    punished = {txid for tx in claims for txid, _ in outside.stakes.intersection(tx.spends)}
    # The peer's forfeited balance would otherwise hide an output that justice has missed.
    forfeited = {coin for coin, tx in closes.items() if tx.txid in outside.revoked | punished}
    shares_sats = (outputs[coin][0] if coin in forfeited else it.our_sats for coin, it in channels.items())
    moved_msat = sum(_received(outside, forfeited)) - sum(_paid(outside, forfeited))
    moved_msat += _forwarded_msat(outside, forfeited)
    close_fees = [
        (_fee_sats(tx, outputs), _close_bound_sats(channels[coin], tx))
        for coin, tx in closes.items()
        if channels[coin].we_fund or coin in forfeited
    ]
    weights = {tx.txid: tx.weight for tx in closes.values()}
    fees = [(sats + ANCHORS_SATS, bound_sats + ANCHORS_SATS) for sats, bound_sats in close_fees]
    fees += [(_fee_sats(tx, outputs), _claim_bound_sats(tx, outputs, weights, feerates)) for tx in claims]
    return Count(
        outside.coins_sats + sum(shares_sats) + moved_msat // 1_000,
        sum(sats for coin, sats in (ours | outside.open_sats).items() if coin not in spent),
        sum(sats for sats, _ in fees),
        sum(map(min, fees)),
        _dust_msat(outside, outside.invoices.values() if forfeited else _received(outside, ())) // 1_000
        + sum(len(tx.outputs) for tx in closes.values())  # each output is rounded down to a satoshi
        + len(outside.open_sats),
    )


def _claim_bound_sats(tx, outputs, close_weights, feerates):
    """Return the most that a claim may pay, for itself and for a commitment whose anchor it spends."""
    parents = (close_weights.get(coin[0], 0) for coin in tx.spends if outputs[coin][0] == ANCHORS_SATS // 2)
    feerate = max(COMMITMENT_FEERATE, feerates.get(tx.txid, 0))
    return MAX_FEE_FACTOR * feerate * (tx.weight + sum(parents)) // 1_000


def _close_bound_sats(channel, tx):
    """Return the most of our money that a close may give to a miner. It pays also for two outputs that it may lack."""
    weight = tx.weight + 2 * OUTPUT_WEIGHT if channel.we_fund else FULL_WEIGHT
    return COMMITMENT_FEERATE * weight // 1_000 + ANCHORS_SATS // 2


def _fee_sats(tx, outputs):
    return sum(outputs[outpoint][0] for outpoint in tx.spends) - sum(sats for sats, _ in tx.outputs.values())


def _received(outside, forfeited):
    """Return the amounts of the receipts, except for those in a channel that is due whole."""
    return [
        outside.invoices[key]
        for key in outside.receipts
        if outside.paths.get(key, set()).isdisjoint(forfeited)
    ]


def _paid(outside, forfeited):
    """Return the most that each invoice may cost. However often it was ordered, it is paid once."""
    alive = (order for key, order in outside.orders.items() if key not in outside.failed)
    sold = outside.sold - {key for key, path in outside.paths.items() if path <= forfeited}
    return {o.payment_hash: o.msat + o.max_fee_msat for o in alive if o.payment_hash in sold}.values()


def _forwarded_msat(outside, forfeited):
    """Return the least that forwards add. One may cost something only if its incoming channel is due whole."""
    msat = 0
    for (source, _), passed in outside.forwards.items():
        if passed.is_settled:
            msat += passed.incoming_msat * (source not in forfeited) - passed.msat * (
                passed.funding not in forfeited
            )
        elif source in forfeited and passed.funding not in forfeited and passed.payment_hash in outside.sold:
            msat -= passed.msat
    return msat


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
