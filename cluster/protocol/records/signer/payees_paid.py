"""A node's record of the payments that make an address known to its owner and to approvers."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.messages.types import Bytes32, Count
from cluster.protocol.records.journal import Coin, Sats
from cluster.protocol.records.log import Body

ROWS_PER_RECORD = 4
"""A batch takes several records, so that looking up one payee reads little."""


class PaidRow(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A payee, also written as `to`, got `sats` in all under a claimed `name`. It has now been paid `times`."""

    payee: bytes
    to: str
    sats: Sats
    name: str
    times: Count


class PayeesPaid(Body, frozen=True):
    """A payment that a person approved was signed. With `is_undone`, it was then replaced, stopped or has failed.

    Only the first record of a payment has its `outpoints`. For a payment through channels, that is its hash.
    """

    spend_id: Bytes32
    outpoints: tuple[Coin, ...]
    rows: tuple[PaidRow, ...]
    is_undone: bool
