"""Selects coins and computes the fee and change. Fees assume the largest witness that the signers could produce."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from taproot.build import DUST_SATS, REPLACEABLE, Coin, Payment, build_psbt
from taproot.framing import MAX_INPUTS
from taproot.leaves import Leaf
from taproot.spend import SIGHASH_DEFAULT, WalletPath
from taproot.wallet import PublicWallet
from taproot.weights import leaf_witnesses, most_witnesses

_LONG_TERM_RATE_KVB = 10_000
"""The long-term fee rate (sat/kvB) that coin selection weighs against the current rate."""

_CANDIDATE_LIMIT = 2_000
"""The maximum number of candidate coins. Beyond it, only the largest and those closest to the amount are used."""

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


@dataclass(frozen=True, slots=True)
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
    first_candidates: int = _CANDIDATE_LIMIT
    """How many coins the selection considers first. Few are much faster, and less often avoid a change output."""

    @property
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


def pay(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Draft:
    """Select coins for `payments` and return the draft.

    Selection is randomised, so store the PSBT before requesting any signature.

    Raises:
        NotEnough: all the coins together do not cover the payments and the fee.
    """
    wanted_sats = sum(payment.amount_sats for payment in payments)
    if terms.first_candidates < min(len(coins), _CANDIDATE_LIMIT):
        with suppress(NotEnough):
            few = _candidates(coins, wanted_sats, terms.first_candidates)
            return spend(terms, _select(terms, few, payments), payments)
    return spend(terms, _select(terms, _candidates(coins, wanted_sats, _CANDIDATE_LIMIT), payments), payments)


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


def spend_with(
    terms: Terms, coins: Sequence[Coin], spare: Sequence[Coin], payments: Sequence[Payment]
) -> Draft:
    """Return a draft that spends `coins`, adding `spare` coins as needed, largest first.

    Raises:
        NotEnough: the payments and the fee cannot be covered.
    """
    selected, remaining = list(coins), sorted(terms.worth(spare), key=lambda coin: coin.amount_sats)
    while True:
        try:
            return spend(terms, selected, payments)
        except NotEnough:
            if not remaining or len(selected) >= MAX_INPUTS:
                raise
            selected.append(remaining.pop())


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


def _candidates(coins: Sequence[Coin], wanted_sats: int, limit: int) -> Sequence[Coin]:
    """Return at most `limit` coins, preferring the largest and those closest to `wanted_sats`."""
    if len(coins) <= limit:
        return coins
    near = sorted(coins, key=lambda coin: abs(coin.amount_sats - wanted_sats))[: limit // 2]
    largest = sorted(coins, key=lambda coin: -coin.amount_sats)[: limit // 2]
    return list(dict.fromkeys([*near, *largest]))


def _select(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Sequence[Coin]:
    from btclib.exceptions import BTClibException
    from btclib.fee import FeeRate
    from btclib.tx import OutPoint as LibOutPoint
    from btclib.tx import TxOut
    from btclib_wallet.coin_selection import Candidate, select_coins

    weight = 4 * _INPUT_BYTES + terms.witness_bytes
    by_point = {LibOutPoint(item.outpoint.txid[::-1], item.outpoint.vout): item for item in coins}
    change_script = terms.wallet.script(terms.change)
    pool = [
        Candidate(
            point, TxOut(item.amount_sats, change_script, check_validity=False), weight, check_validity=False
        )
        for point, item in by_point.items()
    ]
    try:
        selection = select_coins(
            pool,
            [TxOut(item.amount_sats, item.script) for item in payments],
            FeeRate(sats_per_kvbyte=terms.rate_kvb),
            FeeRate(sats_per_kvbyte=_LONG_TERM_RATE_KVB),
            change_script,
            weight,
        )
    except BTClibException:
        return _largest_first(terms, coins, payments)
    chosen = [by_point[item.outpoint] for item in selection.selected]
    return chosen if len(chosen) <= MAX_INPUTS else _largest_first(terms, coins, payments)


def _largest_first(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Sequence[Coin]:
    """Select coins, largest first, until they cover the payments and fee. The result may still fall short."""
    selected: list[Coin] = []
    scripts = [item.script for item in payments]
    surplus_sats = -sum(item.amount_sats for item in payments)
    for coin in sorted(terms.worth(coins), key=lambda item: -item.amount_sats)[:MAX_INPUTS]:
        if surplus_sats >= terms.fee(len(selected), scripts):
            break
        selected.append(coin)
        surplus_sats += coin.amount_sats
    return selected


def _varint_size(number: int) -> int:
    return 1 if number < 0xFD else 3
