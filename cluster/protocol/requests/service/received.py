"""Makes the wallet service's results safe to show on another device, since the first device may lie."""

from __future__ import annotations

from typing import Any

from msgspec import Struct
from msgspec.structs import asdict, replace

from cluster.errors import one_line
from cluster.protocol.requests.service.bounds import MAX_SATS
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.wallet_results import Balance, Utxo
from cluster.protocol.wallets.charter import Charter

__all__ = ["checked_balance", "checked_coin", "escaped"]

_LEAF_TIMES = range(2**39)


def escaped(value: Any) -> Any:
    """Return a result with all its texts as one printable line each, and without a payee's message that is not due."""
    if isinstance(value, str):
        return value if value.isprintable() else one_line(value)
    if isinstance(value, tuple):
        return tuple(map(escaped, value))
    if not isinstance(value, Struct):
        return value
    fields = {name: escaped(field) for name, field in asdict(value).items()}
    if isinstance(value, PaymentInfo) and (texts := fields["payee_texts"]):
        fields["payee_texts"] = texts.shown(is_paid=bool(value.invoice and value.invoice.preimage))
    return type(value)(**fields)


def checked_balance(balance: Balance, charter: Charter) -> Balance:
    """Return a balance with the wallet's name from this device's charter, and only the warnings that fit that."""
    leaves = {leaf.name: leaf for leaf in charter.leaves}
    warnings = tuple(
        replace(warning, is_relative=bool(leaves[warning.leaf].older))
        for warning in balance.leaf_warnings
        if warning.leaf in leaves and warning.opens_time in _LEAF_TIMES
        if 0 <= warning.open_sats <= warning.sats <= MAX_SATS
    )
    return replace(balance, wallet=charter.name, leaf_warnings=warnings)


def checked_coin(coin: Utxo, charter: Charter) -> Utxo:
    """Return a coin with only the openings that fit this device's charter."""
    names = {leaf.name for leaf in charter.leaves}
    leaves = tuple(opens for opens in coin.leaves if opens.leaf in names and opens.opens_time in _LEAF_TIMES)
    return replace(coin, leaves=leaves)
