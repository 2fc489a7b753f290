"""The bodies of records: what a node and a coordinator remember, one struct a kind.

`note` makes a record and `read` takes it apart again; both know the kind from the struct's name. Every body has
a time, `at_ms` on the wall clock. Nothing secret stands in a record unsealed.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.messages.codec import decode, encode
from cluster.messages.kinds import (
    Ack,
    Bytes32,
    Bytes64,
    Bytes66,
    Code,
    Count,
    Millis,
    Psig,
    SignedMessage,
    SignerPart,
    TaskSignatures,
)
from cluster.messages.policies import ProfileText
from cluster.records.changes import (
    ChangeAnswered,
    ChangeDelayed,
    ChangeEnded,
    ChangeHeard,
    ChangeListsProposed,
    ChangeProposed,
    ConsentRecord,
    Payees,
)
from cluster.records.clocks import BootRecord, ClockRecord, HourRecord, RecoveredRecord, SpendsMoved
from cluster.records.drills import DrillPassed, DrillSigned
from cluster.records.freezes import FreezeDelayed, FreezeHeard, FreezeIssued, FreezeMoved
from cluster.records.heads import LineageRecord, PeerDoubted, PeerHeads, PeerTrusted, QuarantineRecord
from cluster.records.held import SessionRecord, WalletHeld
from cluster.records.log import NO_WALLET, Body, Record
from cluster.records.offline import (
    KeygenDealt,
    OfflineHeard,
    OfflineRunRecord,
    PoolDrawn,
    PoolMoved,
    PoolRecord,
)
from cluster.records.shadows import ShadowEnded, ShadowListsRecord, ShadowRecord, ShadowSaid
from cluster.records.snapshots import SnapshotRecord
from cluster.records.sources import ChainFactsRecord, ChainSeen, SpentUnheard
from cluster.records.swaps import SwapLocked, SwapRecord

Sats = Annotated[int, Meta(ge=0, le=2**53)]
Text = Annotated[str, Meta(max_length=500)]
Coin = tuple[Bytes32, Annotated[int, Meta(ge=0, le=2**32 - 1)]]
"""An outpoint: txid in internal order, and output index."""


class RosterRecord(Body, frozen=True):
    """The owner compared the roster's words and accepted it; `network` is repeated for the eye."""

    roster: bytes


class PolicyRecord(Body, frozen=True):
    """The profile in force from here on, as the text the owner wrote, with the text of the one that it extends.

    Versions count from 1, for each wallet id; `previous` is the digest that held before (zeros: none), `policy_ms`
    when it took force by the policy clock, and `listed` since when each script has stood in one of its lists.
    """

    version: Count
    text: ProfileText
    base: ProfileText
    digest: Bytes32
    previous: Bytes32
    policy_ms: Millis
    listed: tuple[tuple[bytes, Millis], ...]


class PolicyListsRecord(PolicyRecord, frozen=True):
    """A profile in force that names files of payees: with their content, each digest and the packed list.

    There may be very many, so `listed` is empty: of all listed scripts in order `places` says by two bytes each which
    of `dates` it has.
    """

    payees: Payees
    dates: Annotated[tuple[Millis, ...], Meta(max_length=65_536)]
    places: bytes


class CharterRecord(Body, frozen=True):
    """A client proposed a wallet; the letter is kept as proof of who did."""

    request: SignedMessage
    charter: bytes


class CharterAnswered(Body, frozen=True):
    """The owner's answer to a proposed wallet."""

    charter_digest: Bytes32
    yes: bool


class KeygenStarted(Body, frozen=True):
    """The coordinator has every first message of this session (its own record; they are public)."""

    charter_digest: Bytes32
    session_id: Bytes32
    consents: tuple[SignedMessage, ...]
    messages: tuple[bytes, ...]


class KeygenSecond(Body, frozen=True):
    """A second message: a node's own, written before it leaves, or one the coordinator received."""

    charter_digest: Bytes32
    session_id: Bytes32
    participant: Count
    message: bytes


class KeygenFailed(Body, frozen=True):
    """The session ended without a key."""

    charter_digest: Bytes32
    session_id: Bytes32
    code: Code


