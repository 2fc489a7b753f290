# tier: quick
"""A device accepts a draft only if it pays what was entered, returns the rest as change, and keeps to the fee."""

import pytest
from worlds.spends import RESCUE, STRANGER
from worlds.world import World

from cluster.errors import ClusterError
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.requests.service.draft_checks import (
    check_bump,
    check_cancel,
    check_fee,
    check_payees,
    read_draft,
)
from taproot import OWN_INDEXES, Coin, OutPoint, Payment, WalletPath, build_psbt

ANN, BEN = Payment(STRANGER, 5_000), Payment(RESCUE, 7_000)


@pytest.fixture(scope="module")
def wallet():
    return World().make_wallet()


def draft(wallet, *paid, fee_sats=300, change=WalletPath(1, 0), vouts=(0,)):  # noqa: B008
    coins = [Coin(OutPoint(b"c" * 32, vout), 1_000_000, WalletPath(0, 0)) for vout in vouts]
    psbt = build_psbt(wallet.public, coins=coins, payments=paid, fee_sats=fee_sats, change=change)
    return read_draft(wallet, psbt, NO_ID).spend


def code_of(check, *arguments, **options):
    try:
        check(*arguments, **options)
    except ClusterError as error:
        return error.code
    return ""


def test_the_payees_and_amounts_must_be_those_entered(wallet):
    assert code_of(check_payees, draft(wallet, BEN, ANN), [ANN, BEN]) == ""
    for paid in (
        [ANN],
        [ANN, BEN, BEN],
        [ANN, Payment(RESCUE, 7_001)],
        [Payment(STRANGER, 7_000), Payment(RESCUE, 5_000)],
    ):
        assert code_of(check_payees, draft(wallet, *paid), [ANN, BEN]) == "draft-mismatch"


def test_a_sweep_has_one_payee_and_no_change(wallet):
    def sweep_to(script):
        return draft(wallet, Payment(script, 999_700), change=None)

    wanted = [Payment(STRANGER, 0)]
    assert code_of(check_payees, sweep_to(STRANGER), wanted, everything=True) == ""
    for spend in (sweep_to(RESCUE), draft(wallet, ANN)):
        assert code_of(check_payees, spend, wanted, everything=True) == "draft-mismatch"


def test_a_bump_that_is_called_a_sweep_cannot_give_the_change_to_the_payee(wallet):
    swept = draft(wallet, Payment(STRANGER, 999_100), fee_sats=900, change=None)
    sweep = draft(wallet, Payment(STRANGER, 999_700), change=None)
    assert code_of(check_bump, swept, sweep, everything=True) == ""
    assert code_of(check_bump, swept, draft(wallet, ANN), everything=True) == "draft-mismatch"


def test_a_stored_payment_with_distant_change_can_be_bumped_but_not_to_distant_change(wallet):
    distant = WalletPath(1, OWN_INDEXES)
    stored = draft(wallet, ANN, change=distant)
    assert code_of(check_bump, draft(wallet, ANN, fee_sats=900), stored) == ""
    for earlier in (stored, draft(wallet, ANN)):
        assert (
            code_of(check_bump, draft(wallet, ANN, fee_sats=900, change=distant), earlier) == "draft-mismatch"
        )


def test_a_cancellation_must_also_replace_a_stored_version_with_distant_change(wallet):
    stored = draft(wallet, ANN, change=WalletPath(1, OWN_INDEXES))
    bump = draft(wallet, ANN, fee_sats=900, vouts=(0, 1))
    cancel = draft(wallet, fee_sats=2_000, vouts=(1,))

    def seen(spend):
        return [bump] if spend is cancel else [stored, bump]

    assert code_of(check_cancel, cancel, bump.txid_hex, seen) == "draft-mismatch"


@pytest.mark.parametrize(
    ("fee_sats", "rate_kvb", "code"),
    [
        (310, 2_000, ""),
        (3_100, 2_000, "draft-fee-too-high"),
        (3_100, 0, ""),
        (900_000, 0, "draft-fee-too-high"),
    ],
)
def test_the_fee_keeps_to_the_rate(wallet, fee_sats, rate_kvb, code):
    assert code_of(check_fee, draft(wallet, ANN, fee_sats=fee_sats), rate_kvb) == code


def test_a_draft_that_is_no_psbt_of_the_wallet_is_rejected(wallet):
    assert code_of(read_draft, wallet, b"psbt", NO_ID) == "invalid-draft"


@pytest.mark.parametrize(
    ("vouts", "fee_sats", "code"),
    [
        ((0, 1), 301, ""),
        ((0, 1, 2), 301, ""),
        ((0,), 301, "draft-mismatch"),
        ((0, 2), 301, "draft-mismatch"),
        ((0, 1), 300, "draft-mismatch"),
    ],
)
def test_a_bump_keeps_every_coin_and_raises_the_fee(wallet, vouts, fee_sats, code):
    earlier = draft(wallet, ANN, vouts=(0, 1), fee_sats=300)
    assert code_of(check_bump, draft(wallet, ANN, vouts=vouts, fee_sats=fee_sats), earlier) == code


def test_a_bump_of_a_sweep_cannot_give_the_payee_another_coin(wallet):
    sweep = draft(wallet, Payment(STRANGER, 999_700), change=None)
    larger = draft(wallet, Payment(STRANGER, 1_999_100), fee_sats=900, change=None, vouts=(0, 1))
    assert code_of(check_bump, larger, sweep, everything=True) == "draft-mismatch"


@pytest.fixture(scope="module")
def spends(wallet):
    """A payment, its fee bump with a second coin, and drafts that claim to cancel it."""
    own = Payment(wallet.public.script(WalletPath(0, 0)), 5_000)
    return {
        "payment": draft(wallet, ANN),
        "bump": draft(wallet, ANN, fee_sats=900, vouts=(0, 1)),
        "cancellation": draft(wallet, own, fee_sats=2_000),
        "theft": draft(wallet, BEN, fee_sats=2_000),
        "of the added coin": draft(wallet, own, fee_sats=2_000, vouts=(1,)),
        "of another coin": draft(wallet, own, fee_sats=2_000, vouts=(2,)),
    }


@pytest.mark.parametrize(
    ("drafted", "cancelled", "code"),
    [
        ("cancellation", "bump", ""),
        ("theft", "bump", "draft-mismatch"),
        ("of the added coin", "bump", "draft-mismatch"),
        ("of another coin", "bump", "cancel-unverified"),
        ("cancellation", "cancellation", "cancel-unverified"),
        ("cancellation", None, "cancel-unverified"),
    ],
)
def test_a_cancellation_pays_nobody_and_conflicts_with_every_version(spends, drafted, cancelled, code):
    def seen(spend):
        coins = {coin.outpoint for coin in spend.inputs}
        recorded = (spends[name] for name in ("payment", "bump", "cancellation"))
        return [other for other in recorded if any(coin.outpoint in coins for coin in other.inputs)]

    assert code_of(check_cancel, spends[drafted], cancelled and spends[cancelled].txid_hex, seen) == code
