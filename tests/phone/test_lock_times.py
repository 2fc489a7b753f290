"""The request screen warns of a lock time only if it may be in the future."""

import pytest
from handset.reports import NOW_S
from msgspec import to_builtins
from worlds.spends import STRANGER

from cluster.protocol.wallets.leaf_warnings import LeafWarning
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


@pytest.mark.parametrize(
    ("reported", "by_clock", "text"),
    [
        (1_106, None, "reached according to"),
        (674, None, "for about 3 days, until block"),
        (0, None, "cannot tell how far away"),
        (1_106, 52_560, "for about 365 days, until block"),
    ],
    ids=["reached", "ahead", "unknown", "false-height"],
)
def test_a_lock_is_red_only_if_it_may_be_ahead(handler, looked, monkeypatch, reported, by_clock, text):
    monkeypatch.setattr("policy.profile.spend_words.blocks_ahead", lambda *_: by_clock)  # as on mainnet
    at = handler()
    at.worker.acts["holdings"] = lambda **_: {"height": reported}
    coins = [Coin(OutPoint(bytes([7]) * 32, 0), 300_500, WalletPath(0, 0))]
    payments = [Payment(STRANGER, 300_000)]
    at.asks(psbt=build_psbt(at.wallet.public, coins=coins, payments=payments, fee_sats=500, locktime=1_106))
    at.phone.reads(text)
    assert at.phone.run("Boolean(document.querySelector('main .bad'))") == ("reached" not in text)
    looked(at.phone, f"lock-{reported}-{by_clock}")


def test_the_home_screen_warns_of_a_recovery_leaf_that_is_open(handler, looked):
    warning = LeafWarning("alone", 900_000, 900_000, NOW_S, is_relative=True)
    listed = [to_builtins(warning) | {"commands": warning.commands("savings")}]
    held = {"at_ms": NOW_S * 1000, "height": 9, "available_sats": 900_000, "leaf_warnings": listed}
    at = handler()
    at.worker.acts["holdings"] = lambda **_: held
    at.phone.reads("The keys of the recovery leaf “alone” can spend")
    looked(at.phone, "leaf-open")
