"""The tags by which nodes recognise a client's tokens and payments, without learning their names or keys."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes16, Bytes32, SignedMessage

MAX_TAGS = 3_200
"""The most payments in one request. Each needs an output."""

MAX_EARLIER = 256
"""The most earlier spends that one request names."""

TAG_SIGNED = "payment-signed-before"
"""The code of a refusal because another spend was signed for one of the request's payments."""

TOKEN_REVOKED = "request-token-revoked"  # noqa: S105
TAG_WITHDRAWN = "request-payment-withdrawn"
"""The codes of a refusal because the request's client has signed a stop on one of its tags."""

TAG_BYTES = 16


class Tags(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a request is for: the id of the token that asked, if any, and the tag of each payment.

    `earlier` has the txids of the spends that the client knows it has requested for these payments before.
    """

    token: Bytes16 | None
    payments: Annotated[tuple[Bytes16, ...], Meta(max_length=MAX_TAGS)]
    earlier: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_EARLIER)]


class WithdrawnPayment(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The body of a stop on a payment's tag. By the payment's id its client tells whether its log has the stop."""

    payment: Bytes16


def subject_of(tag: bytes) -> bytes:
    """Return the subject of the statements that stop a token's id or a payment's tag."""
    return tag.ljust(32, b"\x00")


def tag_in(subject: bytes) -> bytes:
    """Return the tag that a statement with this subject stops."""
    return subject[:TAG_BYTES]


class EarlierRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's own signed request, because of which a node refuses the request that the header names."""

    request: SignedMessage
