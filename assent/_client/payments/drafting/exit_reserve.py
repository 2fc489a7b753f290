"""Sets aside the coins with which a wallet's channels can be closed by force. The nodes sign no spend of these."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from heapq import nlargest

from assent._client.payment_state.channel_accounts import (
    ExitTerms,
    closing_txs,
    read_accounts,
    read_exit_terms,
)
from assent._client.payment_state.rules.model import FINAL_DEPTH
from assent._client.syncing.state import SyncedWallet
from cluster.io.walletdb.database import Utxo
from cluster.protocol.records.client.channel_accounts import AccountStage, ChannelAccountRecord
from cluster.protocol.records.client.payment_terms import OnChain
from lightning.values import MAX_HTLCS
from policy.judging.lightning.exit_coins import FEE_COINS, exit_rate, exits_cost_sats, missing_coin_sats
from taproot import Coin, OutPoint
from taproot.build import by_amount
from taproot.coin_search import SumSearch

__all__ = ["exit_reserve", "least_reserve_sats"]


def exit_reserve(
    wallet: SyncedWallet, spendable: Sequence[Utxo], idle: Sequence[Utxo], needed: Collection[OutPoint]
) -> set[OutPoint]:
    """Return the `spendable` coins of the least value that a payment must leave. `idle` coins are left anyway.

    Coins that are `needed` by a payment are taken only if the others do not suffice.
    This follows the channels as the host last showed them. The nodes decide by their own view.
    """
    terms = read_exit_terms(wallet.ledger)
    mined, coming = _exits(wallet, terms)
    # The change of an unconfirmed funding counts only together with its channel.
    cases = [(mined, set[bytes]())] + [(mined + 1, {txid}) for txid in coming]
    cases += [(mined + len(coming), set(coming))] if len(coming) > 1 else []
    reserve = set[OutPoint]()
    for channels, fundings in cases:
        if not channels:
            continue
        needed_sats, coins = _cost_sats(terms, channels), _usable(spendable, fundings)
        kept = [*_usable(idle, fundings), *(coin for coin in coins if coin.outpoint in reserve)]
        others = by_amount(coin for coin in coins if coin.outpoint not in reserve)
        unneeded = [coin for coin in others if coin.outpoint not in needed]
        if not missing_coin_sats(needed_sats, (coin.amount_sats for coin in (*kept, *unneeded))):
            others = unneeded
        reserve.update(coin.outpoint for coin in _least_cover(needed_sats, kept, others))
    return reserve


def least_reserve_sats(wallet: SyncedWallet) -> int:
    """Return the smallest coin that could be the whole reserve, or 0 if none is needed."""
    terms = read_exit_terms(wallet.ledger)
    mined, coming = _exits(wallet, terms)
    return _cost_sats(terms, mined + len(coming)) if mined or coming else 0


def _cost_sats(terms: ExitTerms, channels: int) -> int:
    limits = [MAX_HTLCS] * channels
    return exits_cost_sats(limits, terms.rate_kvb or exit_rate(None), sum(limits), terms.outgoing_htlcs)


def _usable(utxos: Sequence[Utxo], fundings: set[bytes]) -> list[Coin]:
    return [held.coin for held in utxos if (held.height and held.ripe) or held.coin.outpoint.txid in fundings]


def _least_cover(needed_sats: int, kept: Sequence[Coin], ordered: Sequence[Coin]) -> Sequence[Coin]:
    """Return the coins to keep besides `kept`. If none suffice, return all: the nodes then refuse every spend."""
    covers = []
    for count in range(FEE_COINS + 1):
        missing_sats = needed_sats - sum(nlargest(FEE_COINS - count, (coin.amount_sats for coin in kept)))
        if missing_sats <= 0:
            return []
        if count and (
            cover := SumSearch().smallest(ordered, count, range(missing_sats, _total(ordered) + 1))
        ):
            covers.append(cover)
    return min(covers, key=_total, default=ordered)


def _exits(wallet: SyncedWallet, terms: ExitTerms) -> tuple[int, list[bytes]]:
    """Return how many channels can exit now, and the txids of our unconfirmed fundings."""
    mined, coming = 0, []
    for account in read_accounts(wallet.ledger).values():
        if terms.channels is not None and account.channel not in terms.channels:
            continue
        if account.stage is AccountStage.UNFUNDED:
            state = wallet.book.state(account.funding[0])
            mined += state is OnChain.CONFIRMED
            coming += [account.funding[0]] if state is OnChain.WAITING else []
        elif account.stage not in {AccountStage.RESOLVED, AccountStage.LOST}:
            last_height = wallet.book.height - FINAL_DEPTH + 1
            is_over = any(height <= last_height for height in _closing_heights(wallet, terms, account))
            mined += account.has_forwards or not is_over
    return mined, coming


def _closing_heights(wallet: SyncedWallet, terms: ExitTerms, account: ChannelAccountRecord) -> Iterator[int]:
    """Yield heights at which a channel was closed: by the host's account, and by the wallet's own transactions."""
    if account.channel in terms.closing_heights:
        yield terms.closing_heights[account.channel]
    elif account.stage is AccountStage.CLOSED:
        yield 0
    for tx in closing_txs(wallet.book) if account.stage is AccountStage.CLOSING else ():
        if tx.height and (account.funding in tx.sources or account.closing_txid in dict(tx.sources)):
            yield tx.height


def _total(coins: Sequence[Coin]) -> int:
    return sum(coin.amount_sats for coin in coins)
