"""Selects coins and computes the fee and change. Fees assume the largest witness that the signers could produce."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache, cached_property
from typing import TYPE_CHECKING

from taproot.build import DUST_SATS, REPLACEABLE, Coin, Payment, build_psbt, by_amount
from taproot.framing import MAX_INPUTS
from taproot.leaves import Leaf
from taproot.spend import SIGHASH_DEFAULT, WalletPath
from taproot.wallet import PublicWallet
from taproot.weights import leaf_witnesses, most_witnesses

if TYPE_CHECKING:
    from taproot.coin_search import LabelsOf

_INPUT_BYTES = 41


class NotEnough(ValueError):
    """The coins do not cover the payments and the fee."""

    def __init__(self, missing_sats: int) -> None:
        super().__init__(f"insufficient funds: {missing_sats} sat are missing")
        self.missing_sats = missing_sats


@dataclass(frozen=True, slots=True)
class Draft:
    """An unsigned PSBT with its selected coins, fee and change. `vsize` is an upper bound on its signed size."""

    psbt: bytes
    coins: tuple[Coin, ...]
    fee_sats: int
    change_sats: int
    vsize: int


@dataclass(frozen=True)
class Terms:
    """The settings for drafting a transaction: fee rate (sat/kvB), change address path and optional recovery leaf."""

    wallet: PublicWallet
    rate_kvb: int
    change: WalletPath
    leaf: Leaf | None = None
    locktime: int = 0
    """The nLockTime of a normal spend. A recovery leaf sets its own."""
    extra_sats: int = 0
    """An addition to the fee, which pays for unconfirmed ancestors that have a lower fee rate."""

    @cached_property
    def witness_bytes(self) -> int:
        """The maximum witness size of one input, whichever quorum signs."""
        if self.leaf is not None:
            return sum(leaf_witnesses(self.wallet.leaf_at(WalletPath(0, 0), self.leaf), [SIGHASH_DEFAULT]))
        return sum(most_witnesses(self.wallet, [SIGHASH_DEFAULT]))

    def vsize(self, inputs: int, scripts: Sequence[bytes]) -> int:
        """Return the maximum signed vsize of a transaction with `inputs` inputs and these output scripts."""
        outputs = sum(8 + _varint_size(len(script)) + len(script) for script in scripts)
        base = 8 + _varint_size(inputs) + _varint_size(len(scripts)) + _INPUT_BYTES * inputs + outputs
        return (4 * base + 2 + self.witness_bytes * inputs + 3) // 4

    def fee(self, inputs: int, scripts: Sequence[bytes]) -> int:
        """Return the fee in sats for a transaction with `inputs` inputs and these output scripts."""
        return -(-self.vsize(inputs, scripts) * self.rate_kvb // 1000) + self.extra_sats

    def worth(self, coins: Sequence[Coin]) -> list[Coin]:
        """Return the coins whose amount exceeds the fee for spending them."""
        cost = self.fee(2, []) - self.fee(1, [])
        return [coin for coin in coins if coin.amount_sats > cost]


def apart_sats(payments: Sequence[Payment]) -> int:
    """Return how much fee it is worth to keep labels apart. It is bounded, since tokens and phones set labels too."""
    return min(max(10_000, sum(payment.amount_sats for payment in payments) // 20), 25_000)


def _no_labels(coins: Sequence[Coin]) -> list[str]:
    return [""] * len(coins)


def pay(
    terms: Terms,
    coins: Sequence[Coin],
    payments: Sequence[Payment],
    required: Sequence[Coin] = (),
    labels_of: LabelsOf = _no_labels,
) -> Draft:
    """Return a draft that spends `required`, and those of `coins` that it needs.

    It joins as few labels as `apart_sats` pays for, and then pays the lowest fee.
    The same arguments give the same draft.

    Raises:
        NotEnough: all the coins together do not cover the payments and the fee.
    """
    return spend(terms, [*required, *_select(terms, coins, payments, required, labels_of)], payments)


def spend(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Draft:
    """Return a draft that spends exactly `coins`. Raise NotEnough if they do not cover the payments and the fee."""
    scripts = [item.script for item in payments]
    surplus_sats = sum(item.amount_sats for item in coins) - sum(item.amount_sats for item in payments)
    fee = terms.fee(len(coins), scripts)
    if surplus_sats < fee:
        raise NotEnough(fee - surplus_sats)
    change_script = terms.wallet.script(terms.change)
    fee_with_change = terms.fee(len(coins), [*scripts, change_script])
    has_change = surplus_sats - fee_with_change >= DUST_SATS
    return _draft(
        terms, coins, payments, fee_with_change if has_change else surplus_sats, has_change=has_change
    )


def send_all(terms: Terms, coins: Sequence[Coin], script: bytes) -> Draft:
    """Return a draft that sweeps `coins` to `script`. Raise NotEnough if only dust remains after the fee."""
    fee, total_sats = terms.fee(len(coins), [script]), sum(coin.amount_sats for coin in coins)
    if total_sats - fee < DUST_SATS:
        raise NotEnough(DUST_SATS + fee - total_sats)
    return _draft(terms, coins, [Payment(script, total_sats - fee)], fee, has_change=False)


def _draft(
    terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment], fee: int, *, has_change: bool
) -> Draft:
    change_scripts = [terms.wallet.script(terms.change)] if has_change else []
    leaf = terms.leaf
    psbt = build_psbt(
        terms.wallet,
        coins=coins,
        payments=payments,
        fee_sats=fee,
        change=terms.change if has_change else None,
        locktime=terms.locktime if leaf is None else leaf.after,
        sequence=REPLACEABLE if leaf is None or not leaf.older else leaf.older,
    )
    change = sum(item.amount_sats for item in coins) - sum(item.amount_sats for item in payments) - fee
    return Draft(
        psbt,
        tuple(coins),
        fee,
        change,
        terms.vsize(len(coins), [*(item.script for item in payments), *change_scripts]),
    )


def _select(
    terms: Terms,
    coins: Sequence[Coin],
    payments: Sequence[Payment],
    required: Sequence[Coin],
    labels_of: LabelsOf,
) -> Sequence[Coin]:
    """Return the coins to add to `required`. If none suffice, return the largest, which show what is missing."""
    from taproot.coin_search import Target, cheapest  # imported late: few commands select coins

    scripts = [payment.script for payment in payments]
    with_change = [*scripts, terms.wallet.script(terms.change)]
    target = Target(
        required,
        sum(payment.amount_sats for payment in payments) - sum(coin.amount_sats for coin in required),
        cache(lambda count: terms.fee(len(required) + count, scripts)),
        cache(lambda count: terms.fee(len(required) + count, with_change)),
        apart_sats(payments),
    )
    if target.missing_sats + target.fee(0) <= 0:
        return []
    worth = terms.worth(coins)
    return cheapest(target, worth, labels_of) or by_amount(worth)[::-1][: MAX_INPUTS - len(required)]


def _varint_size(number: int) -> int:
    return 1 if number < 0xFD else 3
