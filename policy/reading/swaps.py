"""Parsers for `limits.swaps` and for the `swap` key of a test case."""

from __future__ import annotations

from policy.profile.cases import CaseSwap
from policy.profile.swap_limits import BLOCK_MS, SwapLimits
from policy.profile.tree import Fields, Node, ProfileError, need_flag
from policy.profile.units import COUNT, DURATION, SATS, SHARE

_UNITS = {"fee": SATS, "fee_share": SHARE, "timeout": DURATION, "open": COUNT}
_MOST_OPEN = 10_000


def read_swap_limits(node: Node | None) -> SwapLimits | None:
    """Parse `limits.swaps`, which must set all four limits. Return None if it is absent."""
    if node is None:
        return None
    fields = Fields(node, tuple(_UNITS))
    hint = "write all four, such as `swaps: {fee: 2_000sat, fee_share: 1%, timeout: 14d, open: 3}`"
    fee, share, timeout, max_open = (unit.read(fields.need(key, hint)) for key, unit in _UNITS.items())
    return SwapLimits(fee, share, timeout, max_open, node.line)


def read_case_swap(node: Node | None) -> CaseSwap:
    """Parse a test case's `swap`: any of `{fee: 400sat, timeout: 7d, open: 2, expired: true, twice: true}`."""
    if node is None:
        return CaseSwap()
    fields = Fields(node, ("fee", "timeout", "open", "expired", "twice"))

    def number(key: str) -> int:
        return 0 if (found := fields.get(key)) is None else _UNITS[key].read(found)

    def flag(key: str) -> bool:
        return (found := fields.get(key)) is not None and need_flag(found)

    if number("open") > _MOST_OPEN:
        raise ProfileError(
            node.line,
            fields.path("open"),
            f"too many open swaps in this test case; write at most {_MOST_OPEN:_}",
        )
    return CaseSwap(
        number("fee"), number("timeout") or BLOCK_MS, flag("expired"), number("open"), flag("twice")
    )
