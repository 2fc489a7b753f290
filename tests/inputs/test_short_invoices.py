"""An invoice that expires before the blocks that its fee is meant for."""

import pytest
from money.test_invoices import fresh, home, pocket, provider  # noqa: F401

# ruff: noqa: F811 -- fixtures


@pytest.mark.parametrize(
    ("minutes", "more", "rate_kvb", "is_warned"),
    [
        (12, (), 15_000, True),
        (12, ("--fee", "3sat/vB"), 3_000, True),
        (90, ("--within", "144"), 10_000, True),
        (90, (), 10_000, False),
    ],
)
def test_row_11_a_short_invoice_gets_a_warning_and_a_fee_for_the_blocks_left(
    pocket, provider, minutes, more, rate_kvb, is_warned
):
    pocket.node.paid = 10.0
    result = pocket("pay", fresh(expiry=60 * minutes), "--provider", provider.url, *more, fails=5)
    assert ("the coins stay locked until" in pocket.said) == is_warned
    assert result["payment"]["attempts"][0]["rate_kvb"] == rate_kvb
    assert result["payment"]["deadline_ms"] <= result["payment"]["created_ms"] + 60_000 * minutes
