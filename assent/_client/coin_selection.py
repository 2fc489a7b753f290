"""Which coins a payment is made of: those that can be spent now, and one that an earlier try of it would spend too."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from assent._client.state import SyncedWallet
from assent._client.values import coin_of
from cluster.errors import ChainError, UsageError
from policy.profile.wording import sats
from taproot import MAX_INPUTS, Coin, OutPoint, Payment
from taproot.choose import Draft, NotEnough, Terms, pay, send_all, spend_with
from taproot.leaves import AFTER_IS_TIME, OLDER_IS_TIME, Leaf

__all__ = ["drafted", "enough"]

_UNIT_S = 512
"""What a relative lock by time counts in (BIP 68)."""


def drafted(
    found: SyncedWallet, terms: Terms, paid: Sequence[Payment], named: str, meant: str, *, everything: bool
) -> Draft:
    """The transaction that is asked for.

    Args:
        named: the coins that somebody typed; all of them are spent.
        meant: the intention. Where an earlier try of it may yet be mined, both spend one coin: only one can be.
            Empty for a payment that is made once more.
    """
    free = {one.outpoint: one for one in _ready(found, terms.leaf)}
    must = _named(named, free)
    free = {point: free[point] for point in must} or free
    for shared in found.payments.shared(meant, free) if meant else ():
        if not shared:
            raise ChainError(
                "an earlier try of this payment may still be mined, and no coin that can be spent now rules that out; "
                "try after the next block (--again pays in any case)"
            )
        if not shared & must:
            must.add(max(shared, key=lambda point: free[point].amount_sats))
    first = [free.pop(point) for point in sorted(must)]
    with enough(found, [*first, *free.values()]):
        if everything:
            return send_all(terms, [*first, *terms.worth([*free.values()])], paid[0].script)
        return (
            spend_with(terms, first, [*free.values()], paid) if first else pay(terms, [*free.values()], paid)
        )


def _named(text: str, free: dict[OutPoint, Coin]) -> set[OutPoint]:
    wanted = {coin_of(one.strip(), "--coins") for one in text.split(",") if one.strip()}
    if missing := wanted - free.keys():
        raise UsageError(f"--coins: {min(missing)} cannot be spent now")
    return wanted


@contextmanager
def enough(found: SyncedWallet, coins: Sequence[Coin]) -> Iterator[None]:
    """Say in words what is missing where these do not pay."""
    try:
        yield
    except NotEnough as short:
        ready, waits = sum(one.amount_sats for one in coins), found.book.totals()[1]
        more = f"; {sats(waits)} more waits for the chain" if waits else ""
        if len(coins) > MAX_INPUTS:
            more += (
                f"; one payment takes {MAX_INPUTS} coins at most, and `assent consolidate` joins small ones"
            )
        raise ChainError(
            f"{sats(short.missing_sats)} are missing: {sats(ready)} can be spent now{more}"
        ) from None


def _ready(found: SyncedWallet, leaf: Leaf | None) -> list[Coin]:
    """The free coins; by a recovery leaf those that it lets go already. ChainError when it lets none go."""
    free = found.free()
    if leaf is None or not free:
        return [one.coin for one in free]
    source, tip = found.online(), found.book.height
    wait, now_s = leaf.older & ~OLDER_IS_TIME, source.time_at(tip)
    if leaf.after > (tip if leaf.after < AFTER_IS_TIME else now_s):
        free = []
    elif leaf.older & OLDER_IS_TIME:
        free = [one for one in free if one.height and source.time_at(one.height) + wait * _UNIT_S <= now_s]
    else:
        free = [one for one in free if one.confirmations >= wait]
    if not free:
        raise ChainError(f"the leaf {leaf.name} is still locked for every coin that can be spent")
    return [one.coin for one in free]
