# tier: ci
"""Coin selection over many random wallets: the fee rate is met for any signers, and no satoshi is lost."""

from __future__ import annotations

import os
import random
from itertools import combinations

import pytest

from curve import SecretScalar, tagged_hash
from taproot import (
    Coin,
    ExtendedKey,
    Leaf,
    Network,
    OutPoint,
    Payment,
    PublicWallet,
    WalletKey,
    WalletPath,
    read_spend,
)
from taproot.build import DUST_SATS, least_sats
from taproot.choose import Draft, NotEnough, Terms, pay, send_all

WALLETS = int(os.environ.get("ASSENT_WALLETS", "100"))


def key(number: int) -> WalletKey:
    secret = tagged_hash("key", bytes([number]))
    return WalletKey(
        ExtendedKey(SecretScalar.from_bytes(secret).point().to_bytes(), tagged_hash("chain", bytes([number])))
    )


FRIEND = b"\x51\x20" + key(99).key.public_key[1:]


SINGLE = PublicWallet(Network.REGTEST, key(0))
QUORUMS = tuple(
    Leaf(f"quorum-{i}", (key(a + 1), key(b + 1)), needed=2)
    for i, (a, b) in enumerate(combinations(range(4), 2))
)
TREE = PublicWallet(Network.REGTEST, key(0), quorum_leaves=QUORUMS)


def a_wallet(draw: random.Random) -> tuple[list[Coin], list[Payment], int]:
    count = draw.choice((1, 3, 10, 40, 200))
    coins = [
        Coin(OutPoint(draw.randbytes(32), i), int(10 ** draw.uniform(2.6, 8)), WalletPath(0, i % 20))
        for i in range(count)
    ]
    total, payees = sum(one.amount_sats for one in coins), draw.choice((1, 1, 2, 5))
    payments = [
        Payment(
            FRIEND, draw.randint(DUST_SATS, max(DUST_SATS + 1, int(total * draw.uniform(0.05, 0.9) / payees)))
        )
        for _ in range(payees)
    ]
    return coins, payments, int(1_000 * 10 ** draw.uniform(0, 2.3))


def checked(wallet: PublicWallet, draft: Draft, rate_kvb: int) -> None:
    """Check the selection by parsing its PSBT as a node would."""
    spend = read_spend(draft.psbt, wallet)
    assert spend.input_sats == spend.sent_sats + spend.change_sats + spend.fee_sats
    assert (spend.fee_sats, spend.change_sats, spend.most_vsize) == (
        draft.fee_sats,
        draft.change_sats,
        draft.vsize,
    )
    asked = spend.most_vsize * rate_kvb / 1000
    assert spend.fee_sats >= asked
    assert all(output.amount_sats >= DUST_SATS for output in spend.outputs)
    # A change output costs 43 vbytes, and is omitted if it would be dust.
    assert spend.fee_sats <= asked + 1 + (0 if spend.change_sats else 43 * rate_kvb / 1000 + DUST_SATS)


@pytest.mark.parametrize("wallet", [SINGLE, TREE], ids=["one key", "a tree of quorums"])
def test_random_wallets_pay_what_was_asked(wallet: PublicWallet) -> None:
    draw, paid = random.Random(7), 0
    for _ in range(WALLETS if wallet is SINGLE else WALLETS // 5):
        coins, payments, rate = a_wallet(draw)
        terms = Terms(wallet, rate, WalletPath(1, 0))
        try:
            draft = pay(terms, coins, payments)
        except NotEnough as short:
            assert short.missing_sats > 0
            continue
        paid += 1
        assert set(draft.coins) <= set(coins)
        checked(wallet, draft, rate)
    assert paid > WALLETS // 10


def test_what_is_missing_is_what_would_do() -> None:
    coins = [Coin(OutPoint(bytes(32), i), 10_000, WalletPath(0, i)) for i in range(3)]
    terms = Terms(SINGLE, 2_000, WalletPath(1, 0))
    with pytest.raises(NotEnough) as short:
        pay(terms, coins, [Payment(FRIEND, 40_000)])
    more = Coin(
        OutPoint(bytes(32), 9),
        short.value.missing_sats + terms.fee(2, []) - terms.fee(1, []),
        WalletPath(0, 9),
    )
    assert pay(terms, [*coins, more], [Payment(FRIEND, 40_000)]).change_sats == 0


def test_everything_leaves_without_change() -> None:
    coins = [Coin(OutPoint(bytes(32), i), 10_000, WalletPath(0, i)) for i in range(3)]
    draft = send_all(Terms(SINGLE, 1_000, WalletPath(1, 0)), coins, FRIEND)
    checked(SINGLE, draft, 1_000)
    assert draft.change_sats == 0
    with pytest.raises(NotEnough):
        send_all(Terms(SINGLE, 1_000_000, WalletPath(1, 0)), coins, FRIEND)


def test_a_recovery_leaf_brings_its_lock() -> None:
    heir = Leaf("heir", (key(9),), older=144)
    wallet = PublicWallet(Network.REGTEST, key(0), recovery_leaves=(heir,))
    coins = [Coin(OutPoint(bytes(32), 0), 100_000, WalletPath(0, 0))]
    draft = send_all(Terms(wallet, 1_000, WalletPath(1, 0), heir), coins, FRIEND)
    spend = read_spend(draft.psbt, wallet, leaf=heir)
    assert spend.inputs[0].sequence == 144
    assert draft.vsize == spend.most_vsize


@pytest.mark.parametrize(
    ("script", "sats"),
    [("76a914" + "11" * 20 + "88ac", 546), ("a914" + "11" * 20 + "87", 540), ("0014" + "11" * 20, 294),
     ("0020" + "11" * 32, 330), ("5120" + "11" * 32, 330)],
)  # fmt: skip
def test_dust_is_what_bitcoin_core_calls_so(script, sats):
    assert least_sats(bytes.fromhex(script)) == sats
