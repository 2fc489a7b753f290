"""A member's records about the payments that it has approved through a wallet's channels."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.kinds import Bytes32, Count, Millis
from cluster.protocol.records.log import Body

_Sats = Annotated[int, Meta(ge=0, le=2**62)]
_Name = Annotated[str, Meta(max_length=500)]


class BookingRecord(Body, frozen=True):
    """The base class of these records."""


class PaymentBooked(BookingRecord, frozen=True):
    """A member approved a payment, and charged `sats` and the fee cap to its budgets. A later one replaces it.

    `payment` is the encoded payment that its verdict signs, and `beside` the members that the verdict demands.
    `is_by_all` is True if no quorum can do without any member. `asked` is as in `SignedRecord`. `lent` marks a loop
    out that counts against `channels.loop_out`, and against no budget.
    """

    request_id: Bytes32
    spend_id: Bytes32
    payment_hash: Bytes32
    payment: bytes
    beside: tuple[Count, ...]
    is_by_all: bool
    budget_ms: Millis
    payee: bytes
    sats: _Sats
    fee_sats: _Sats
    initiator: _Name
    height: Count | None
    grant: bytes
    intent: bytes
    asked: bool = False
    lent: bool = False


class PaymentsEnded(BookingRecord, frozen=True):
    """Booked payments ended. Each has its request id, its hash, and what left the wallet, or None if it failed."""

    ends: tuple[tuple[Bytes32, Bytes32, _Sats | None], ...]


class PaymentsRolledUp(BookingRecord, frozen=True):
    """The payments that succeeded between the last two snapshots, as rows of `policy.budget.tally.Paid`."""

    rows: tuple[tuple[Millis, bytes, _Name, bytes, bool, _Sats, _Sats, Count], ...]
    asked: bool = False
