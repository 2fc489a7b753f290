"""Turns the coin statements that oracles agree on into facts for the policy."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.protocol.oracles.statements import Agreed
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.chain_report import MEMPOOL_EXPIRY_MS, ChainReport, WalletOnChain, facts_for
from policy.budget.book import Book
from policy.judging.facts import ChainFacts, CoinFacts
from policy.profile.oracles import OracleRule
from taproot import OutPoint


def recently_signed(book: Book, now_ms: int) -> Iterator[OutPoint]:
    """Yield the coins of each spend that this node signed and that may still be unconfirmed."""
    for booking in book.newest(now_ms - MEMPOOL_EXPIRY_MS):
        yield from booking.outpoints


def stated_facts(agreed: Agreed, rule: OracleRule, subject: Subject, book: Book) -> ChainFacts:
    """Return the facts about a spend. An input whose amount or script the oracles contradict stays unknown."""
    stated = {OutPoint(coin.txid, coin.vout): coin.unspent for coin in agreed.coins}
    inputs = {coin.outpoint: (coin.amount_sats, coin.script_pubkey) for coin in subject.spend.inputs}
    coins = {
        point: CoinFacts(unspent.height, unspent.time_s * 1000)
        for point, unspent in stated.items()
        if unspent is not None
    }
    spent = frozenset(OutPoint(coin.txid, coin.vout) for coin in agreed.coins if coin.is_spent)
    names = ", ".join(oracle.name for oracle in rule.oracles if oracle.key in agreed.keys)
    wallet_id, wallet = subject.wallet.wallet_id, WalletOnChain(agreed.balance_sats, coins, spent=spent)
    report = ChainReport(
        f"oracles {names}", agreed.tip_height, bytes(32), agreed.tip_s * 1000, {wallet_id: wallet}
    )
    facts = facts_for(report, wallet_id, subject.spend, subject.spend_id, book)
    assert facts is not None  # the report has this wallet
    confirmed = {
        point: coins[point]
        for point, unspent in stated.items()
        if unspent is not None and inputs.get(point) == (unspent.amount_sats, unspent.script)
    }
    return replace(facts, coins=confirmed, from_oracles=True, is_lower_bound=agreed.is_lower_bound)
