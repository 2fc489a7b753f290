"""Sorts what a wallet still holds into the coins that a move can take now, and the rest."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from msgspec import Struct

from assent._client.payment_state.loop_outs import open_loops
from assent._client.payment_state.rules.model import InvoiceStage
from assent._client.payments.drafting.coins import CoinSet, Use, classify
from assent._client.payments.drafting.selection import unlocked_coins
from assent._client.payments.wording import summarise
from assent._client.syncing.state import SyncedWallet
from policy.profile.wording import rate, sats
from taproot import Coin, OutPoint
from taproot.build import DUST_SATS
from taproot.choose import Terms

__all__ = ["Left", "Remains", "remains_of"]

_MAX_NAMED = 3
_REFUNDABLE = (InvoiceStage.LOCKED, InvoiceStage.REFUND_DUE)


class Left(Struct, frozen=True):
    """Coins that stay in the old wallet. `reason` is dust, frozen or policy-frozen, and `advice` says it in words."""

    reason: str
    sats: int
    coins: tuple[str, ...]
    advice: str


@dataclass(frozen=True, slots=True)
class Remains:
    """What is in a wallet.

    Attributes:
        movable: the coins that are worth their fee and can be spent now, largest first.
        left: the coins that will stay unless the owner acts.
        awaited: in words, the coins and payments that only need time.
    """

    movable: tuple[Coin, ...]
    left: tuple[Left, ...]
    awaited: tuple[str, ...]


def remains_of(wallet: SyncedWallet, terms: Terms, script: bytes, refused: Collection[OutPoint]) -> Remains:
    """Sort the coins for a payment to `script` on these terms. `refused` has the coins that a policy freezes."""
    state, name = wallet.ledger.state(), wallet.known.wallet.charter.name
    coins = classify(wallet, state)
    candidates, locked = unlocked_coins(coins, terms.leaf)
    unlocked = [held.coin for held in candidates.values()]
    allowed = [coin for coin in unlocked if coin.outpoint not in refused]
    # Coins that were refused before this run are tried again, but last and apart from the others.
    others = [coin for coin in allowed if not coins.is_refused(coin.outpoint)]
    if terms.worth(others):
        allowed, refused = others, {*refused, *filter(coins.is_refused, coins.objections)}
    movable = sorted(terms.worth(allowed), key=lambda coin: (-coin.amount_sats, coin.outpoint))
    if _total(movable) - terms.fee(len(movable), [script]) < DUST_SATS:
        movable = []
    taken = {coin.outpoint for coin in movable}
    dust = [coin for coin in allowed if coin.outpoint not in taken]
    frozen = [held.coin for held in coins.by_use[Use.FROZEN]]
    listed = [coin for coin in unlocked if coin.outpoint in refused]
    left = (
        _left("dust", dust, f"not worth the fee at {rate(terms.rate_kvb)}"),
        _left("frozen", frozen, f"frozen, until `assent label COIN --thaw --wallet {name}`"),
        _left("policy-frozen", listed, "listed in a policy's `coins.frozen`"),
    )
    awaited = (*_unavailable(coins, locked), *_open_payments(wallet))
    return Remains(tuple(movable), tuple(group for group in left if group.coins), awaited)


def _unavailable(coins: CoinSet, locked: str) -> Iterator[str]:
    if unconfirmed_sats := coins.total_sats(Use.UNCONFIRMED):
        yield f"{sats(unconfirmed_sats)} is waiting for confirmations"
    if coins.exit_reserve:
        yield f"{sats(coins.exit_reserve_sats)} is kept to close the channels by force"
    if locked:
        yield locked
    if taken := [held.coin for held in coins.by_use[Use.RESERVED] if held.coin.outpoint in coins.taken]:
        yield (
            f"{sats(_total(taken))} is being spent by client {', '.join(sorted(set(coins.taken.values())))} "
            "(if that is lost or stolen, `assent cancel` its signed payments, or take the coins with `pay --coins`)"
        )


def _open_payments(wallet: SyncedWallet) -> Iterator[str]:
    """Yield the payments whose coins may stay in the wallet or come back to it."""
    state, network = wallet.ledger.state(), wallet.book.wallet.network
    for payment in state.holders():
        yield f"{summarise(payment, network)} is {state.status(payment).replace('_', ' ')}, and not confirmed"
    for payment in state.payments.values():
        if state.stage(payment) in _REFUNDABLE:
            yield f"{summarise(payment, network)} may still be refunded; see `assent swap list`"
    for loop in open_loops(wallet.book):
        yield f"loop out {loop.payment.hex()[:12]} has not ended; see `assent channel loop-outs`"


def _left(reason: str, coins: Sequence[Coin], why: str) -> Left:
    points = tuple(str(coin.outpoint) for coin in coins)
    named = ", ".join(points[:_MAX_NAMED]) + (
        f" and {len(points) - _MAX_NAMED:,} more" * (len(points) > _MAX_NAMED)
    )
    return Left(reason, _total(coins), points, f"{sats(_total(coins))} is {why} ({named})")


def _total(coins: Sequence[Coin]) -> int:
    return sum(coin.amount_sats for coin in coins)
