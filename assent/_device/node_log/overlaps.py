"""Compares a transaction with the signed ones before it, of which it may repeat one or replace some."""

from __future__ import annotations

from collections import Counter

from msgspec import Struct

from assent._device.node_log.scratch import Scratch
from assent._device.node_log.trail import Overlap
from taproot import Spend

__all__ = ["Overlaps"]


class _Signed(Struct):
    """A signed transaction, with the first request for it that was signed."""

    request_id: bytes
    coins: list[bytes]
    paid_sats: dict[bytes, int]


class Overlaps:
    """The signed transactions in the records so far."""

    def __init__(self, scratch: Scratch) -> None:
        self._signed = scratch.table("signed", _Signed)
        self._spent = scratch.table("spent", bytes)
        """By coin, the txid of the last signed transaction that spends it."""

    def of(self, request_id: bytes, spend: Spend) -> Overlap:
        """Return how a request's transaction relates to those that are signed."""
        coins = _coins(spend)
        txids = tuple(dict.fromkeys(filter(None, map(self._spent.get, coins))))
        if not txids:
            return Overlap()
        if (same := self._signed.get(spend.txid)) is not None and same.request_id != request_id:
            return Overlap(repeats=same.request_id)
        replaces = tuple(txid for txid in txids if txid != spend.txid)
        earlier = self._signed.get(replaces[0]) if len(replaces) == 1 else None
        return Overlap(replaces=replaces, is_bump=earlier is not None and _bumps(spend, earlier))

    def add(self, request_id: bytes, spend: Spend) -> None:
        """Take a signed transaction that repeats none."""
        coins = _coins(spend)
        self._signed.put(spend.txid, _Signed(request_id, coins, _paid_sats(spend)))
        for coin in coins:
            self._spent.put(coin, spend.txid)


def _bumps(spend: Spend, earlier: _Signed) -> bool:
    """Return True if the same payees get no more. Without all of the earlier coins, two bumps could both be mined."""
    paid_sats = _paid_sats(spend)
    return (
        paid_sats.keys() == earlier.paid_sats.keys()
        and all(sats <= earlier.paid_sats[payee] for payee, sats in paid_sats.items())
        and set(_coins(spend)).issuperset(earlier.coins)
    )


def _coins(spend: Spend) -> list[bytes]:
    return [coin.outpoint.txid + coin.outpoint.vout.to_bytes(4, "big") for coin in spend.inputs]


def _paid_sats(spend: Spend) -> dict[bytes, int]:
    paid_sats = Counter[bytes]()
    for output in spend.outputs_to_others:
        paid_sats[output.payee] += output.amount_sats
    return dict(paid_sats)
