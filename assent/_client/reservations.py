"""Describe unfinished payments, and the coins reserved for them, to the user."""

from __future__ import annotations

import time

from assent._client.state import SyncedWallet
from cluster.walletdb.payment_key import Purpose
from cluster.walletdb.payments import ASKED_FOR_S, ROUND_TRIP_S, PendingPayment, State
from policy.profile.wording import remaining, sats
from taproot import script_to_address

__all__ = ["reservation_advice", "summarise"]

_NOUNS = {
    Purpose.INVOICE: "payment of a Lightning invoice",
    Purpose.BUMP: "fee increase",
    Purpose.CANCEL: "cancellation",
    Purpose.CONSOLIDATE: "consolidation",
}


def summarise(wallet: SyncedWallet, pending: PendingPayment) -> str:
    """Describe a pending payment for use inside a sentence, such as "payment of 5_000sat to bc1q..."."""
    key = pending.meant
    if key.purpose is not Purpose.PAY:
        return _NOUNS[key.purpose]
    if not key.terms:  # a consolidation or cancellation that was restored after the database was lost
        return "transfer within the wallet"
    scripts, amounts = zip(*(term.split(":") for term in key.terms), strict=True)
    payee = script_to_address(bytes.fromhex(scripts[0]), wallet.known.wallet.public.network) or "a script"
    total = "all funds" if key.sweeps else sats(sum(map(int, amounts)))
    others = f" and {len(scripts) - 1:,} more" if len(scripts) > 1 else ""
    return f"{'fee increase of the ' if pending.replaces else ''}payment of {total} to {payee}{others}"


def reservation_advice(wallet: SyncedWallet) -> str:
    """Return text to append to an error: the amount reserved by unsigned payments, and how to release those coins.

    Return "" if no coins are reserved.
    """
    reserved = wallet.payments.promised()
    reserved_sats = sum(
        held.coin.amount_sats for held in wallet.book.coins() if held.coin.outpoint in reserved
    )
    if not reserved_sats:
        return ""
    unsigned = [pending for pending in wallet.payments.unfinished() if pending.state is State.ASKED]
    if not unsigned:  # its other coins were spent elsewhere, so it can only expire
        return f"; {sats(reserved_sats)} is reserved until the request of an unsigned payment expires"
    oldest = unsigned[0]
    life_s = ROUND_TRIP_S if wallet.payments.is_offline(oldest) else ASKED_FOR_S
    left = remaining(max(1, oldest.made_s + life_s - int(time.time())) * 1000)
    others = f" (and by {len(unsigned) - 1} more in `assent history`)" if len(unsigned) > 1 else ""
    return (
        f"; {sats(reserved_sats)} is reserved by the unsigned {summarise(wallet, oldest)}{others}; "
        "repeat that payment's command to finish it; to drop it, run `assent refuse ID` on the nodes "
        f"and then repeat its command, or wait {left}"
    )