class WalletRecord(Body, frozen=True):
    """A wallet's key exists: its charter, and the recovery data (sealed in a node, plain in a coordinator)."""

    charter: bytes
    recovery_data: bytes


class WalletBorn(Body, frozen=True):
    """A wallet that came from a backup was made then: no coin of it is older."""

    made_ms: Millis


class CopyConfirmed(Body, frozen=True):
    """The owner showed that a copy of the recovery data exists; the acknowledgement that followed."""

    ack: Ack


class WalletComplete(Body, frozen=True):
    """Every member acknowledged: addresses may be shown."""

    acks: tuple[Ack, ...]


class AddressRecord(Body, frozen=True):
    """A client handed out a receiving address: its index, so that the next one is another."""

    index: Count


class RequestRecord(Body, frozen=True):
    """A client's request, as it was signed; in a node this comes with its judgement in the same step."""

    request: SignedMessage


class JudgedRecord(Body, frozen=True):
    """The node's judgement of a request, under one policy."""

    request_id: Bytes32
    spend_id: Bytes32
    decision: Count
    codes: tuple[Code, ...]
    policy_digest: Bytes32


class AnswerRecord(Body, frozen=True):
    """The owner's answer to a request. Whoever asks again, a no holds for the spend and a yes for the same PSBT.

    `policy_ms` is when, by the policy clock; `matched` says that it came with the number the asking device shows.
    """

    request_id: Bytes32
    spend_id: Bytes32
    yes: bool
    policy_ms: Millis
    matched: bool


class UnlockedAnswerRecord(AnswerRecord, frozen=True):
    """The owner's yes from an unlocked terminal: it counts only where a tier takes one without the passphrase."""


class PersonSaidRecord(Body, frozen=True):
    """What a person signed about a spend, as they signed it; in a node, also for when the policy's clock counts it."""

    word: SignedMessage
    policy_ms: Millis


class WaitRecord(Body, frozen=True):
    """The policy let a PSBT of this spend wait for the first time: since when, by the policy clock."""

    spend_id: Bytes32
    since_ms: Millis


class NoticeRecord(Body, frozen=True):
    """Something that the policy wants the owner told of a request."""

    request_id: Bytes32
    text: Text


class FrozenRecord(Body, frozen=True):
    """The wallet is frozen at this node from here on: why."""

    why: Text


class ThawedRecord(Body, frozen=True):
    """The owner lets the wallet spend again at this node."""


class GrantRecord(Body, frozen=True):
    """The owner granted something: the exact bytes of it, and the signature of this node's own identity key."""

    grant: bytes
    signature: Bytes64


class GrantRevoked(Body, frozen=True):
    """The owner ended a grant, from here on."""

    grant_id: Bytes32


class SignedRecord(Body, frozen=True):
    """Partial signatures that may leave: the session, the nonces they used up, and when the budget counts them.

    What the budget and the wallet count stands here too (`leaving_sats` of these coins, the first index beyond the
    addresses used), so that a start need not read the PSBT again.
    """

    request_id: Bytes32
    spend_id: Bytes32
    session_id: Bytes32
    order_digest: Bytes32
    pubnonces: tuple[Bytes66, ...]
    psigs: tuple[Psig, ...]
    budget_ms: Millis
    policy_digest: Bytes32
    leaving_sats: Sats
    outpoints: tuple[Coin, ...]
    fee_sats: Sats
    payments: tuple[tuple[bytes, Sats], ...]
    initiator: Text
    height: Count | None
    grant: bytes
    intent: bytes
    next_receive: Count
    next_change: Count


class FinalRecord(Body, frozen=True):
    """The request ended in this verified transaction; the first index beyond the addresses that it uses."""

    request_id: Bytes32
    signatures: tuple[TaskSignatures, ...]
    signers: tuple[Count, ...]
    transaction: bytes
    next_receive: Count
    next_change: Count


class CosigningRecord(Body, frozen=True):
    """All nodes of a quorum signed; an outsider is to sign last: everybody's part, as it stands."""

    request_id: Bytes32
    parts: tuple[SignerPart, ...]


