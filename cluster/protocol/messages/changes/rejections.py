"""The body of an approver's rejection, which is a statement on the board."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Millis

MAX_PAYEES = 256
"""The most payees in one rejection. A larger batch takes several."""

PAYEE_HASH_BYTES = 8
"""A collision only makes one more payee need the approver."""

PayeeHash = Annotated[bytes, Meta(min_length=PAYEE_HASH_BYTES, max_length=PAYEE_HASH_BYTES)]
Sats = Annotated[int, Meta(ge=0, le=2**53)]


class Rejected(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What the approver's device has parsed of the request whose id is the statement's subject.

    `payments` has the hash of each payee with the sats, or for a proof that of its text. `said_at_ms` places the
    rejection among her approvals on a screen.
    """

    spend_id: Bytes32
    psbt_id: Bytes32
    said_at_ms: Millis
    payments: Annotated[tuple[tuple[PayeeHash, Sats], ...], Meta(max_length=MAX_PAYEES)]
