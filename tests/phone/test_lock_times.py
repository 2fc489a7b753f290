"""The request screen warns of a lock time only if it may be in the future."""

import pytest
from worlds.spends import STRANGER

from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

pytestmark = pytest.mark.slow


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
