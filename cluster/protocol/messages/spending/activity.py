"""Messages with which a coordinator shows who has answered a request, and what a wallet's other clients are paying."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.changes.board import SignedStatement
from cluster.protocol.messages.spending.signing import Final
from cluster.protocol.messages.status import AirGap
from cluster.protocol.messages.types import MAX_NODES, Bytes32, Millis, SignedMessage

MAX_ENTRIES = 64
"""The most requests in one Activity message."""

MAX_VOTES = MAX_NODES
"""The most verdicts, and the most approvers' replies, in one entry."""


class ActivityQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's query for the other clients' requests for a wallet, from the first whose id is above `after`.

    With `own`, it asks for this client's own requests that are older than `after`, newest first.
    """

    after: Bytes32
    own: bool = False


class ActivityEntry(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One request with the nodes' signed verdicts, the approvers' signed approvals and, once signed, its transaction.

    `request` is omitted for a receiver that already has it. `rejections` are only shown, and never stored or applied.
    """

    request_id: Bytes32
    request: SignedMessage | None
    verdicts: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_VOTES)]
    replies: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_VOTES)]
    final: Final | None
    rejections: Annotated[tuple[SignedStatement, ...], Meta(max_length=MAX_VOTES)] = ()


class Activity(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's list of requests for a wallet. Only the signed messages and signatures in it are trustworthy.

    A reply to an ActivityQuery is ordered by request id, and `more` says that another page follows. Without a
    query, it holds the answers to the one request that the header names. `seen_ms` has, for each of a
    client's own requests, when the coordinator stored it.
    """

    entries: Annotated[tuple[ActivityEntry, ...], Meta(max_length=MAX_ENTRIES)]
    more: bool
    seen_ms: Annotated[tuple[Millis, ...], Meta(max_length=MAX_ENTRIES)] = ()
    air_gap: AirGap | None = None
