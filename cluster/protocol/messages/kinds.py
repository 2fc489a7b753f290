"""The table of message kinds: the body, permitted senders, size limit and handling of duplicates for each.

A message is `[header, body]` in MessagePack with positional arrays. It is accompanied by an Ed25519 signature
over a domain tag and exactly these bytes.

This module only declares. `cluster.protocol.messages.codec` checks encoding and signature, and the state machines check
content.
"""

from __future__ import annotations

from enum import IntEnum

from msgspec import Struct

from cluster.protocol.messages.blocks import (
    BlockPiece,
    BlockQuery,
    ChainUnavailable,
    HeadersAnswer,
    HeadersQuery,
    ProofsAnswer,
    ProofsQuery,
)
from cluster.protocol.messages.changes.board import BoardMessage
from cluster.protocol.messages.changes.freezes import (
    FreezeReceipt,
    FreezeRelay,
    FreezeRequest,
    RunningFreezes,
)
from cluster.protocol.messages.changes.members import Members
from cluster.protocol.messages.changes.policies import (
    PolicyAnswer,
    PolicyChange,
    PolicyConsent,
    PolicyEnded,
    PolicyQuery,
    PolicyQueryRelay,
)
from cluster.protocol.messages.changes.stored_payees import (
    StoredAddition,
    StoredAmounts,
    StoredRemoval,
    StoredReply,
    StoredReport,
)
from cluster.protocol.messages.changes.tags import EarlierRequest
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.clocks import ClockAsk, ClockRelay, ClockReply
from cluster.protocol.messages.heads import Beats, HeadAsk, HeadRelay, HeadReply, Heartbeat, WalletBeat
from cluster.protocol.messages.hello import Hello, WalletState
from cluster.protocol.messages.keygen import (
    KeygenCertificate,
    KeygenConsent,
    KeygenFault,
    KeygenFinal,
    KeygenMessage,
    KeygenPropose,
    KeygenRequest,
    KeygenStart,
    RecoveryAck,
)
from cluster.protocol.messages.oracles import (
    AttestationsAnswer,
    AttestationsQuery,
    CoinsAnswer,
    CoinsQuery,
    OracleOffer,
)
from cluster.protocol.messages.spending.activity import Activity, ActivityQuery
from cluster.protocol.messages.spending.closing import CloseReceipt, CloseRelay, CloseRequest
from cluster.protocol.messages.spending.drills import (
    DrillFinal,
    DrillNonces,
    DrillOrder,
    DrillPropose,
    DrillPsigs,
    DrillRequest,
)
from cluster.protocol.messages.spending.dry_runs import DryRunRelay, DryRunReply
from cluster.protocol.messages.spending.held import (
    HeldAsk,
    HeldFinal,
    HeldList,
    HeldParts,
    HeldReply,
    HeldRequest,
    HeldWallet,
    HeldWalletId,
)
from cluster.protocol.messages.spending.intent import Instruction, Intent
from cluster.protocol.messages.spending.offline import (
    Bundle,
    BundleAnswer,
    BundleAsk,
    BundleReply,
    Reserve,
    Reserved,
)
from cluster.protocol.messages.spending.people import (
    ApproverReply,
    OpenList,
    OpenRequest,
    PersonReceipt,
    PersonRelay,
    WalletShown,
)
from cluster.protocol.messages.spending.signing import (
    LARGE_VERDICT_BYTES,
    MAX_CODES,
    MAX_FINAL_BYTES,
    MAX_INPUTS,
    MAX_PSBT_BYTES,
    Busy,
    Cosigned,
    Decision,
    Digests,
    Final,
    Gone,
    NonceRequest,
    Nonces,
    Order,
    OrderEntry,
    PartialSignatures,
    PartlySigned,
    Propose,
    Request,
    Roles,
    SignerPart,
    Verdict,
    Withdraw,
)
from cluster.protocol.messages.spending.swaps import SwapsAsk, SwapsRelay, SwapsReply
from cluster.protocol.messages.status import NodeStatus, Status, StatusQuery
from cluster.protocol.messages.types import (
    MAX_NODES,
    MAX_NOTE_CHARS,
    NO_ID,
    Ack,
    Bytes16,
    Bytes32,
    Bytes33,
    Bytes64,
    Bytes66,
    Code,
    Count,
    Millis,
    Note,
    Psig,
    SignedMessage,
    TaskSignatures,
)
from cluster.protocol.messages.wallet_relay import ServiceOffer, ServiceRelay, WalletRelay, WalletRelayReply

