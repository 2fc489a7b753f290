"""The letters around a device without network: what is carried to it and back, and what others prepare for it."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.signing import MAX_FINAL_BYTES, OrderEntry
from cluster.messages.types import MAX_NODES, Bytes32, Bytes66, Count, Millis, SignedMessage

ROUND_TRIP_MS = 7 * 24 * 3_600_000
"""How long a bundle is good at most."""

MAX_QUORUMS = 64
"""For so many quorums a device signs in one visit."""

MAX_POOL = 1024
"""The most nonces that are made ahead for one wallet."""

MAX_LISTED = 16
"""The most changes of policy, or open requests, that one letter names."""

MAX_CARRIED = 512
"""The most letters of one sort in a bundle or an answer."""

_LATEST_MS = 2**43
"""The year 2248: a bundle's time goes into records, also as a count of minutes."""

Messages = Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_CARRIED)]
Participants = Annotated[tuple[Count, ...], Meta(max_length=MAX_NODES)]
Identities = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)]


class Reserve(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A bundle is made for this offline node: what has a node to tell it, about the header's request if any?"""

    node: Bytes32


class ChangeSeen(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """For how long a node has known of a change of the offline node's policy, and what its owner said to it."""

    change_id: Bytes32
    known_ms: Millis
    consent: SignedMessage | None


class Reserved(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's word to an offline one, under one signature, so that no part of it can be left out.

    `entry` is its approval, with nonces that it keeps until the request expires. `statement` is the furthest that it
    has heard the offline node say of its own records.
    """

    node: Bytes32
    entry: OrderEntry | None
    statement: SignedMessage | None
    changes: Annotated[tuple[ChangeSeen, ...], Meta(max_length=MAX_LISTED)]


class Pool(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Public nonces that an offline node made ahead for the header's wallet; the newest has the highest `place`.

    That is the lineage and height of its records.
    """

    place: tuple[Count, Millis]
    pubnonces: Annotated[tuple[Bytes66, ...], Meta(min_length=1, max_length=MAX_POOL)]


class Quorum(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Who would sign with the offline node; of several offline ones, each with its first number `drawn`."""

    online: Participants
    drawn: Annotated[tuple[tuple[Count, Count], ...], Meta(max_length=MAX_NODES)] = ()


class Bundle(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """All that an offline node needs for one visit: the coordinator's `letters`, and each online node's Reserved.

    `pools` are those of the other offline nodes of the `quorums`, and `pool` is the digest of its own. With a `drill`
    it is to show that its shares sign.
    """

    made_at_ms: Annotated[int, Meta(ge=0, le=_LATEST_MS)]
    letters: Messages
    reserved: Messages
    quorums: Annotated[tuple[Quorum, ...], Meta(max_length=MAX_QUORUMS)] = ()
    pools: Messages = ()
    pool: Bytes32 | None = None
    drill: Bytes32 | None = None


class SignedOffline(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An offline node's part in one session: its Nonces and PartialSignatures, which both name that session."""

    signers: Participants
    nonces: SignedMessage
    psigs: SignedMessage


class Drilled(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An offline node's partial signature of a drill's challenge, for one wallet."""

    wallet_id: Bytes32
    pubnonce: Bytes66
    psig: Bytes32


class BundleAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """All that an offline node says after a visit; `verdict` and `signed` are about the header's request."""

    letters: Messages
    verdict: SignedMessage | None = None
    signed: Annotated[tuple[SignedOffline, ...], Meta(max_length=MAX_QUORUMS)] = ()
    drilled: Annotated[tuple[Drilled, ...], Meta(max_length=1024)] = ()


class BundleAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A device hands in an `answer`, or asks for a bundle: for the first of `nodes`, which signs with the others.

    Without nodes the coordinator finds the one that is offline. `request` is how the id of a request begins.
    """

    nodes: Identities = ()
    request: Annotated[str, Meta(max_length=64, pattern=r"^[0-9a-f]*\Z")] = ""
    drill: Bytes32 | None = None
    answer: SignedMessage | None = None


class Outcome(StrEnum):
    """What came of a BundleAsk."""

    READY = "ready"
    TAKEN = "taken"
    FINAL = "final"
    AWAITED = "awaited"
    REFUSED = "refused"
    ENDED = "ended"
    NONCES_LOST = "nonces-lost"
    POOL_SHORT = "pool-short"
    TOO_LARGE = "too-large"
    WHICH_NODE = "which-node"
    UNKNOWN = "unknown"
    SENSELESS = "senseless"


class BundleTold(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's word on a BundleAsk: the `nodes` that it concerns or awaits, and which requests are `open`."""

    outcome: Outcome
    nodes: Identities = ()
    bundle: SignedMessage | None = None
    open: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_LISTED)] = ()
    transaction: Annotated[bytes, Meta(max_length=MAX_FINAL_BYTES)] = b""
