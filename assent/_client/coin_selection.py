"""Choose the UTXOs that a payment spends.

A retried payment reuses a UTXO from each earlier attempt, so at most one attempt can confirm.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager

from assent._client.reservations import reservation_advice
from assent._client.state import SyncedWallet
from cluster.errors import ChainError, UsageError
from policy.profile.wording import sats
from taproot import MAX_INPUTS, Coin, OutPoint, Payment
from taproot.choose import Draft, NotEnough, Terms, pay, send_all, spend_with
from taproot.leaves import AFTER_IS_TIME, OLDER_IS_TIME, Leaf

__all__ = ["draft_payment", "explaining_shortfall"]

_LOCK_UNIT_S = 512
"""The unit of a time-based relative lock (BIP 68)."""


def draft_payment(
    wallet: SyncedWallet,
    terms: Terms,
    outputs: Sequence[Payment],
    payment_key: str,
    *,
    coins: Collection[OutPoint] = (),
    everything: bool = False,
) -> Draft:
    """Choose the coins and build an unsigned transaction that pays `outputs`. Nothing is stored.

    Args:
        payment_key: the string under which earlier attempts at this payment are stored. The new
            transaction conflicts with every attempt that could still confirm, which prevents paying
            twice. Pass "" to pay again on purpose.
        coins: the exact UTXOs to spend. If empty, they are chosen automatically.
        everything: send all funds to the first output, ignoring its amount.
    """
    available = {coin.outpoint: coin for coin in _unlocked_coins(wallet, terms.leaf)}
    required = set(coins)
    if missing := required - available.keys():
        raise UsageError(
            f"coin {min(missing)} cannot be spent now; see `assent coins`{reservation_advice(wallet)}",
            code="coin-unavailable",
        )
    available = {outpoint: available[outpoint] for outpoint in required} or available
    for conflicting in wallet.payments.shared(payment_key, available) if payment_key else ():
        if not conflicting:
            raise ChainError(
                "an earlier attempt at this payment may still confirm, and none of its coins can be reused to "
                "prevent paying twice; try again after the next block",
                code="earlier-attempt-pending",
            )
        if not conflicting & required:
            required.add(max(conflicting, key=lambda outpoint: available[outpoint].amount_sats))
    inputs = [available.pop(outpoint) for outpoint in sorted(required)]
    spare = list(available.values())
    with explaining_shortfall(wallet, [*inputs, *spare]):
        if everything:
            return send_all(terms, [*inputs, *terms.worth(spare)], outputs[0].script)
        return spend_with(terms, inputs, spare, outputs) if inputs else pay(terms, spare, outputs)


@contextmanager
def explaining_shortfall(wallet: SyncedWallet, coins: Sequence[Coin]) -> Iterator[None]:
    """Catch NotEnough in the `with` block, and raise an "insufficient funds" ChainError instead.

    The message states the total value of `coins` and how much more is needed.
    """
    try:
        yield
    except NotEnough as shortfall:
        spendable_sats, pending_sats = sum(coin.amount_sats for coin in coins), wallet.book.totals()[1]
        text = f"insufficient funds: {sats(spendable_sats)} spendable, {sats(shortfall.missing_sats)} more needed"
        if pending_sats:
            text += f"; another {sats(pending_sats)} is waiting for confirmations"
        if len(coins) > MAX_INPUTS:
            text += f"; a payment can spend at most {MAX_INPUTS} coins, so merge small ones with `assent consolidate`"
        raise ChainError(text + reservation_advice(wallet), code="insufficient-funds") from None


def _unlocked_coins(wallet: SyncedWallet, leaf: Leaf | None) -> list[Coin]:
    """Return the coins that can be spent now through `leaf`, a timelocked script path (None: the key path).

    Raise ChainError if the wallet has coins but the timelock blocks all of them.
    """
    coins = wallet.spendable()
    if leaf is None or not coins:
        return [held.coin for held in coins]
    source, height = wallet.online(), wallet.book.height
    delay, now_s = leaf.older & ~OLDER_IS_TIME, source.time_at(height)
    if leaf.after > (height if leaf.after < AFTER_IS_TIME else now_s):
        coins = []
    elif leaf.older & OLDER_IS_TIME:
        coins = [
            held
            for held in coins
            if held.height and source.time_at(held.height) + delay * _LOCK_UNIT_S <= now_s
        ]
    else:
        coins = [held for held in coins if held.confirmations >= delay]
    if not coins:
        raise ChainError(
            f"recovery leaf {leaf.name} is still locked for every spendable coin; wait until its timelock expires",
            code="leaf-locked",
        )
    return [held.coin for held in coins]