__all__ = [
    "PROTOCOL_VERSION", "MAX_INPUTS", "MAX_PSBT_BYTES", "MAX_NOTE_CHARS", "MAX_NODES", "MAX_CODES",
    "MAX_FINAL_BYTES", "MAX_MESSAGE_BYTES", "NO_ID", "KINDS", "Kind", "KindRule",
    "Bytes16", "Bytes32", "Bytes33", "Bytes64", "Bytes66", "Code", "Count", "Millis", "Note", "Header", "Body",
    "SignedMessage", "WalletState", "Hello", "Request", "Propose", "Decision", "Roles", "Digests", "Verdict",
    "NonceRequest", "Nonces", "OrderEntry", "Order", "PartialSignatures", "Gone", "Busy", "Withdraw", "Final",
    "SignerPart", "PartlySigned", "Cosigned", "Psig", "TaskSignatures", "Ack",
    "StatusQuery", "NodeStatus", "Status", "KeygenRequest", "KeygenPropose", "KeygenConsent", "KeygenStart",
    "KeygenMessage", "KeygenCertificate", "KeygenFault", "RecoveryAck", "KeygenFinal", "PolicyChange",
    "PolicyConsent", "PolicyEnded",
    "ApproverReply", "PersonRelay", "PersonReceipt", "OpenRequest", "OpenList", "WalletShown",
    "ClockAsk", "ClockReply", "ClockRelay", "FreezeRequest", "FreezeReceipt", "FreezeRelay",
    "HeldWalletId", "HeldList", "HeldAsk", "HeldWallet", "HeldRequest", "HeldReply", "HeldParts", "HeldFinal",
    "WalletBeat", "Heartbeat", "Beats", "HeadAsk", "HeadReply", "HeadRelay",
    "DrillRequest", "DrillPropose", "DrillNonces", "DrillOrder", "DrillPsigs", "DrillFinal",
    "DryRunRelay", "DryRunReply",
]  # fmt: skip

PROTOCOL_VERSION = 1
"""The version of the header and bodies. A message of another version is rejected with an error that names both."""


