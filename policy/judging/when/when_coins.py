"""Conditions on a spend's inputs."""

from __future__ import annotations

from policy.judging.facts import Facts
from policy.judging.when.condition import Condition, Said, flag, measured, ordered, typed
from policy.profile.profile import Profile
from policy.profile.read_values import read_coins
from policy.profile.units import COUNT
from policy.profile.values import CoinSet

_SPEND = "the transaction"
_WALLET = "the transaction and this node's own derivation of the wallet's scripts"


def _coins_only(wanted: CoinSet, _profile: Profile, facts: Facts) -> Said:
    if facts.spend.channel_payment is not None:
        return Said(False, "it pays through channels, and uses no coin")
    others = [coin for coin in facts.spend.inputs if not wanted.holds(coin)]
    if others:
        return Said(False, f"the coin {others[0].outpoint} is not in: {', '.join(wanted.words)}")
    return Said(True, f"it uses only coins in: {', '.join(wanted.words)}")


def _coins_any(wanted: CoinSet, _profile: Profile, facts: Facts) -> Said:
    hit = next((coin for coin in facts.spend.inputs if wanted.holds(coin)), None)
    if hit is None:
        return Said(False, f"it uses no coin in: {', '.join(wanted.words)}")
    return Said(True, f"it uses the coin {hit.outpoint}")


def _inputs(_profile: Profile, facts: Facts) -> int:
    return len(facts.spend.inputs)


def _consolidation(_profile: Profile, facts: Facts) -> Said:
    spend = facts.spend
    gathers = len(spend.inputs) > 1 and len(spend.outputs) == 1 and not spend.outputs_to_others
    return Said(
        gathers,
        "it merges several coins into one output of this wallet"
        if gathers
        else "it does not merge several coins into one output of this wallet",
    )


COINS = (
    Condition(
        "coins_only", "policy-coins", "every coin it uses is one of these", "[old-savings]", _WALLET, read_coins,
        typed(CoinSet, _coins_only), ordered(CoinSet, CoinSet.within),
    ),
    Condition(
        "coins_any", "policy-coins-any", "it uses at least one of these coins", "own/0/5", _WALLET, read_coins,
        typed(CoinSet, _coins_any), ordered(CoinSet, CoinSet.within),
    ),
    *measured(
        "inputs", COUNT, _inputs, "the number of coins is", "the number of coins it uses is", _SPEND,
        tags=("policy-inputs-count", "policy-inputs-above"),
    ),
    flag(
        "consolidation", "policy-consolidation",
        "it merges two or more coins into one output of this wallet", _WALLET, _consolidation,
    ),
)  # fmt: skip
"""The coin conditions, in the order of the reference page."""