class ClosedRecord(Body, frozen=True):
    """The request ended without a signature of this node: why."""

    request_id: Bytes32
    code: Code


class ComplaintRecord(Body, frozen=True):
    """Somebody sent what they should not have: who, a code, and the letter where it proves something."""

    about: Bytes32
    code: Code
    evidence: tuple[SignedMessage, ...]


class UsedRecord(Body, frozen=True):
    """The owner vouches that a wallet's addresses below these indexes are used (at a recovery)."""

    next_receive: Count
    next_change: Count


KINDS: dict[str, type[Body]] = {
    "roster": RosterRecord,
    "policy": PolicyRecord,
    "policy-lists": PolicyListsRecord,
    "change-proposed": ChangeProposed,
    "change-lists": ChangeListsProposed,
    "change-delayed": ChangeDelayed,
    "consent": ConsentRecord,
    "change-ended": ChangeEnded,
    "change-heard": ChangeHeard,
    "change-answered": ChangeAnswered,
    "boot": BootRecord,
    "clock": ClockRecord,
    "hour": HourRecord,
    "charter": CharterRecord,
    "charter-answer": CharterAnswered,
    "keygen-started": KeygenStarted,
    "keygen-second": KeygenSecond,
    "keygen-failed": KeygenFailed,
    "wallet": WalletRecord,
    "wallet-born": WalletBorn,
    "copy-confirmed": CopyConfirmed,
    "wallet-complete": WalletComplete,
    "address": AddressRecord,
    "request": RequestRecord,
    "judged": JudgedRecord,
    "answer": AnswerRecord,
    "unlocked-answer": UnlockedAnswerRecord,
    "person-said": PersonSaidRecord,
    "wait": WaitRecord,
    "notice": NoticeRecord,
    "frozen": FrozenRecord,
    "thawed": ThawedRecord,
    "drill-signed": DrillSigned,
    "drill-passed": DrillPassed,
    "freeze-issued": FreezeIssued,
    "freeze-heard": FreezeHeard,
    "freeze-delayed": FreezeDelayed,
    "freeze-moved": FreezeMoved,
    "shadow": ShadowRecord,
    "shadow-lists": ShadowListsRecord,
    "shadow-ended": ShadowEnded,
    "shadow-said": ShadowSaid,
    "grant": GrantRecord,
    "grant-revoked": GrantRevoked,
    "signed": SignedRecord,
    "spends-moved": SpendsMoved,
    "cosigning": CosigningRecord,
    "final": FinalRecord,
    "closed": ClosedRecord,
    "complaint": ComplaintRecord,
    "used": UsedRecord,
    "session": SessionRecord,
    "wallet-held": WalletHeld,
    "recovered": RecoveredRecord,
    "peer-head": PeerHeads,
    "peer-doubted": PeerDoubted,
    "peer-trusted": PeerTrusted,
    "quarantine": QuarantineRecord,
    "lineage": LineageRecord,
    "chain-seen": ChainSeen,
    "chain-facts": ChainFactsRecord,
    "spent-unheard": SpentUnheard,
    "swap": SwapRecord,
    "swap-locked": SwapLocked,
    "visit": OfflineRunRecord,
    "keygen-dealt": KeygenDealt,
    "pool-moved": PoolMoved,
    "offline-heard": OfflineHeard,
    "pool": PoolRecord,
    "pool-drawn": PoolDrawn,
    "snapshot": SnapshotRecord,
}
"""The name under which each kind of body is stored."""

_NAMES = {body: kind for kind, body in KINDS.items()}


def note(body: Body, wallet_id: bytes = NO_WALLET) -> Record:
    """The record that remembers `body` about one wallet (32 bytes) or none."""
    return Record(_NAMES[type(body)], wallet_id, encode(body))


def read(record: Record) -> Body:
    """What a record says; ValueError when its kind is unknown or its body is not in its one encoding."""
    body = KINDS.get(record.kind)
    if body is None:
        raise ValueError(f"unknown kind of record {record.kind!r}; was it written by a newer version?")
    return decode(record.body, body)