class Kind(IntEnum):
    """The kinds of message. The number is sent on the wire."""

    HELLO = 1
    REQUEST = 2
    PROPOSE = 3
    VERDICT = 4
    NONCE_REQUEST = 5
    NONCES = 6
    ORDER = 7
    PARTIAL_SIGNATURES = 8
    GONE = 9
    BUSY = 10
    WITHDRAW = 11
    FINAL = 12
    STATUS_QUERY = 13
    STATUS = 14
    INTENT = 15
    PARTLY_SIGNED = 16
    COSIGNED = 17
    EARLIER_REQUEST = 18
    BOARD = 19
    KEYGEN_REQUEST = 20
    KEYGEN_PROPOSE = 21
    KEYGEN_CONSENT = 22
    KEYGEN_START = 23
    KEYGEN_MESSAGE1 = 24
    KEYGEN_COORDINATOR1 = 25
    KEYGEN_MESSAGE2 = 26
    KEYGEN_CERTIFICATE = 27
    KEYGEN_FAULT = 28
    KEYGEN_INVESTIGATION = 29
    RECOVERY_ACK = 30
    KEYGEN_FINAL = 31
    PERSON_SAYS = 40
    PERSON_RELAY = 41
    PERSON_RECEIPT = 42
    OPEN_LIST = 43
    WALLET_SHOWN = 44
    POLICY_CHANGE = 50
    POLICY_CONSENT = 51
    POLICY_ENDED = 52
    POLICY_QUERY = 56
    POLICY_ANSWER = 57
    POLICY_QUERY_RELAY = 58
    CLOCK_ASK = 60
    CLOCK_SAID = 61
    CLOCK_RELAY = 62
    FREEZE = 80
    FREEZE_RELAY = 81
    FREEZE_RECEIPT = 82
    RUNNING_FREEZES = 89
    HELD_LIST = 100
    HELD_ASK = 101
    HELD_WALLET = 102
    HELD_REQUEST = 103
    HELD_WORD = 104
    HELD_PARTS = 105
    HELD_FINAL = 106
    HEARTBEAT = 70
    BEATS = 71
    HEAD_ASK = 72
    HEAD_SAID = 73
    HEAD_RELAY = 74
    DRILL_REQUEST = 83
    DRILL_PROPOSE = 84
    DRILL_NONCES = 85
    DRILL_ORDER = 86
    DRILL_PSIGS = 87
    DRILL_FINAL = 88
    TRIAL = 90
    TRIAL_RELAY = 91
    TRIAL_SAID = 92
    SWAPS_ASK = 93
    SWAPS_RELAY = 94
    SWAPS_SAID = 95
    RESERVE = 110
    RESERVED = 111
    BUNDLE_ASK = 112
    BUNDLE_TOLD = 113
    BUNDLE = 114
    BUNDLE_ANSWER = 115
    INSTRUCTION = 120
    CLOSE_REQUEST = 121
    CLOSE_RELAY = 122
    CLOSE_RECEIPT = 123
    ACTIVITY_QUERY = 124
    ACTIVITY = 125
    WALLET_RELAY = 130
    WALLET_RELAY_REPLY = 131
    SERVICE_OFFER = 132
    SERVICE_RELAY = 133
    SERVICE_REPLY = 134
    PAYEE_PROPOSAL = 140
    PAYEE_REPLY = 141
    PAYEE_REPORT = 142
    PAYEE_REMOVAL = 144
    AMOUNTS_PROPOSAL = 145
    MEMBERS = 200
    ORACLE_OFFER = 210
    COINS_QUERY = 211
    COINS_ANSWER = 212
    ATTESTATIONS_QUERY = 213
    ATTESTATIONS_ANSWER = 214
    HEADERS_QUERY = 215
    HEADERS_ANSWER = 216
    PROOFS_QUERY = 217
    PROOFS_ANSWER = 218
    BLOCK_QUERY = 219
    BLOCK_PIECE = 220
    CHAIN_UNAVAILABLE = 221
    CHANNEL_ORDERS = 230
    CHANNEL_REPLIES = 231
    CHANNEL_REQUEST = 232
    CHANNEL_STATUS = 233
    CHANNEL_PAYMENTS = 234
    CHANNEL_NEWS = 235
    CHANNEL_FELLOW = 236
    CHANNEL_ADDRESSES = 237


