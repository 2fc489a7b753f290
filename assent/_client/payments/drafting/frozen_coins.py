"""Finds out by dry runs which coins of a refused transaction the policies list in `coins.frozen`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from assent._client.payment_state.refused_coins import COIN_FROZEN, Objection, refusal_codes
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt
from assent._client.payments.drafting.drafting import read_payment
from assent._client.session import ClientSession
from assent._client.signing.forecasts import forecast
from assent._client.syncing.state import SyncedWallet
from cluster.devices.sweep import sweep
from cluster.errors import ClusterError
from taproot import Coin, OutPoint

__all__ = ["find_frozen_coins"]

_MOST_DRY_RUNS = 24
"""The most dry runs of one search. One coin among 250 takes 16, and the nodes have an hourly limit."""

_RATE_KVB = 1_000


def find_frozen_coins(client: ClientSession, wallet: SyncedWallet, state: PaymentState) -> bool:
    """Examine the new refusals for a frozen coin, and return True if there were any. Do not hold the client's lock."""
    refused, search = wallet.ledger.refused, _Search(client, wallet)
    attempts = refused.unexamined(state)
    for attempt in attempts:
        refused.store(search.examine(attempt, state), [attempt])
    return bool(attempts)


@dataclass(slots=True)
class _Search:
    client: ClientSession
    wallet: SyncedWallet
    dry_runs_left: int = _MOST_DRY_RUNS

    def examine(self, attempt: Attempt, state: PaymentState) -> dict[OutPoint, Objection]:
        said = Objection.of(self.wallet.known.wallet, refusal_codes(attempt)[COIN_FROZEN])
        if len(attempt.inputs) == 1 and said is Objection.CERTAIN:
            return dict.fromkeys(attempt.inputs, said)
        unspent = (point for point in sorted(attempt.inputs) if not state.graph.is_spent(point))
        # A policy can freeze an address, so its coins stay together.
        coins = sorted(filter(None, map(self.wallet.book.coin, unspent)), key=lambda coin: coin.path.index)
        return dict.fromkeys(attempt.inputs, Objection.POSSIBLE) | self._bisect(coins)

    def _bisect(self, coins: Sequence[Coin]) -> dict[OutPoint, Objection]:
        objections: dict[OutPoint, Objection] = {}
        halves = [half for half in (coins[: len(coins) // 2], coins[len(coins) // 2 :]) if half]
        answers = [self._ask(half) for half in halves]
        if Objection.CERTAIN in answers:
            # That explains the refusal. A node that objects to every coin must not use up the dry runs.
            answers = [Objection.NONE if said is Objection.POSSIBLE else said for said in answers]
        for half, objection in zip(halves, answers, strict=True):
            if objection and len(half) > 1:
                objections |= self._bisect(half)
            elif objection is not None:
                objections |= {coin.outpoint: objection for coin in half}
        return objections

    def _ask(self, coins: Sequence[Coin]) -> Objection | None:
        """Return the objection to spending these coins together, or None if too few nodes say."""
        if not self.dry_runs_left:
            return None
        self.dry_runs_left -= 1
        wallet = self.wallet.known.wallet
        try:
            psbt = sweep(wallet, coins, wallet.public.script(coins[0].path), _RATE_KVB)
            forecasts, _ = forecast(self.client, read_payment(self.wallet, psbt, ""))
        except ClusterError:
            return None
        if refusing := sum(COIN_FROZEN in answer.codes for answer in forecasts):
            return Objection.of(wallet, refusing)
        judged = [
            a for a in forecasts if a.decision and all(code.startswith("policy-") for code in a.codes[:1])
        ]
        if len(judged) >= wallet.routes[""].approvals:
            return Objection.NONE
        self.dry_runs_left = 0  # each further one would wait for the same nodes
        return None
