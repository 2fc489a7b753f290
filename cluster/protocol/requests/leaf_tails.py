"""How the wallet service tells other devices when recovery leaves open: in the tails of a balance and of a coin."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.messages.tails import COIN_OPENINGS, LEAF_WARNINGS, TAIL_REVISION
from cluster.protocol.requests.list_payloads import CoinShown
from cluster.protocol.requests.wallet_payloads import Funds
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.leaf_locks import LeafOpening
from cluster.protocol.wallets.leaf_warnings import LeafWarning

__all__ = ["openings_in", "warnings_in", "with_openings", "with_warnings"]

_MAX_SATS = 21 * 10**14
_MAX_TIME_S = 1 << 39


def with_warnings(funds: Funds, charter: Charter, warnings: Iterable[LeafWarning]) -> Funds:
    """Return a balance for another device with these warnings."""
    names = [leaf.name for leaf in charter.leaves]
    rows = tuple((names.index(each.leaf), each.sats, each.open_sats, each.opens_time) for each in warnings)
    return LEAF_WARNINGS.put(funds, rows, [TAIL_REVISION]) if rows else funds


def warnings_in(funds: Funds, charter: Charter) -> tuple[LeafWarning, ...]:
    """Return the valid warnings in a balance from another device."""
    return tuple(
        LeafWarning(charter.leaves[index].name, total, open_sats, time_s, bool(charter.leaves[index].older))
        for index, total, open_sats, time_s in LEAF_WARNINGS.get(funds) or ()
        if _is_valid(charter, index, time_s) and 0 <= open_sats <= total <= _MAX_SATS
    )


def with_openings(coin: CoinShown, charter: Charter, openings: Iterable[LeafOpening]) -> CoinShown:
    """Return a coin for another device with the times at which the leaves open for it."""
    names = [leaf.name for leaf in charter.leaves]
    rows = tuple((names.index(each.leaf), each.is_open, each.opens_time) for each in openings)
    return COIN_OPENINGS.put(coin, rows, [TAIL_REVISION]) if rows else coin


def openings_in(coin: CoinShown, charter: Charter) -> tuple[LeafOpening, ...]:
    """Return the valid openings of a coin from another device."""
    return tuple(
        LeafOpening(charter.leaves[index].name, is_open, time_s)
        for index, is_open, time_s in COIN_OPENINGS.get(coin) or ()
        if _is_valid(charter, index, time_s)
    )


def _is_valid(charter: Charter, index: int, time_s: int) -> bool:
    return 0 <= index < len(charter.leaves) and 0 <= time_s < _MAX_TIME_S
