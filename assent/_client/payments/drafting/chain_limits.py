"""Bitcoin Core's limits on a chain of unconfirmed transactions, as far as the wallet's own transactions show them.

A payee's transactions count too, but the wallet does not see them. A broadcast that they block is repeated later.
"""

from __future__ import annotations

from collections.abc import Collection

from assent._client.payment_state.machine import PaymentState

__all__ = ["MAX_ANCESTORS", "MAX_CHAIN_VSIZE", "has_room"]

MAX_ANCESTORS = 24
"""The most unconfirmed ancestors of a new transaction. Before version 31, Core relays chains of up to 25."""

MAX_CHAIN_VSIZE = 101_000
"""The most vbytes of a new transaction and its unconfirmed ancestors together."""

_SMALLEST_VSIZE = 111
"""A key path spend of one coin to one Taproot output."""


def has_room(state: PaymentState, ancestors: Collection[bytes], vsize: int = _SMALLEST_VSIZE) -> bool:
    """Return True if a mempool with these unconfirmed transactions takes a descendant of `vsize` vbytes."""
    if not ancestors:
        return True
    ancestors_vsize = sum(attempt.record.vsize for attempt in filter(None, map(state.attempt, ancestors)))
    return len(ancestors) <= MAX_ANCESTORS and ancestors_vsize + vsize <= MAX_CHAIN_VSIZE
