"""What a node's own source says of the chain of blocks, and what of it a judgement rests on."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from policy.budget.book import Book
from policy.judging.facts import ChainFacts, CoinFacts
from taproot import OutPoint, Spend

_FORGOTTEN_MS = 14 * 86_400_000
"""After so long nodes forget a transaction that no block has taken."""


@dataclass(frozen=True, slots=True)
class Spent:
    """A transaction in a block that spends coins of a wallet: what left with it, and whom it paid.

    `unsigned_tx` is its form without signatures, `coins` are the amount and the script of each coin it spends.
    """

    txid: bytes
    unsigned_tx: bytes
    coins: tuple[tuple[OutPoint, int, bytes], ...]
    leaving_sats: int
    fee_sats: int
    payments: tuple[tuple[bytes, int], ...]


@dataclass(frozen=True, slots=True)
class WalletOnChain:
    """What a wallet holds, the coins that nothing in a block has spent, and the newest spends."""

    balance_sats: int = 0
    coins: Mapping[OutPoint, CoinFacts] = field(default_factory=dict)
    spends: tuple[Spent, ...] = ()


@dataclass(frozen=True, slots=True)
class ChainNews:
    """The newest word of a source. `tip_hash` is as it is shown; `fault` says why nothing of it counts."""

    where: str
    height: int = 0
    tip_hash: bytes = bytes(32)
    tip_ms: int = 0
    wallets: Mapping[bytes, WalletOnChain] = field(default_factory=dict)
    fault: str = ""


def facts_for(
    news: ChainNews, wallet_id: bytes, spend: Spend, spend_id: bytes, book: Book
) -> ChainFacts | None:
    """The facts for one spend; None where the source knows nothing of the wallet."""
    known = news.wallets.get(wallet_id)
    if known is None:
        return None
    mine = [coin.outpoint for coin in spend.inputs]
    return ChainFacts(
        news.height,
        news.tip_ms,
        max(0, known.balance_sats - _on_their_way(news, known, book, spend_id, set(mine))),
        {point: known.coins[point] for point in mine if point in known.coins},
        news.where,
    )


def _on_their_way(
    news: ChainNews, known: WalletOnChain, book: Book, spend_id: bytes, mine: set[OutPoint]
) -> int:
    """What this node signed away and no block has yet; of spends that share a coin the largest, as one is mined."""
    newest = [
        one
        for one in book.newest(news.tip_ms - _FORGOTTEN_MS)
        if one.spend_id != spend_id and not known.coins.keys().isdisjoint(one.outpoints)
    ]
    waiting, gone = 0, set(mine)
    for one in sorted(newest, key=lambda booking: -booking.leaving_sats):
        if gone.isdisjoint(one.outpoints):
            waiting += one.leaving_sats
            gone.update(one.outpoints)
    return waiting
