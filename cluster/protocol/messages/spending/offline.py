"""Messages for exchanging bundles (files of requests and related data) with an air-gapped signer."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.changes.board import SignedStatement
from cluster.protocol.messages.changes.freezes import MAX_PASSED
from cluster.protocol.messages.changes.members import MAX_INVENTORY, Held, Link, Statement
from cluster.protocol.messages.oracles import MAX_ORACLES, BundledStatements
from cluster.protocol.messages.spending.signing import MAX_FINAL_BYTES, OrderEntry
from cluster.protocol.messages.types import MAX_NODES, Ack, Bytes32, Bytes66, Count, Millis, SignedMessage

ROUND_TRIP_MS = 7 * 24 * 3_600_000
"""The longest time for which a bundle for an air-gapped signer stays valid."""

MAX_QUORUMS = 64
"""The most alternative sets of co-signers for which an air-gapped signer signs a request in one round trip."""

MAX_LISTED = 16
"""The most policy changes, or open requests, listed in one message."""

MAX_BUNDLED = 512
"""The most messages in one field of a bundle or its answer."""

LATEST_MS = 2**43
"""The latest valid date of a bundle (the year 2248), so that the date fits the record fields that store it."""

MAX_ITEMS = 2048
"""The most links, or statements, in a bundle or its answer."""

Links = Annotated[tuple[Link, ...], Meta(max_length=MAX_ITEMS)]
Statements = Annotated[tuple[Statement, ...], Meta(max_length=MAX_ITEMS)]
Passed = Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_PASSED)]
Acks = Annotated[tuple[Ack, ...], Meta(max_length=MAX_NODES)]
Messages = Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_BUNDLED)]
Participants = Annotated[tuple[Count, ...], Meta(max_length=MAX_NODES)]
Identities = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)]


class Reserve(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's request for an online node's data to put in a file for the air-gapped signer `node`.

    If the file concerns a signing request, the header has its id.
    """

    node: Bytes32


