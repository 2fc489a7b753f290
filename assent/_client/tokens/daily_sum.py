"""Counts what a connection has used of its daily sum."""

from __future__ import annotations

from assent._client.payment_state.ledger import Ledger
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["left_today_msat", "renewal_trouble"]

_DAY_MS, _AFTER_TIP_S = 86_400_000, 7_200

_USED = """
SELECT coalesce(sum(msat), 0) FROM (
    SELECT msat FROM app_charge WHERE token = ?1 AND ended_ms > ?2 UNION ALL
    SELECT msat FROM channel_payment c CROSS JOIN app_charge USING (payment)
    WHERE stage > 0 AND stage IN (1, 2) AND c.token = ?1
)
"""


def left_today_msat(ledger: Ledger, token: TokenRecord) -> int:
    """Return what a connection may still spend, fee caps included.

    An open payment counts with its fee cap, however old it is. What it cost counts for 24 hours from its proven end.
    """
    app, now_ms = token.app, ledger.now_ms()
    if (tip_s := ledger.synced_s) != 0:  # a clock that jumps ahead must not start a new day
        now_ms = min(now_ms, 1000 * ((tip_s or 0) + _AFTER_TIP_S))
    return max(0, 1000 * app[1] - ledger.book.scalar(_USED, token.id, now_ms - _DAY_MS)) if app else 0


def renewal_trouble(ledger: Ledger) -> str:
    """Return why daily sums do not renew and what to do about it, or "" if they do."""
    if (tip_s := ledger.synced_s) == 0 or ledger.now_ms() <= 1000 * ((tip_s or 0) + _AFTER_TIP_S):
        return ""
    return (
        "daily sums do not renew, since this client has seen no block of the last 2 hours; check its clock, give it a "
        "working chain backend with `assent chain use URL`, and keep the wallet service running"
    )
