"""Warnings about unusual spends, as text and as JSON."""

from __future__ import annotations

import pytest
from profiles.harness import change, coin, output, spend

from policy.profile.spend_words import Earlier, Unusual, describe
from taproot import OLDER_IS_TIME, Network, Spend

FINAL, REPLACEABLE = 0xFFFFFFFF, 0xFFFFFFFD
OPEN = {"height": None, "until_ms": None, "coin_blocks": None, "coin_s": None}


def sequences(*found: int, **more: object) -> Spend:
    return spend(inputs=tuple(coin(i, sequence=one) for i, one in enumerate(found)), **more)


@pytest.mark.parametrize(
    ("about", "says", "locked"),
    [
        (sequences(REPLACEABLE, locktime=0), "", None),
        (sequences(FINAL, FINAL, locktime=3_000_000), "", None),
        (sequences(FINAL, REPLACEABLE, locktime=3_000_000), "until block 3_000_000: it", {"height": 3_000_000}),
        (
            sequences(REPLACEABLE, locktime=840_000, network=Network.MAINNET),
            "until block 840_000 (about April 2024): it",
            {"height": 840_000},
        ),
        (
            sequences(REPLACEABLE, locktime=1_893_456_000),
            "until 2030-01-01 00:00 UTC: it",
            {"until_ms": 1_893_456_000_000},
        ),
        (sequences(REPLACEABLE, 144, 6), "144 blocks old (about 24 hours)", {"coin_blocks": 144}),
        (sequences(144, version=1), "", None),
        (sequences(OLDER_IS_TIME + 3), "old enough (about 26 minutes)", {"coin_s": 1_536}),
    ],
)  # fmt: skip
def test_a_lock_is_named(about: Spend, says: str, locked: dict[str, int] | None) -> None:
    lines = [line for line in describe(about) if "locked until" in line]
    assert len(lines) == bool(says)
    assert says in "".join(lines)
    facts = Unusual.of(about).facts()
    assert facts["locked"] == (None if locked is None else OPEN | locked)


@pytest.mark.parametrize(
    ("fee_sats", "sent_sats", "says"),
    [
        (1_000, 500_000, None),
        (9_999, 20_000, None),  # a negligible amount
        (50_000, 500_000, None),
        (50_001, 500_000, "high"),  # more than a tenth
        (154 * 500, 900_000, None),
        (154 * 500 + 1, 900_000, "high"),
        (16, 500_000, None),
        (15, 500_000, "low"),
    ],
)
def test_an_odd_fee_is_named(fee_sats: int, sent_sats: int, says: str | None) -> None:
    about = spend(
        fee_sats=fee_sats,
        outputs=(output(0, sent_sats), change(amount=1_000_000 - sent_sats - fee_sats)),
        signed_vsize=154,
    )
    assert Unusual.of(about).facts()["unusual_fee"] == says
    assert sum("the fee is" in line for line in describe(about)) == (says is not None)


def test_a_replacement_is_named() -> None:
    earlier = Earlier(51_000, 1_000, "ab" * 32)
    assert "REPLACES the earlier spend abab" in describe(spend(), [earlier])[-1]
    assert "left the wallet" not in str(earlier)  # it may have been refused, or be unconfirmed
    found = {"txid": "ab" * 32, "leaving_sats": 51_000, "fee_sats": 1_000}
    assert Unusual.of(spend(), [earlier]).facts()["replaces"] == [found]
