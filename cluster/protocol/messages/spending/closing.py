"""The codes that end a signing request early, and the bodies of a node's statements about its refusals."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Bytes32, SignedMessage

WITHDRAWN = "request-withdrawn"
"""The code with which a request is closed when its client no longer wants it signed."""

REFUSED_BY_OTHERS = "request-refused"
"""The code with which a node closes a request because the refusals of other nodes leave no quorum."""

PAYMENT_PAID, PAYMENT_FAILED = "payment-paid", "payment-failed"
"""The codes that close the request of a payment through channels, which never has a signed transaction."""


class Refused(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a refusal covers: a request's PSBT, and each payee with its amount in sats.

    For a proof, `psbt_id` repeats `spend_id`, and the only payee is the id of its text.
    """

    request_id: Bytes32
    spend_id: Bytes32
    psbt_id: Bytes32
    payments: tuple[tuple[bytes, Annotated[int, Meta(ge=0, le=2**53)]], ...]


class Refusal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node refuses a request. The statement's subject is the spend id, or the id of a proof's text.

    `is_judged` is False if neither policy nor owner refused, as for a suspended client. `verdict` is what a
    coordinator shows to clients and approvers, who read no refusals.
    """

    refused: Refused
    is_judged: bool
    verdict: SignedMessage


class CloseRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's withdrawal of the request that the header names. Only stored records contain it."""


class CloseRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's proof that a request of `client` has ended. Only stored records contain it."""

    client: Bytes32
    close: SignedMessage | None
    refusals: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_NODES)]


class CloseReceipt(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A reply to the closing of a request of `client`. Only stored records contain it."""

    client: Bytes32
