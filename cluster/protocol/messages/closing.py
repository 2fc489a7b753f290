"""Messages that end a signing request early: its client withdrew it, or refusals have left no quorum."""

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


class CloseRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's notice that it no longer wants its own request, which the header names, to be signed."""


class CloseRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's proof to a node that a request of `client` has ended.

    The proof is the client's signed CloseRequest, or else signed `refusals` that leave no quorum.
    """

    client: Bytes32
    close: SignedMessage | None
    refusals: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_NODES)]


class CloseReceipt(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's or node's reply that it has handled the closing of a request of `client`."""

    client: Bytes32