class ChangeSeen(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An online node's view of an air-gapped signer's policy change: known for `known_ms`, or 0 if cancelled."""

    change_id: Bytes32
    known_ms: Millis


class Reserved(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The data that one online node adds to a bundle (file for an air-gapped signer).

    One signature covers it all, so the coordinator can omit nothing. `entry` is the node's approval and nonces,
    kept until the request expires. `statement` is the last record count that this node saw the air-gapped
    signer sign, which reveals whether that signer has since lost records.
    """

    node: Bytes32
    entry: OrderEntry | None
    statement: SignedMessage | None
    changes: Annotated[tuple[ChangeSeen, ...], Meta(max_length=MAX_LISTED)]


class Quorum(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One set of co-signers with which an air-gapped signer is asked to sign. `online` lists the online ones.

    If several signers are air-gapped, `nonces` has the `Nonces` that they have signed for this set so far.
    """

    online: Participants
    nonces: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_NODES)] = ()


PREFIX_BYTES = 8
"""How much of a statement's id is listed. A thief would need about 2**64 tries to hide another's statement."""

MAX_OMITTED = 4_096
MAX_CARRIED = 4_096

Prefixes = Annotated[bytes, Meta(max_length=PREFIX_BYTES * MAX_OMITTED)]
Carried = Annotated[tuple[SignedStatement, ...], Meta(max_length=MAX_CARRIED)]


class BundledBoard(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The board's statements in a bundle, and by the starts of their ids those that it leaves out.

    `omitted_own` has the recipient's own permits and facts. `has_more_stops` is True if `omitted_stops` has no room
    for a stop that the recipient has not confirmed.
    """

    statements: Carried = ()
    omitted_stops: Prefixes = b""
    omitted_own: Prefixes = b""
    has_more_stops: bool = False


class Bundle(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The file carried to an air-gapped signer, with messages from the coordinator and the online nodes.

    Attributes:
        offline: the air-gapped signers of every quorum, if there are several.
        drill: asks the recipient for a test signature with each share.
        statements: the proposals, votes and dealings of changes of members.
        omitted: the links and statements that the coordinator has but left out.
        freezes: the running freezes, of which the recipient only warns.
        wants_note: the coordinator lacks a note that the recipient signed under this release.
        others_acks: for each new wallet that waits only for the recipient, the other members' acknowledgements.
    """

    made_at_ms: Annotated[int, Meta(ge=0, le=LATEST_MS)]
    letters: Messages
    reserved: Messages
    quorums: Annotated[tuple[Quorum, ...], Meta(max_length=MAX_QUORUMS)] = ()
    offline: Participants = ()
    drill: Bytes32 | None = None
    links: Links = ()
    statements: Statements = ()
    omitted: Annotated[tuple[Held, ...], Meta(max_length=MAX_INVENTORY)] = ()
    freezes: Passed = ()
    wants_note: bool = False
    coin_statements: Annotated[tuple[BundledStatements, ...], Meta(max_length=MAX_ORACLES)] = ()
    others_acks: Annotated[tuple[Acks, ...], Meta(max_length=MAX_LISTED)] = ()
    board: BundledBoard = BundledBoard()


class SignedOffline(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An air-gapped signer's nonces and partial signatures for one possible set of `signers`."""

    signers: Participants
    nonces: SignedMessage
    psigs: SignedMessage


class HeldOffline(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The nonces with which a waiting air-gapped signer will sign for one possible set of `signers`."""

    signers: Participants
    nonces: SignedMessage


class Drilled(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An air-gapped signer's partial test signature for one wallet, which proves that its share still works."""

    wallet_id: Bytes32
    pubnonce: Bytes66
    psig: Bytes32


class BundleAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The file carried back from an air-gapped signer, with its verdict and signatures for the header's request.

    Attributes:
        lacked_stops: the stops that the bundle has left out and the signer lacks, as after a restore.
        names_oracles: the signer wants coin statements in its bundles.
        has_all_acks: the signer has completed a new wallet, and needs no further bundle for it.
        offline: the air-gapped signers that the bundle named.
        held: the nonces of a signer that waits for a second bundle. Its verdict comes only with its signatures.
    """

    letters: Messages
    verdict: SignedMessage | None = None
    signed: Annotated[tuple[SignedOffline, ...], Meta(max_length=MAX_QUORUMS)] = ()
    drilled: Annotated[tuple[Drilled, ...], Meta(max_length=1024)] = ()
    links: Links = ()
    statements: Statements = ()
    names_oracles: bool = False
    has_all_acks: bool = False
    board: Carried = ()
    lacked_stops: Prefixes = b""
    offline: Participants = ()
    held: Annotated[tuple[HeldOffline, ...], Meta(max_length=MAX_QUORUMS)] = ()


class BundleAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A request that a coordinator export a bundle (file for an air-gapped signer), or import the signer's
    `answer`.

    `nodes` lists the air-gapped signer, then its co-signers. If it is empty, the coordinator chooses. `request`
    selects a signing request by a hex prefix of its id. `coordinator` is the only one to ask, if any.
    """

    nodes: Identities = ()
    request: Annotated[str, Meta(max_length=64, pattern=r"^[0-9a-f]*\Z")] = ""
    drill: Bytes32 | None = None
    answer: SignedMessage | None = None
    coordinator: Bytes32 | None = None


class Outcome(StrEnum):
    """The result of asking a coordinator to export a file for an air-gapped signer, or to import the answer."""

    READY = "ready"
    TAKEN = "taken"
    FINAL = "final"
    NEXT_SIGNER = "next-signer"
    AWAITED = "awaited"
    REFUSED = "refused"
    ENDED = "ended"
    NONCES_LOST = "nonces-lost"
    TOO_LARGE = "too-large"
    WHICH_NODE = "which-node"
    UNKNOWN = "unknown"
    SENSELESS = "senseless"


class BundleReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's reply to an export or import for an air-gapped signer.

    `nodes` explains `outcome`, e.g. by listing the nodes yet to reply. `open` has the ids of open signing
    requests. If coin statements were sought for a payment's bundle, `nodes` has the signer, then the oracle of each
    statement in the bundle's order, and then the other oracles. With `next-signer`, it has the air-gapped signers,
    led by the one that needs the next bundle.
    """

    outcome: Outcome
    nodes: Identities = ()
    bundle: SignedMessage | None = None
    open: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_LISTED)] = ()
    transaction: Annotated[bytes, Meta(max_length=MAX_FINAL_BYTES)] = b""
