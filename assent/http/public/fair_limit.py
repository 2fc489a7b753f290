"""Limits the invoices of each route and caller. In a flood, those who have had few go first."""

from __future__ import annotations

from collections import Counter
from ipaddress import ip_address

from assent.http.limits import RateLimit

__all__ = ["FairLimit"]

_HALVED_EVERY = 4_096


class FairLimit:
    """The more invoices a caller and its network have had lately, the more of a route's bucket it must leave."""

    def __init__(self, per_second: int) -> None:
        self._by_route, self._by_caller = RateLimit(per_second), RateLimit(per_second // 10)
        self._had, self._count = Counter[bytes](), 0

    def count(self, route: str, forwarded_for: str) -> None:
        """Count an invoice for the last address in the header. Raise UsageError if it must wait."""
        caller, network = _prefixes(forwarded_for.rpartition(",")[2].strip())
        had = self._had[caller] + self._had[network] / 8
        self._by_caller.count(caller)  # first, so that its refusals take nothing from other callers
        self._by_route.count(route, spare=0.75 * had / (had + 4))
        self._had.update((caller, network))
        self._count += 1
        if self._count % _HALVED_EVERY == 0:
            self._had = Counter({key: count // 2 for key, count in self._had.items() if count > 1})


def _prefixes(text: str) -> tuple[bytes, bytes]:
    """Return an IPv4 address and its /24, or an IPv6 /48, which one customer may have, and its /32."""
    try:
        address = ip_address(text)
    except ValueError:
        return b"", b""
    packed = (getattr(address, "ipv4_mapped", None) or address).packed
    return (packed, packed[:3]) if len(packed) == 4 else (packed[:6], b"6" + packed[:4])
