"""The host's unverified list of all receipts and payments of a wallet, for the books of its clients."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from lightning.log.steps import MAX_STEPS
from lightning.values import U63, Bytes32, Msat, Value

PAGE = 128
"""A page ends with the record that fills it. One record can end `MAX_STEPS` payments."""


class ListedMovement(Value, frozen=True):
    """A receipt with its `preimage`, or a payment with its `request_id`.

    Attributes:
        msat: the invoice's amount.
        total_msat: what arrived, or what left with the fee.
        member: the name of whoever made the invoice or the payment, or "" if the host does not know that.
        note: a receipt's route and comment, or its description if the asking client wrote that.
    """

    payment_hash: Bytes32
    at_ms: U63
    msat: Msat
    total_msat: Msat
    member: Annotated[str, Meta(max_length=64)] = ""
    note: Annotated[str, Meta(max_length=639)] = ""
    preimage: Bytes32 | None = None
    request_id: Bytes32 | None = None


class MovementCursor(Value, frozen=True):
    """The place after `height` records of a host's record log, which then had `hash`. It is at the time `at_ms`."""

    height: U63 = 0
    hash: Annotated[bytes, Meta(max_length=32)] = b""
    at_ms: U63 = 0


class AskMovements(Value, frozen=True, tag="ask-movements"):
    """Asks a present or former host for the next receipts and payments of all members."""

    after: MovementCursor


class MovementPage(Value, frozen=True):
    """Movements of a host's list, with the cursor after them. A page may be empty although the list `has_more`."""

    movements: Annotated[tuple[ListedMovement, ...], Meta(max_length=PAGE + MAX_STEPS)]
    after: MovementCursor
    has_more: bool = False
