"""Checks what the wallet service reports about recovery leaves against the device's own copy of the charter."""

from __future__ import annotations

from cluster.protocol.requests.list_payloads import CoinShown
from cluster.protocol.requests.wallet_payloads import Funds
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.leaf_locks import LeafOpening
from cluster.protocol.wallets.leaf_warnings import LeafWarning

__all__ = ["openings_in", "warnings_in"]


def warnings_in(funds: Funds, charter: Charter) -> tuple[LeafWarning, ...]:
    """Return the valid warnings in a balance from another device."""
    leaves = {leaf.name: leaf for leaf in charter.leaves}
    return tuple(
        LeafWarning(shown.leaf, shown.sats, shown.open_sats, shown.opens_time, bool(leaves[shown.leaf].older))
        for shown in funds.leaf_warnings
        if shown.leaf in leaves and shown.open_sats <= shown.sats and shown.opens_time >= 0
    )


def openings_in(coin: CoinShown, charter: Charter) -> tuple[LeafOpening, ...]:
    """Return the valid openings of a coin from another device."""
    names = {leaf.name for leaf in charter.leaves}
    return tuple(
        LeafOpening(shown.leaf, shown.is_open, shown.opens_time)
        for shown in coin.leaves
        if shown.leaf in names and shown.opens_time >= 0
    )
