"""Reports from a node's own chain backend, and the blockchain facts that the policy derives from them."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from policy.budget.book import Book
from policy.budget.bookings import Booking
from policy.judging.facts import ChainFacts, CoinFacts
from taproot import OutPoint, Spend

if TYPE_CHECKING:
    from chain.source import ChainTx

MEMPOOL_EXPIRY_MS = 14 * 86_400_000
"""How long Bitcoin nodes keep an unconfirmed transaction in their mempool."""

SPENT_BLOCKS = 6 * 1_008
"""For how many blocks a coin is at least reported as spent: about three times `MEMPOOL_EXPIRY_MS`."""


@dataclass(frozen=True, slots=True)
class Spent:
    """A confirmed transaction that spends a wallet's UTXOs, with its outgoing amount, fee and payments.

    `unsigned_tx` is the transaction without signatures. `coins` has the outpoint, amount and script of each
    input. If `has_unproven_coins` is True, it lacks those that no block proof has shown.
    """

    txid: bytes
    unsigned_tx: bytes
    coins: tuple[tuple[OutPoint, int, bytes], ...]
    leaving_sats: int
    fee_sats: int
    payments: tuple[tuple[bytes, int], ...]
    has_unproven_coins: bool = False


@dataclass(frozen=True, slots=True)
class WalletOnChain:
    """A wallet's balance, its UTXOs that no confirmed transaction has spent, and its latest spends.

    `outputs` has the script and amount of each UTXO, but from a backend only at an oracle or for a channel wallet.
    `spent` has the coins that recent blocks spent, or is None if the source cannot tell them from unconfirmed ones.
    """

    balance_sats: int = 0
    coins: Mapping[OutPoint, CoinFacts] = field(default_factory=dict)
    spends: tuple[Spent, ...] = ()
    outputs: Mapping[OutPoint, tuple[bytes, int]] = field(default_factory=dict)
    spent: frozenset[OutPoint] | None = None


@dataclass(frozen=True, slots=True)
class ChainReport:
    """The chain tip and wallet states that a chain backend reported. `where` names that backend.

    `tip_hash` is in display byte order. If `fault` is set, it is the reason why the report must not be used.
    `sixth_ms` is the timestamp of the sixth newest block.
    """

    where: str
    height: int = 0
    tip_hash: bytes = bytes(32)
    tip_ms: int = 0
    wallets: Mapping[bytes, WalletOnChain] = field(default_factory=dict)
    fault: str = ""
    sixth_ms: int = 0


def spent_by(
    tx: ChainTx, unsigned_tx: bytes, coins: Sequence[tuple[OutPoint, int, bytes]], own: Container[int]
) -> Spent:
    """Describe a transaction that spends a wallet's `coins`, and whose outputs at the indexes `own` pay it."""
    payments = tuple(out for vout, out in enumerate(tx.pays) if vout not in own)
    change_sats = sum(sats for vout, (_, sats) in enumerate(tx.pays) if vout in own)
    leaving = max(0, sum(sats for _, sats, _ in coins) - change_sats)
    paid = sum(sats for _, sats in payments)
    # If the transaction has foreign inputs, it is unknown which outputs this wallet paid.
    if len(coins) == len(tx.spends) and paid <= leaving:
        return Spent(tx.txid, unsigned_tx, tuple(coins), leaving, leaving - paid, payments)
    return Spent(tx.txid, unsigned_tx, tuple(coins), leaving, 0, ())


def facts_for(
    news: ChainReport, wallet_id: bytes, spend: Spend, spend_id: bytes, book: Book
) -> ChainFacts | None:
    """Return the blockchain facts for one spend, or None if the backend has no data on the wallet."""
    wallet = news.wallets.get(wallet_id)
    if wallet is None:
        return None
    outpoints = [coin.outpoint for coin in spend.inputs]
    return ChainFacts(
        news.height,
        news.tip_ms,
        max(0, wallet.balance_sats - _unconfirmed_sats(news, wallet, book, spend_id, set(outpoints))),
        {point: wallet.coins[point] for point in outpoints if point in wallet.coins},
        news.where,
    )


def _unconfirmed_sats(
    news: ChainReport, wallet: WalletOnChain, book: Book, spend_id: bytes, outpoints: set[OutPoint]
) -> int:
    """Return the total of this node's other signed but unconfirmed spends. Of double spends, the largest counts."""
    newest = [
        pending
        for pending in book.newest(news.tip_ms - MEMPOOL_EXPIRY_MS)
        if pending.spend_id != spend_id and _may_confirm(pending, wallet)
    ]
    total_sats, spent = 0, set(outpoints)
    for pending in sorted(newest, key=lambda booking: -booking.leaving_sats):
        if spent.isdisjoint(pending.outpoints):
            total_sats += pending.leaving_sats
            spent.update(pending.outpoints)
    return total_sats


def _may_confirm(booking: Booking, wallet: WalletOnChain) -> bool:
    if wallet.spent is None or booking.by_others:
        return not wallet.coins.keys().isdisjoint(booking.outpoints)
    # Unknown coins may be unconfirmed change, through which a chain of spends could empty the wallet.
    return wallet.spent.isdisjoint(booking.outpoints)
