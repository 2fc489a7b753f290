"""The record bodies of nodes and coordinators, and the table of record kinds.

`note` encodes a body as a record, and `read` decodes it. Every body has a wall clock time, `at_ms`. No record
contains an unsealed secret.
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
    ChangeAnnounced,
    ChangeAnswered,
    ChangeDelayed,
    ChangeEnded,
    ChangeListsProposed,
    ChangeProposed,
    ConsentRecord,
    Payees,
)
from cluster.records.clocks import BootRecord, ClockRecord, HourRecord, RecoveredRecord, SpendsMoved
from cluster.records.drills import DrillPassed, DrillSigned
from cluster.records.freezes import FreezeDelayed, FreezeIssued, FreezeMoved, FreezeReceived
from cluster.records.heads import LineageRecord, PeerDoubted, PeerHeads, PeerTrusted, QuarantineRecord
from cluster.records.held import SessionRecord, WalletHeld
from cluster.records.log import NO_WALLET, Body, Record
from cluster.records.offline import (
    KeygenDealt,
    OfflineAnswerReceived,
    OfflineRunRecord,
    PoolDrawn,
    PoolMoved,
    PoolRecord,
)
from cluster.records.shadows import ShadowDifference, ShadowEnded, ShadowListsRecord, ShadowRecord
from cluster.records.snapshots import SnapshotRecord
from cluster.records.sources import ChainFactsRecord, ChainSeen, UnrequestedSpend
from cluster.records.swaps import SwapLocked, SwapRecord

Sats = Annotated[int, Meta(ge=0, le=2**53)]
Text = Annotated[str, Meta(max_length=500)]
Coin = tuple[Bytes32, Annotated[int, Meta(ge=0, le=2**32 - 1)]]
"""An outpoint: txid in internal order, and output index."""


class RosterRecord(Body, frozen=True):
    """The roster that the owner accepted after comparing its fingerprint."""

    roster: bytes


class PolicyRecord(Body, frozen=True):
    """A policy profile became active: its text as written by the owner, and the text of the profile it extends.

    Versions count from 1 for each wallet id. `previous` is the previous profile's digest (zeros if none).
    `policy_ms` is the activation time on the policy clock. `listed` pairs each script in the profile's payee
    lists with the time at which it was added.
    """

    version: Count
    text: ProfileText
    base: ProfileText
    digest: Bytes32
    previous: Bytes32
    policy_ms: Millis
    listed: tuple[tuple[bytes, Millis], ...]


class PolicyListsRecord(PolicyRecord, frozen=True):
    """A `PolicyRecord` for a profile that refers to payee files, with each file's digest and packed content.

    The lists can be long, so `listed` is empty and the time at which each script was added is stored compactly:
    `places` holds one two-byte index into `dates` per script, in order.
    """

    payees: Payees
    dates: Annotated[tuple[Millis, ...], Meta(max_length=65_536)]
    places: bytes


class CharterRecord(Body, frozen=True):
    """A client proposed a wallet. The signed request proves which client."""

    request: SignedMessage
    charter: bytes


class CharterAnswered(Body, frozen=True):
    """The owner's approval or rejection of a proposed wallet."""

    charter_digest: Bytes32
    yes: bool


class KeygenStarted(Body, frozen=True):
    """The coordinator has every participant's first key generation (ChillDKG) message. These messages are public."""

    charter_digest: Bytes32
    session_id: Bytes32
    consents: tuple[SignedMessage, ...]
    messages: tuple[bytes, ...]


class KeygenSecond(Body, frozen=True):
    """A second ChillDKG message. A node stores its own before sending it, and the coordinator stores those received."""

    charter_digest: Bytes32
    session_id: Bytes32
    participant: Count
    message: bytes


class KeygenFailed(Body, frozen=True):
    """A key generation session ended without a key."""

    charter_digest: Bytes32
    session_id: Bytes32
    code: Code


class WalletRecord(Body, frozen=True):
    """A wallet's key was generated: its charter and recovery data (sealed at a node, plain at a coordinator)."""

    charter: bytes
    recovery_data: bytes


class WalletCreationTime(Body, frozen=True):
    """The creation time of a wallet restored from a backup. None of its UTXOs is older."""

    made_ms: Millis


class CopyConfirmed(Body, frozen=True):
    """The owner proved that a backup of the recovery data exists, and the node signed this acknowledgement."""

    ack: Ack


class WalletComplete(Body, frozen=True):
    """Every member has acknowledged the wallet, so its addresses may be shown."""

    acks: tuple[Ack, ...]


class AddressRecord(Body, frozen=True):
    """A client issued the receive address with this index, so it is not issued again."""

    index: Count


class RequestRecord(Body, frozen=True):
    """A client's signed request to sign a PSBT. A node stores its policy result in the same commit."""

    request: SignedMessage


class JudgedRecord(Body, frozen=True):
    """The node's decision on a request under the policy with `policy_digest`."""

    request_id: Bytes32
    spend_id: Bytes32
    decision: Count
    codes: tuple[Code, ...]
    policy_digest: Bytes32


