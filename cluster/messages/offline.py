"""Messages for air-gapped signers: the bundle carried to the signer, its answer, and online nodes' contributions."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.signing import MAX_FINAL_BYTES, OrderEntry
from cluster.messages.types import MAX_NODES, Bytes32, Bytes66, Count, Millis, SignedMessage

ROUND_TRIP_MS = 7 * 24 * 3_600_000
"""The longest time for which a bundle for an air-gapped signer stays valid."""

MAX_QUORUMS = 64
"""The most alternative sets of co-signers for which an air-gapped signer signs a request in one round trip."""

MAX_POOL = 1024
"""The most nonces that an air-gapped signer generates in advance for one wallet."""

MAX_LISTED = 16
"""The most policy changes, or open requests, listed in one message."""

MAX_BUNDLED = 512
"""The most messages in one field of a bundle or its answer."""

_LATEST_MS = 2**43
"""The latest valid date of a bundle (the year 2248), so that the date fits the record fields that store it."""

Messages = Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_BUNDLED)]
Participants = Annotated[tuple[Count, ...], Meta(max_length=MAX_NODES)]
Identities = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)]


class Reserve(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's request that an online node contribute to a bundle for the air-gapped signer `node`. The
    header names the signing request, if there is one.
    """

    node: Bytes32


class ChangeSeen(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An online node's report on an air-gapped signer's policy change: how long ago it learned of it, and its reply."""

    change_id: Bytes32
    known_ms: Millis
    consent: SignedMessage | None


class Reserved(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An online node's part of a bundle for an air-gapped signer, signed whole so the coordinator can omit
    nothing.

    `entry` is the online node's approval, with nonces that it keeps until the request expires. `statement` is
    the air-gapped signer's latest signed log height and hash that this node has seen, for rollback detection.
    """

    node: Bytes32
    entry: OrderEntry | None
    statement: SignedMessage | None
    changes: Annotated[tuple[ChangeSeen, ...], Meta(max_length=MAX_LISTED)]


class Pool(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Public nonces that an air-gapped signer generated in advance for the wallet in the header.

    `place` is the (generation, height) of the signer's record log when it made the pool. The pool with the
    highest `place` is the newest.
    """

    place: tuple[Count, Millis]
    pubnonces: Annotated[tuple[Bytes66, ...], Meta(min_length=1, max_length=MAX_POOL)]


class Quorum(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A quorum offered to an air-gapped signer. `online` lists its online participants. If several signers are
    air-gapped, `drawn` gives for each of them the index of the first pre-generated nonce to use.
    """

    online: Participants
    drawn: Annotated[tuple[tuple[Count, Count], ...], Meta(max_length=MAX_NODES)] = ()


class Bundle(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The data carried to an air-gapped signer: the coordinator's messages and each online node's contribution.

    `pools` are the pre-generated nonces of the other air-gapped signers in `quorums`, and `pool` is the digest
    of the recipient's own. If `drill` is set, the recipient must make a test signature with each share.
    """

    made_at_ms: Annotated[int, Meta(ge=0, le=_LATEST_MS)]
    letters: Messages
    reserved: Messages
    quorums: Annotated[tuple[Quorum, ...], Meta(max_length=MAX_QUORUMS)] = ()
    pools: Messages = ()
    pool: Bytes32 | None = None
    drill: Bytes32 | None = None


class SignedOffline(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An air-gapped signer's signed Nonces and PartialSignatures messages for one signing session with `signers`."""

    signers: Participants
    nonces: SignedMessage
    psigs: SignedMessage


class Drilled(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An air-gapped signer's partial test signature for one wallet, which proves that its share still works."""

    wallet_id: Bytes32
    pubnonce: Bytes66
    psig: Bytes32


class BundleAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An air-gapped signer's output for one round trip. `verdict` and `signed` refer to the request in the header."""

    letters: Messages
    verdict: SignedMessage | None = None
    signed: Annotated[tuple[SignedOffline, ...], Meta(max_length=MAX_QUORUMS)] = ()
    drilled: Annotated[tuple[Drilled, ...], Meta(max_length=1024)] = ()


class BundleAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A device's request to a coordinator: accept an air-gapped signer's `answer`, or build a bundle for one.

    The bundle is for `nodes[0]`, and the other `nodes` are its co-signers. If `nodes` is empty, the coordinator
    picks the air-gapped signer. `request` is a hex prefix of a request id.
    """

    nodes: Identities = ()
    request: Annotated[str, Meta(max_length=64, pattern=r"^[0-9a-f]*\Z")] = ""
    drill: Bytes32 | None = None
    answer: SignedMessage | None = None


class Outcome(StrEnum):
    """The result of a BundleAsk."""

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


class BundleReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's reply to a BundleAsk. `nodes` are the nodes that the outcome is about, such as those
    still awaited, and `open` lists the ids of open requests.
    """

    outcome: Outcome
    nodes: Identities = ()
    bundle: SignedMessage | None = None
    open: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_LISTED)] = ()
    transaction: Annotated[bytes, Meta(max_length=MAX_FINAL_BYTES)] = b""
