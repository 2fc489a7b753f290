"""Which coins pay, and what is left for the fee and for change, so that no quorum signs below the asked rate."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from taproot.build import DUST_SATS, REPLACEABLE, Coin, Payment, build_psbt
from taproot.framing import MAX_INPUTS
from taproot.leaves import Leaf
from taproot.spend import SIGHASH_DEFAULT, WalletPath
from taproot.wallet import PublicWallet
from taproot.weights import leaf_witnesses, most_witnesses

_LATER_KVB = 10_000
"""What a coin will cost to spend some day (sat/kvB): the selection weighs it against today's rate."""

_LOOKED_AT = 2_000
"""Among more coins than this those nearest to the payment are looked at, and the largest."""

_INPUT_BYTES = 41


class NotEnough(ValueError):
    """The coins do not pay for this."""

    def __init__(self, missing_sats: int) -> None:
        super().__init__(f"{missing_sats} sat are missing")
        self.missing_sats = missing_sats


@dataclass(frozen=True, slots=True)
class Draft:
    """A transaction as it will be asked for. `vsize` is the most that it has, whichever quorum signs."""

    psbt: bytes
    coins: tuple[Coin, ...]
    fee_sats: int
    change_sats: int
    vsize: int


@dataclass(frozen=True, slots=True)
class Terms:
    """What a payment costs: its rate (sat/kvB), where change goes, and by which recovery leaf it is spent, if any."""

    wallet: PublicWallet
    rate_kvb: int
    change: WalletPath
    leaf: Leaf | None = None
    locktime: int = 0
    """For the ordinary way; a leaf has its own."""

    @property
    def witness_bytes(self) -> int:
        """The most that one input's witness has, no matter who signs."""
        if self.leaf is not None:
            return sum(leaf_witnesses(self.wallet.leaf_at(WalletPath(0, 0), self.leaf), [SIGHASH_DEFAULT]))
        return sum(most_witnesses(self.wallet, [SIGHASH_DEFAULT]))

    def vsize(self, inputs: int, scripts: Sequence[bytes]) -> int:
        """The most that the signed transaction has."""
        outputs = sum(8 + _varint(len(script)) + len(script) for script in scripts)
        base = 8 + _varint(inputs) + _varint(len(scripts)) + _INPUT_BYTES * inputs + outputs
        return (4 * base + 2 + self.witness_bytes * inputs + 3) // 4

    def fee(self, inputs: int, scripts: Sequence[bytes]) -> int:
        """What that costs."""
        return -(-self.vsize(inputs, scripts) * self.rate_kvb // 1000)

    def worth(self, coins: Sequence[Coin]) -> list[Coin]:
        """Those that bring more than it costs to spend them."""
        cost = self.fee(2, []) - self.fee(1, [])
        return [one for one in coins if one.amount_sats > cost]


def pay(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Draft:
    """Choose among these coins. It draws at random: write the PSBT down before anybody is asked to sign.

    Raises:
        NotEnough: all of them together do not pay for it.
    """
    chosen = _chosen(terms, _near(coins, sum(one.amount_sats for one in payments)), payments)
    return spend(terms, chosen, payments)


def spend(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Draft:
    """Exactly these coins; NotEnough when they do not pay for it."""
    scripts = [one.script for one in payments]
    left = sum(one.amount_sats for one in coins) - sum(one.amount_sats for one in payments)
    fee = terms.fee(len(coins), scripts)
    if left < fee:
        raise NotEnough(fee - left)
    own = terms.wallet.script(terms.change)
    with_change = terms.fee(len(coins), [*scripts, own])
    has_change = left - with_change >= DUST_SATS
    return _draft(terms, coins, payments, with_change if has_change else left, has_change=has_change)


def spend_with(
    terms: Terms, coins: Sequence[Coin], spare: Sequence[Coin], payments: Sequence[Payment]
) -> Draft:
    """These coins, and of the spare ones the largest as far as it takes them; NotEnough when all do not pay for it."""
    taken, left = list(coins), sorted(terms.worth(spare), key=lambda one: one.amount_sats)
    while True:
        try:
            return spend(terms, taken, payments)
        except NotEnough:
            if not left or len(taken) >= MAX_INPUTS:
                raise
            taken.append(left.pop())


def send_all(terms: Terms, coins: Sequence[Coin], script: bytes) -> Draft:
    """All that these coins hold, without change; NotEnough when the fee leaves nothing worth sending."""
    fee, held = terms.fee(len(coins), [script]), sum(one.amount_sats for one in coins)
    if held - fee < DUST_SATS:
        raise NotEnough(DUST_SATS + fee - held)
    return _draft(terms, coins, [Payment(script, held - fee)], fee, has_change=False)


def _draft(
    terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment], fee: int, *, has_change: bool
) -> Draft:
    own = [terms.wallet.script(terms.change)] if has_change else []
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
    change = sum(one.amount_sats for one in coins) - sum(one.amount_sats for one in payments) - fee
    return Draft(
        psbt, tuple(coins), fee, change, terms.vsize(len(coins), [*(one.script for one in payments), *own])
    )


def _near(coins: Sequence[Coin], wanted_sats: int) -> Sequence[Coin]:
    """All of them, or those that most likely pay this best."""
    if len(coins) <= _LOOKED_AT:
        return coins
    near = sorted(coins, key=lambda one: abs(one.amount_sats - wanted_sats))[: _LOOKED_AT // 2]
    largest = sorted(coins, key=lambda one: -one.amount_sats)[: _LOOKED_AT // 2]
    return list(dict.fromkeys([*near, *largest]))


def _chosen(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Sequence[Coin]:
    from btclib.exceptions import BTClibException
    from btclib.fee import FeeRate
    from btclib.tx import OutPoint as LibOutPoint
    from btclib.tx import TxOut
    from btclib_wallet.coin_selection import Candidate, select_coins

    weight = 4 * _INPUT_BYTES + terms.witness_bytes
    by_point = {LibOutPoint(one.outpoint.txid[::-1], one.outpoint.vout): one for one in coins}
    own = terms.wallet.script(terms.change)
    pool = [
        Candidate(point, TxOut(one.amount_sats, own, check_validity=False), weight, check_validity=False)
        for point, one in by_point.items()
    ]
    try:
        found = select_coins(
            pool,
            [TxOut(one.amount_sats, one.script) for one in payments],
            FeeRate(sats_per_kvbyte=terms.rate_kvb),
            FeeRate(sats_per_kvbyte=_LATER_KVB),
            own,
            weight,
        )
    except BTClibException:
        return _largest(terms, coins, payments)
    chosen = [by_point[one.outpoint] for one in found.selected]
    return chosen if len(chosen) <= MAX_INPUTS else _largest(terms, coins, payments)


def _largest(terms: Terms, coins: Sequence[Coin], payments: Sequence[Payment]) -> Sequence[Coin]:
    """As few coins as can pay; else all that are worth their fee."""
    taken: list[Coin] = []
    scripts = [one.script for one in payments]
    left = -sum(one.amount_sats for one in payments)
    for coin in sorted(terms.worth(coins), key=lambda one: -one.amount_sats)[:MAX_INPUTS]:
        if left >= terms.fee(len(taken), scripts):
            break
        taken.append(coin)
        left += coin.amount_sats
    return taken


def _varint(number: int) -> int:
    return 1 if number < 0xFD else 3
