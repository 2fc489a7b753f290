"""Finds the largest next part of a move that the nodes would not refuse.

A client does not know the policies, so it asks with dry runs, which store nothing and use no budget. A part that
needs an approval or a delay is good enough: the move asks for what the policy offers, and does not split a payment
to stay below that.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from math import isqrt

from assent._client.moving.refusals import Refusal
from assent._client.payments.commands.dry_run import Preview, preview_plan
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.events import ignore
from cluster.errors import PeerError, Waiting
from cluster.protocol.records.client.payments import PaymentKind
from taproot import Coin
from taproot.build import DUST_SATS
from taproot.choose import Terms

__all__ = ["MAX_COINS", "Sizer"]

MAX_COINS = 250
"""The most coins of one part. That is what a policy allows by default (`baseline.max_inputs`)."""

_MAX_VSIZE = 100_000
"""The size of the largest transaction that Bitcoin nodes relay."""

_LEAST_FEES = 50
"""A part that splits a coin is worth at least this many times its fee, so that a budget's last bit is not used."""

_PRECISION = 50
"""The search for an amount ends within 1/50 of the largest."""


@dataclass(slots=True)
class Sizer:
    """Sizes the parts of one run.

    Attributes:
        trusted: the names of the nodes whose answers count. A stolen node could promise to sign anything.
        most_sats: the user's limit for one part, or 0.
    """

    client: ClientSession
    wallet: SyncedWallet
    trusted: Collection[str]
    most_sats: int = 0
    _last_sats: int = field(default=0, init=False)
    _was_answered: bool = field(default=False, init=False)

    def next_part(self, sweep: Order, coins: Sequence[Coin], terms: Terms) -> Order | Refusal:
        """Return `sweep` limited to what the nodes would accept of `coins`, which are sorted largest first.

        Return the refusal of the smallest part that was tried if there is no such part.
        """
        count = self._most_coins(sweep, coins, terms)
        if count and self._refusal(_of_coins(sweep, coins[:count])) is None:
            return _of_coins(sweep, coins[:count])
        refusal = self._refusal(_of_coins(sweep, coins[:1])) if count else None
        if count and refusal is None:
            count = _largest(1, count, lambda size: self._refusal(_of_coins(sweep, coins[:size])) is None)
            return _of_coins(sweep, coins[:count])
        if refusal is not None and refusal.is_final:
            return refusal
        return self._split(sweep, coins[0], terms, refusal)

    def _most_coins(self, sweep: Order, coins: Sequence[Coin], terms: Terms) -> int:
        script, total_sats = sweep.outputs[0].script, 0
        for count, coin in enumerate(coins[:MAX_COINS], 1):
            total_sats += coin.amount_sats
            is_above = 0 < self.most_sats < total_sats - terms.fee(count, [script])
            if is_above or terms.vsize(count, [script]) > _MAX_VSIZE:
                return count - 1
        return min(len(coins), MAX_COINS)

    def _split(self, sweep: Order, coin: Coin, terms: Terms, whole: Refusal | None) -> Order | Refusal:
        """Return a payment of a part of `coin`. `whole` is the refusal of all of it, if that was tried."""
        output = sweep.outputs[0]
        fee_sats = terms.fee(1, [output.script, output.script])

        def paying(sats: int) -> Order:
            outputs = (output_of(output.script, sats, output.name),)
            return replace(_of_coins(sweep, [coin]), kind=PaymentKind.PAY, outputs=outputs)

        # The change must be worth moving later. Without the cap, it could be too small to pay its own fee.
        least_sats = _LEAST_FEES * fee_sats
        most_sats = max(coin.amount_sats - least_sats, coin.amount_sats // 2)
        most_sats = min(most_sats, self.most_sats or most_sats)
        if whole is not None and most_sats < least_sats:
            return whole
        if most_sats < DUST_SATS or coin.amount_sats - most_sats < fee_sats:
            return _of_coins(sweep, [coin])
        for sats in filter(None, dict.fromkeys((most_sats, min(self._last_sats, most_sats)))):
            if self._refusal(paying(sats)) is None:
                return paying(sats)
        if (refusal := self._refusal(paying(min(least_sats, most_sats)))) is not None:
            return refusal
        sats = _largest(least_sats, most_sats, lambda sats: self._refusal(paying(sats)) is None, _PRECISION)
        self._last_sats = max(self._last_sats, sats)
        return paying(sats)

    def _refusal(self, order: Order) -> Refusal | None:
        """Return the nodes' refusals if they leave too few to sign `order`, and otherwise None."""
        plan = PaymentPlanner(self.wallet, order)()
        preview = preview_plan(replace(self.client, progress=ignore), self.wallet, plan)
        self._check_answered(preview)
        needed = self.wallet.known.wallet.routes[order.leaf].approvals
        counted = [forecast for forecast in preview.verdicts if forecast.node in self.trusted]
        counted = counted if len(counted) >= needed else list(preview.verdicts)
        refusing = {forecast.node: forecast.codes for forecast in counted if forecast.decision == "refuse"}
        silent = tuple(forecast.node for forecast in counted if forecast.decision is None)
        # A silent node counts only if it must sign anyway, or is the air-gapped signer.
        willing = len(counted) - len(refusing) - len(silent) + (order.offline and bool(silent))
        return Refusal(refusing, silent) if refusing and willing < needed else None

    def _check_answered(self, preview: Preview) -> None:
        if preview.trouble:
            raise PeerError(preview.trouble, code="coordinator-unreachable")
        # Past the hourly limit a node says that it is busy, and a coordinator passes nothing on.
        is_answered = any(forecast.decision is not None for forecast in preview.verdicts)
        is_busy = any("trial-busy" in f.codes for f in preview.verdicts if f.node in self.trusted)
        if is_busy or (self._was_answered and not is_answered):
            raise Waiting(
                "the nodes answer no more dry runs for now; run this command again in an hour",
                code="move-unfinished",
            )
        self._was_answered |= is_answered


def _of_coins(sweep: Order, coins: Sequence[Coin]) -> Order:
    return replace(sweep, coins=frozenset(coin.outpoint for coin in coins))


def _largest(good: int, bad: int, is_good: Callable[[int], bool], precision: int = 0) -> int:
    """Return the largest good number below `bad`, or with `precision` one that is within 1/precision of it."""
    while bad - good > max(1, good // precision if precision else 0):
        middle = max(good + 1, isqrt(good * bad))
        good, bad = (middle, bad) if is_good(middle) else (good, middle)
    return good
