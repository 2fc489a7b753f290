"""On which terms a payment is made: its fee rate, where its change goes, and the least amount."""

from __future__ import annotations

from collections.abc import Sequence

from assent._client.events import FeeRateChosen
from assent._client.state import SyncedWallet
from cluster.errors import ChainError, UsageError
from policy.profile.spend_words import HIGH_RATE
from policy.profile.units import RATE, NotAQuantity
from policy.profile.wording import rate as rate_words
from policy.profile.wording import sats
from taproot import CHANGE, Payment, WalletPath, least_sats
from taproot.choose import Terms

__all__ = ["check_dust", "parse_rate", "rate_of", "terms_of"]

_LEAST_RATE = 1_000
"""Sat/kvB: what every node relays, and ready policies demand."""

_HURRY = ((2, 150), (12, 100))
"""Up to so many blocks of patience, the newest blocks' rate in percent; for more patience 75."""


def check_dust(paid: Sequence[Payment]) -> None:
    """Nodes pass on no smaller output, and some do not even say so."""
    for one in paid:
        if one.amount_sats < least_sats(one.script):
            raise UsageError(
                f"{sats(one.amount_sats)} is too little: the network takes {least_sats(one.script)}sat or more"
            )


def terms_of(found: SyncedWallet, rate_kvb: int, leaf: str = "", *, offline: bool = False) -> Terms:
    """At this rate, with change to the next address; ChainError without a line: the coins may be gone.

    For an `offline` device it is locked until the newest block: that device counts blocks by lock times.
    """
    found.online()
    public = found.known.wallet.public
    try:
        named = public.recovery(leaf) if leaf else None
    except KeyError:
        names = ", ".join(one.name for one in public.recovery_leaves) or "none"
        raise UsageError(f"--leaf {leaf}: the wallet's recovery leaves: {names}") from None
    locktime = found.tip.height if offline and found.tip is not None else 0
    return Terms(public, rate_kvb, WalletPath(CHANGE, found.next_change()), named, locktime)


def parse_rate(fee: str) -> int:
    """Parse the value of --fee into sat/kvB; UsageError."""
    try:
        return RATE.parse(fee)
    except NotAQuantity as wrong:
        raise UsageError(f"--fee {fee[:40]}: {wrong}; write it such as 3sat/vB") from None


def rate_of(found: SyncedWallet, fee: str, within: int) -> int:
    """Return the fee rate (sat/kvB) that was given, or one from the newest blocks; never one that peers would drop."""
    least = found.least_rate_kvb()
    if fee:
        rate = parse_rate(fee)
        if rate < least:
            raise _too_low(found, least)
        return rate
    percent = next((percent for blocks, percent in _HURRY if within <= blocks), 75)
    usual_kvb = round(found.rate() * 1000)
    rate = max(_LEAST_RATE, usual_kvb * percent // 100)
    if least > max(rate, usual_kvb):  # far above what blocks pay: only a person may decide to believe that
        raise _too_low(found, least)
    is_minimum = least > rate
    rate = max(rate, least)
    if rate > HIGH_RATE:
        raise UsageError(
            f"the newest blocks took {rate_words(rate)}: if you want to pay that, say so with --fee"
        )
    found.progress(FeeRateChosen(rate, is_minimum))
    return rate


def _too_low(found: SyncedWallet, least_kvb: int) -> ChainError:
    return ChainError(
        f"{found.online().where} would drop a transaction below {rate_words(least_kvb)}, so nothing was signed; "
        f"give --fee {rate_words(least_kvb)} or more, or choose another backend with `assent chain use`"
    )