class Header(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The kind, subject, sender, addressee and expiry of a message. Ids that do not apply are 32 zero bytes.

    `sequence` rises within one `boot_id`, and may have gaps. A number that was seen before marks a replay.
    In a `Bundle` or `BundleAnswer`, `session_id` is the wallet's share epoch, or zeros until the first resharing.
    In a `HeadReply`, it is the sender's roster epoch, or zeros in the first.
    """

    version: Count
    kind: Kind
    cluster_id: Bytes32
    wallet_id: Bytes32
    request_id: Bytes32
    session_id: Bytes32
    sender: Bytes32
    addressee: Bytes32
    boot_id: Bytes16
    sequence: Millis
    expires_at_ms: Millis


Body = (
    Hello | StatusQuery | Status | ChannelPayload
    | Instruction | CloseRequest | CloseRelay | CloseReceipt | ActivityQuery | Activity
    | Request | Intent | Propose | Verdict | NonceRequest | Nonces | Order | PartialSignatures | Final
    | Gone | Busy | Withdraw | PartlySigned | Cosigned | EarlierRequest
    | KeygenRequest | KeygenPropose | KeygenConsent | KeygenStart | KeygenMessage | KeygenCertificate
    | KeygenFault | RecoveryAck | KeygenFinal
    | ApproverReply | PersonRelay | PersonReceipt | OpenList | WalletShown
    | PolicyChange | PolicyConsent | PolicyEnded
    | PolicyQuery | PolicyAnswer | PolicyQueryRelay
    | StoredAddition | StoredReply | StoredReport | StoredRemoval | StoredAmounts
    | ClockAsk | ClockReply | ClockRelay
    | FreezeRequest | FreezeReceipt | FreezeRelay | RunningFreezes
    | HeldList | HeldAsk | HeldWallet | HeldRequest | HeldReply | HeldParts | HeldFinal
    | Heartbeat | Beats | HeadAsk | HeadReply | HeadRelay
    | DrillRequest | DrillPropose | DrillNonces | DrillOrder | DrillPsigs | DrillFinal
    | DryRunRelay | DryRunReply | WalletRelay | WalletRelayReply | ServiceOffer | ServiceRelay
    | SwapsAsk | SwapsRelay | SwapsReply | Members | BoardMessage
    | Reserve | Reserved | BundleAsk | BundleReply | Bundle | BundleAnswer
    | OracleOffer | CoinsQuery | CoinsAnswer | AttestationsQuery | AttestationsAnswer
    | HeadersQuery | HeadersAnswer | ProofsQuery | ProofsAnswer | BlockQuery | BlockPiece | ChainUnavailable
)  # fmt: skip
"""The body of any message."""


class KindRule(Struct, frozen=True):
    """The rules for one kind of message: its body type, size limit in bytes (`cap`) and permitted sender roles.

    Two fields are only for readers: `durable` says what is stored before sending, and `repeat` what a duplicate does.
    """

    body: type[Body]
    cap: int
    senders: frozenset[str]
    durable: str
    repeat: str


def _rule(body: type[Body], cap: int, senders: str, durable: str, repeat: str) -> KindRule:
    return KindRule(body, cap, frozenset(senders.split()), durable, repeat)


_SMALL, _MEDIUM, _LARGE = 4 * 1024, 64 * 1024, 1000 * 1024

_EVERYBODY = "node coordinator client person viewer receiver"

KINDS: dict[Kind, KindRule] = {
    Kind.HELLO: _rule(Hello, 16 * 1024, _EVERYBODY, "nothing", "is processed again"),
    Kind.MEMBERS: _rule(Members, _LARGE, _EVERYBODY, "every item", "is ignored"),
    Kind.BOARD: _rule(
        BoardMessage, _LARGE, "node coordinator client person viewer", "the statements", "another answer"
    ),
    Kind.REQUEST: _rule(Request, 604 * 1024, "client", "nothing", "the stored state of that request"),
    Kind.INTENT: _rule(Intent, 16 * 1024, "", "nothing", "is rejected: valid only inside a request"),
    Kind.INSTRUCTION: _rule(Instruction, 1024, "", "nothing", "is rejected: it is never sent"),
    Kind.CLOSE_REQUEST: _rule(CloseRequest, 1024, "", "nothing", "is rejected: it is never sent"),
    Kind.CLOSE_RELAY: _rule(CloseRelay, 660 * 1024, "", "nothing", "is rejected: it is never sent"),
    Kind.CLOSE_RECEIPT: _rule(CloseReceipt, 1024, "", "nothing", "is rejected: it is never sent"),
    Kind.ACTIVITY_QUERY: _rule(ActivityQuery, 1024, "client", "nothing", "another answer, rate-limited"),
    Kind.ACTIVITY: _rule(Activity, _LARGE, "coordinator", "nothing", "as the inner messages"),
    Kind.PROPOSE: _rule(Propose, 608 * 1024, "coordinator", "the request", "the stored verdict"),
    Kind.EARLIER_REQUEST: _rule(EarlierRequest, 608 * 1024, "node coordinator", "its spend", "is ignored"),
    Kind.VERDICT: _rule(
        Verdict, LARGE_VERDICT_BYTES, "node", "the request and the verdict", "replaces the older one"
    ),
    Kind.NONCE_REQUEST: _rule(
        NonceRequest, _SMALL, "coordinator", "nothing", "the same live nonces, or Gone"
    ),
    Kind.NONCES: _rule(Nonces, 120 * 1024, "node", "the verdict", "replaces the older ones"),
    Kind.ORDER: _rule(Order, _LARGE, "coordinator", "nothing", "the stored partial signatures"),
    Kind.PARTIAL_SIGNATURES: _rule(
        PartialSignatures, 120 * 1024, "node", "psigs, budget and used nonces", "is ignored"
    ),
    Kind.GONE: _rule(Gone, _SMALL, "node", "nothing", "is ignored"),
    Kind.BUSY: _rule(Busy, _SMALL, "node coordinator", "nothing", "is ignored"),
    Kind.WITHDRAW: _rule(Withdraw, _SMALL, "node", "the owner's rejection", "is ignored"),
    Kind.FINAL: _rule(Final, 990 * 1024, "coordinator", "the final transaction", "is ignored"),
    Kind.PARTLY_SIGNED: _rule(
        PartlySigned, _LARGE, "coordinator", "the nodes' partial signatures", "is ignored"
    ),
    Kind.COSIGNED: _rule(Cosigned, 140 * 1024, "client", "nothing", "the stored state of that request"),
    Kind.STATUS_QUERY: _rule(
        StatusQuery, _SMALL, "client person viewer receiver", "nothing", "the newest state"
    ),
    Kind.STATUS: _rule(Status, _LARGE, "coordinator", "the request", "replaces the older one"),
    Kind.KEYGEN_REQUEST: _rule(
        KeygenRequest, _MEDIUM, "client", "nothing", "the stored state of that keygen"
    ),
    Kind.KEYGEN_PROPOSE: _rule(KeygenPropose, _MEDIUM, "coordinator", "the charter", "the stored consent"),
    Kind.KEYGEN_CONSENT: _rule(KeygenConsent, _SMALL, "node", "the owner's approval", "is ignored"),
    Kind.KEYGEN_START: _rule(KeygenStart, 128 * 1024, "coordinator", "nothing", "the same message 1"),
    Kind.KEYGEN_MESSAGE1: _rule(KeygenMessage, _MEDIUM, "node", "nothing", "is ignored"),
    Kind.KEYGEN_COORDINATOR1: _rule(KeygenMessage, 80 * 1024, "coordinator", "nothing", "the same message 2"),
    Kind.KEYGEN_MESSAGE2: _rule(KeygenMessage, _MEDIUM, "node", "that message 2 was sent", "is ignored"),
    Kind.KEYGEN_CERTIFICATE: _rule(
        KeygenCertificate,
        130 * 1024,
        "coordinator",
        "the recovery data",
        "the stored acknowledgement, if any",
    ),
    Kind.KEYGEN_FAULT: _rule(KeygenFault, _SMALL, "node coordinator", "the end of the session", "is ignored"),
    Kind.KEYGEN_INVESTIGATION: _rule(KeygenMessage, 80 * 1024, "coordinator", "nothing", "the same answer"),
    Kind.RECOVERY_ACK: _rule(
        RecoveryAck, _SMALL, "node", "the owner's confirmation of a backup", "is ignored"
    ),
    Kind.KEYGEN_FINAL: _rule(KeygenFinal, 80 * 1024, "coordinator", "the acknowledgements", "is ignored"),
    Kind.POLICY_CHANGE: _rule(
        PolicyChange, 512 * 1024, "", "nothing", "is rejected: only old records have it"
    ),
    Kind.POLICY_CONSENT: _rule(PolicyConsent, _SMALL, "", "nothing", "is rejected: only old records have it"),
    Kind.POLICY_ENDED: _rule(PolicyEnded, _SMALL, "", "nothing", "is rejected: only old records have it"),
    Kind.CLOCK_ASK: _rule(ClockAsk, _SMALL, "node", "nothing", "another answer, rate-limited"),
    Kind.CLOCK_SAID: _rule(ClockReply, _SMALL, "node", "nothing", "is ignored"),
    Kind.CLOCK_RELAY: _rule(ClockRelay, _SMALL, "coordinator", "nothing", "as the inner message"),
    Kind.FREEZE: _rule(FreezeRequest, 1024, "node person", "a node's own freeze", "the stored receipt"),
    Kind.FREEZE_RELAY: _rule(FreezeRelay, 5 * 1024, "coordinator", "nothing", "as the inner message"),
    Kind.FREEZE_RECEIPT: _rule(FreezeReceipt, 4 * 1024, "node", "the freeze", "replaces the older one"),
    Kind.RUNNING_FREEZES: _rule(
        RunningFreezes, 288 * 1024, "node coordinator", "the freezes", "replaces the older one"
    ),
    Kind.HELD_LIST: _rule(HeldList, _MEDIUM, "node", "nothing", "replaces the older one"),
    Kind.HELD_ASK: _rule(HeldAsk, _SMALL, "coordinator", "nothing", "the same answer, rate-limited"),
    Kind.HELD_WALLET: _rule(HeldWallet, 120 * 1024, "node", "the wallet", "is ignored"),
    Kind.HELD_REQUEST: _rule(HeldRequest, 608 * 1024, "node", "the request", "is ignored"),
    Kind.HELD_WORD: _rule(HeldReply, 2 * 1024, "node", "the approver's reply", "is ignored"),
    Kind.HELD_PARTS: _rule(HeldParts, _LARGE, "node", "psigs, budget and used nonces", "is ignored"),
    Kind.HELD_FINAL: _rule(HeldFinal, 300 * 1024, "node", "the final transaction", "is ignored"),
    Kind.HEARTBEAT: _rule(Heartbeat, 8 * 1024, "node", "nothing", "is ignored"),
    Kind.BEATS: _rule(Beats, 272 * 1024, "coordinator", "nothing", "as the inner messages"),
    Kind.HEAD_ASK: _rule(HeadAsk, _SMALL, "node", "the boot record", "another answer, rate-limited"),
    Kind.HEAD_SAID: _rule(HeadReply, 40 * 1024, "node", "nothing", "is ignored"),
    Kind.HEAD_RELAY: _rule(HeadRelay, 41 * 1024, "coordinator", "nothing", "as the inner message"),
    Kind.DRILL_REQUEST: _rule(DrillRequest, 1024, "client", "nothing", "the result, once the drill is over"),
    Kind.DRILL_PROPOSE: _rule(DrillPropose, 2 * 1024, "coordinator", "nothing", "the same live nonce"),
    Kind.DRILL_NONCES: _rule(DrillNonces, 1024, "node", "nothing", "is ignored"),
    Kind.DRILL_ORDER: _rule(DrillOrder, 140 * 1024, "coordinator", "nothing", "the stored partial signature"),
    Kind.DRILL_PSIGS: _rule(DrillPsigs, 1024, "node", "psig and used nonce", "is ignored"),
    Kind.DRILL_FINAL: _rule(DrillFinal, 180 * 1024, "coordinator", "nothing", "is ignored"),
    Kind.TRIAL: _rule(Request, 536 * 1024, "client", "nothing", "another answer, within the client's quota"),
    Kind.TRIAL_RELAY: _rule(DryRunRelay, 540 * 1024, "coordinator", "nothing", "as the inner message"),
    Kind.TRIAL_SAID: _rule(DryRunReply, _SMALL, "node", "nothing", "replaces the older one"),
    Kind.SWAPS_ASK: _rule(SwapsAsk, 1024, "client", "nothing", "another answer"),
    Kind.SWAPS_RELAY: _rule(SwapsRelay, 232 * 1024, "coordinator", "nothing", "as the inner message"),
    Kind.SWAPS_SAID: _rule(SwapsReply, 228 * 1024, "node", "the swaps", "is ignored"),
    Kind.WALLET_RELAY: _rule(WalletRelay, _LARGE, "node client person viewer", "nothing", "is rejected"),
    Kind.WALLET_RELAY_REPLY: _rule(WalletRelayReply, _LARGE, "coordinator", "nothing", "is rejected"),
    Kind.SERVICE_OFFER: _rule(ServiceOffer, 1024, "client", "nothing", "is rejected"),
    Kind.SERVICE_RELAY: _rule(ServiceRelay, _LARGE, "coordinator", "nothing", "is rejected"),
    Kind.SERVICE_REPLY: _rule(WalletRelayReply, _LARGE, "client", "what the answer reports", "is rejected"),
    Kind.ORACLE_OFFER: _rule(OracleOffer, 1024, "node", "nothing", "replaces the older one"),
    Kind.COINS_QUERY: _rule(
        CoinsQuery, 168 * 1024, "node coordinator", "nothing", "another answer, rate-limited"
    ),
    Kind.COINS_ANSWER: _rule(CoinsAnswer, 512 * 1024, "node coordinator", "nothing", "is ignored"),
    Kind.ATTESTATIONS_QUERY: _rule(
        AttestationsQuery, 2 * 1024, "node coordinator", "nothing", "another answer, rate-limited"
    ),
    Kind.ATTESTATIONS_ANSWER: _rule(
        AttestationsAnswer, 32 * 1024, "node coordinator", "nothing", "is ignored"
    ),
    Kind.HEADERS_QUERY: _rule(HeadersQuery, _SMALL, "node", "nothing", "another answer"),
    Kind.HEADERS_ANSWER: _rule(HeadersAnswer, 42 * 1024, "coordinator", "nothing", "is ignored"),
    Kind.PROOFS_QUERY: _rule(ProofsQuery, 251 * 1024, "node", "nothing", "another answer"),
    Kind.PROOFS_ANSWER: _rule(ProofsAnswer, 257 * 1024, "coordinator", "nothing", "is ignored"),
    Kind.BLOCK_QUERY: _rule(BlockQuery, 1024, "node", "nothing", "another answer"),
    Kind.BLOCK_PIECE: _rule(BlockPiece, 489 * 1024, "coordinator", "nothing", "is ignored"),
    Kind.CHAIN_UNAVAILABLE: _rule(ChainUnavailable, 2 * 1024, "coordinator", "nothing", "is ignored"),
    Kind.CHANNEL_ORDERS: _rule(
        ChannelPayload,
        _LARGE,
        "coordinator",
        "nothing",
        "the stored acknowledgement or opening; a nonce signs once",
    ),
    Kind.CHANNEL_REPLIES: _rule(
        ChannelPayload, _LARGE, "node", "entries, verdicts and openings", "is ignored"
    ),
    Kind.CHANNEL_REQUEST: _rule(
        ChannelPayload, 260 * 1024, "client receiver", "nothing", "the status of the channels"
    ),
    Kind.CHANNEL_STATUS: _rule(
        ChannelPayload, _LARGE, "coordinator", "the request", "replaces the older one"
    ),
    Kind.CHANNEL_PAYMENTS: _rule(
        ChannelPayload, _LARGE, "client receiver", "nothing", "the news of the same payments or invoices"
    ),
    Kind.CHANNEL_NEWS: _rule(ChannelPayload, _LARGE, "coordinator", "payments and invoices", "is ignored"),
    Kind.CHANNEL_FELLOW: _rule(
        ChannelPayload, _LARGE, "node", "states, openings and signed transactions", "is rejected"
    ),
    Kind.CHANNEL_ADDRESSES: _rule(
        ChannelPayload, 16 * 1024, "node coordinator", "a member's own address", "is ignored"
    ),
    Kind.RESERVE: _rule(Reserve, 1024, "coordinator", "nothing", "the same reserved nonces"),
    Kind.RESERVED: _rule(Reserved, 150 * 1024, "node", "the verdict", "replaces the older one"),
    Kind.BUNDLE_ASK: _rule(BundleAsk, _LARGE, "node client", "nothing", "another answer"),
    Kind.BUNDLE_TOLD: _rule(BundleReply, _LARGE, "coordinator", "nothing", "is ignored"),
    Kind.BUNDLE: _rule(Bundle, 990 * 1024, "", "nothing", "the stored partial signatures"),
    Kind.BUNDLE_ANSWER: _rule(
        BundleAnswer, 990 * 1024, "", "verdict, psigs and budget", "the state of the request"
    ),
    Kind.POLICY_QUERY: _rule(PolicyQuery, 1024, "person", "nothing", "another answer, rate-limited"),
    Kind.POLICY_ANSWER: _rule(PolicyAnswer, 514 * 1024, "node", "the policy", "is ignored"),
    Kind.POLICY_QUERY_RELAY: _rule(
        PolicyQueryRelay, 515 * 1024, "coordinator", "nothing", "as the inner message"
    ),
    Kind.PAYEE_PROPOSAL: _rule(StoredAddition, 2 * 1024, "", "only in old records", "is ignored"),
    Kind.PAYEE_REMOVAL: _rule(StoredRemoval, 3 * 1024, "", "only in old records", "is ignored"),
    Kind.AMOUNTS_PROPOSAL: _rule(StoredAmounts, 20 * 1024, "", "only in old records", "is ignored"),
    Kind.PAYEE_REPLY: _rule(StoredReply, 1024, "", "only in old records", "is ignored"),
    Kind.PAYEE_REPORT: _rule(StoredReport, 8 * 1024, "", "only in old records", "is ignored"),
    Kind.PERSON_SAYS: _rule(ApproverReply, 1024, "person", "the reply", "the stored state of that request"),
    Kind.PERSON_RELAY: _rule(
        PersonRelay, 2 * 1024, "coordinator", "the approver's reply", "the stored receipt"
    ),
    Kind.PERSON_RECEIPT: _rule(PersonReceipt, 1024, "node", "the approver's reply", "replaces the older one"),
    Kind.OPEN_LIST: _rule(OpenList, _MEDIUM, "coordinator", "nothing", "replaces the older one"),
    Kind.WALLET_SHOWN: _rule(WalletShown, 108 * 1024, "coordinator", "the acknowledgements", "is ignored"),
}
"""The rules for every kind of message. The size limit applies to the header and body together."""

MAX_MESSAGE_BYTES = max(rule.cap for rule in KINDS.values())
"""The size limit of the largest kind of message."""

KEYGEN_KINDS = frozenset(kind for kind in Kind if Kind.KEYGEN_REQUEST <= kind <= Kind.KEYGEN_FINAL)
DRILL_KINDS = frozenset(kind for kind in Kind if Kind.DRILL_REQUEST <= kind <= Kind.DRILL_FINAL)
OPTIONAL_KINDS = frozenset(kind for kind in Kind if kind >= Kind.ORACLE_OFFER)
"""The kinds of optional features. One that nothing awaits, as after a restart or a change of policy, is dropped."""