class AnswerRecord(Body, frozen=True):
    """The owner's reply to a request. A rejection covers any request for the spend, an approval only the same
    PSBT.

    `policy_ms` is the time on the policy clock. `matched` is True if the owner entered the number shown on the
    requesting device.
    """

    request_id: Bytes32
    spend_id: Bytes32
    yes: bool
    policy_ms: Millis
    matched: bool


class UnlockedAnswerRecord(AnswerRecord, frozen=True):
    """An owner's approval from an unlocked terminal. It counts only where the policy does not need the passphrase."""


class ApproverReplyRecord(Body, frozen=True):
    """An approver's signed reply about a spend. At a node, `policy_ms` is its time on the policy clock."""

    word: SignedMessage
    policy_ms: Millis


class WaitRecord(Body, frozen=True):
    """The start, on the policy clock, of a delay that the policy imposed on a PSBT of this spend."""

    spend_id: Bytes32
    since_ms: Millis


class NoticeRecord(Body, frozen=True):
    """A notification about a request that the policy sent to the owner."""

    request_id: Bytes32
    text: Text


class FrozenRecord(Body, frozen=True):
    """The wallet is frozen at this node from here on, for the reason `why`."""

    why: Text


class ThawedRecord(Body, frozen=True):
    """The owner ended this node's own freeze of the wallet."""


class GrantRecord(Body, frozen=True):
    """The owner added a grant (pre-approval of payments): its encoding, signed with this node's identity key."""

    grant: bytes
    signature: Bytes64


class GrantRevoked(Body, frozen=True):
    """The owner revoked a grant (pre-approval of payments)."""

    grant_id: Bytes32


class SignedRecord(Body, frozen=True):
    """A node's partial signatures, stored before they are sent, with the session, nonces and time of signing.

    The record also holds what budgets and the wallet need (amounts, outpoints and the next unused address
    indexes), so that start-up does not have to parse the PSBT again.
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
    """The verified transaction that completed a request, and the first address indexes beyond those that it uses."""

    request_id: Bytes32
    signatures: tuple[TaskSignatures, ...]
    signers: tuple[Count, ...]
    transaction: bytes
    next_receive: Count
    next_change: Count


class CosigningRecord(Body, frozen=True):
    """The nonces and partial signatures of a session that all nodes have signed and an external signer has not."""

    request_id: Bytes32
    parts: tuple[SignerPart, ...]


class ClosedRecord(Body, frozen=True):
    """The request ended without this node's signature, for the reason `code`."""

    request_id: Bytes32
    code: Code


class ComplaintRecord(Body, frozen=True):
    """The party `about` sent an invalid message. `evidence` holds the message if it proves misbehaviour."""

    about: Bytes32
    code: Code
    evidence: tuple[SignedMessage, ...]


class UsedRecord(Body, frozen=True):
    """The owner declared, during a recovery, that the wallet's addresses below these indexes are used."""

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
    "change-heard": ChangeAnnounced,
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
    "wallet-born": WalletCreationTime,
    "copy-confirmed": CopyConfirmed,
    "wallet-complete": WalletComplete,
    "address": AddressRecord,
    "request": RequestRecord,
    "judged": JudgedRecord,
    "answer": AnswerRecord,
    "unlocked-answer": UnlockedAnswerRecord,
    "person-said": ApproverReplyRecord,
    "wait": WaitRecord,
    "notice": NoticeRecord,
    "frozen": FrozenRecord,
    "thawed": ThawedRecord,
    "drill-signed": DrillSigned,
    "drill-passed": DrillPassed,
    "freeze-issued": FreezeIssued,
    "freeze-heard": FreezeReceived,
    "freeze-delayed": FreezeDelayed,
    "freeze-moved": FreezeMoved,
    "shadow": ShadowRecord,
    "shadow-lists": ShadowListsRecord,
    "shadow-ended": ShadowEnded,
    "shadow-said": ShadowDifference,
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
    "spent-unheard": UnrequestedSpend,
    "swap": SwapRecord,
    "swap-locked": SwapLocked,
    "visit": OfflineRunRecord,
    "keygen-dealt": KeygenDealt,
    "pool-moved": PoolMoved,
    "offline-heard": OfflineAnswerReceived,
    "pool": PoolRecord,
    "pool-drawn": PoolDrawn,
    "snapshot": SnapshotRecord,
}
"""The stored name of each kind of record."""

_NAMES = {body: kind for kind, body in KINDS.items()}


def note(body: Body, wallet_id: bytes = NO_WALLET) -> Record:
    """Encode `body` as a record about the wallet with `wallet_id` (32 bytes), or about no wallet."""
    return Record(_NAMES[type(body)], wallet_id, encode(body))


def read(record: Record) -> Body:
    """Decode a record's body. Raises ValueError if its kind is unknown or its encoding is not canonical."""
    body = KINDS.get(record.kind)
    if body is None:
        raise ValueError(f"unknown kind of record {record.kind!r}; was it written by a newer version?")
    return decode(record.body, body)
