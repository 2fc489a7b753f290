"""Merge small UTXOs into one."""

from __future__ import annotations

from assent._client.coin_selection import explaining_shortfall
from assent._client.fees import Fee, choose_rate, terms_of
from assent._client.payment import begin, resume_or_draft
from assent._client.reservations import reservation_advice
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from cluster.errors import UsageError
from cluster.walletdb.payment_key import PaymentKey, Purpose
from cluster.walletdb.payments import PendingPayment
from taproot.choose import Draft, send_all

__all__ = ["begin_consolidation"]


def begin_consolidation(
    client: ClientSession, wallet: SyncedWallet, fee: Fee, max_coins: int
) -> PendingPayment:
    """Prepare a transaction that merges up to `max_coins` of the smallest UTXOs, and store it as a pending
    payment.

    An unfinished earlier merge is returned instead, if there is one. Call `settle` to sign and broadcast the
    result.
    """
    key = str(PaymentKey(Purpose.CONSOLIDATE))
    return begin(client, wallet, key, resume_or_draft(wallet, key, lambda: _draft(wallet, fee, max_coins)))


def _draft(wallet: SyncedWallet, fee: Fee, max_coins: int) -> Draft:
    terms = terms_of(wallet, choose_rate(wallet, fee))
    economical = terms.worth([held.coin for held in wallet.spendable()])
    coins = sorted(economical, key=lambda coin: coin.amount_sats)[:max_coins]
    if len(coins) < 2:
        raise UsageError(
            "nothing to consolidate: fewer than two spendable coins are worth more than the fee to spend them"
            + reservation_advice(wallet),
            code="nothing-to-consolidate",
        )
    with explaining_shortfall(wallet, coins):
        return send_all(terms, coins, terms.wallet.script(terms.change))
