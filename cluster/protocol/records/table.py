"""The table of record kinds. `note` encodes a body as a record, and `read` decodes it."""

from __future__ import annotations

from functools import cache

from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.board import STATEMENT, StatementKept
from cluster.protocol.records.changes import (
    ChangeAnnounced,
    ChangeAnswered,
    ChangeConsented,
    ChangeDelayed,
    ChangeEnded,
    ChangeHeard,
    ChangeListsProposed,
    ChangeProposed,
    ConsentRecord,
)
from cluster.protocol.records.channel.channels import (
    ChannelAddressRecord,
    ChannelCloseDue,
    ChannelEntryRecord,
    ChannelHostRecord,
    ChannelHtlcsRecord,
    ChannelItemRecord,
    ChannelLoss,
    ChannelNotesRecord,
    ChannelOpenedRecord,
    ChannelsBack,
    ChannelStateRecord,
    ChannelsUnproven,
    ChannelTxRecord,
    ChannelVerdictRecord,
    HostNamed,
    HostPaymentRecord,
    PaymentBooked,
    PaymentsEnded,
    PaymentsRolledUp,
)
from cluster.protocol.records.held import SessionRecord, WalletHeld
from cluster.protocol.records.journal import (
    AddressRecord,
    AnswerRecord,
    ApproverReplyRecord,
    CharterAnswered,
    CharterRecord,
    ClosedRecord,
    ComplaintRecord,
    CopyConfirmed,
    CosigningRecord,
    FinalRecord,
    FrozenRecord,
    GrantRecord,
    GrantRevoked,
    JudgedRecord,
    KeygenFailed,
    KeygenSecond,
    KeygenStarted,
    NoticeRecord,
    PeerRefusedRecord,
    PolicyListsRecord,
    PolicyRecord,
    RequestRecord,
    RosterRecord,
    SignedRecord,
    ThawedRecord,
    UnlockedAnswerRecord,
    UnsureWaitRecord,
    UsedRecord,
    WaitRecord,
    WalletComplete,
    WalletCreationTime,
    WalletRecord,
)
from cluster.protocol.records.log import NO_WALLET, Body, Deleted, Record, side_hash
from cluster.protocol.records.members import (
    HoldersApproved,
    LaneRecord,
    LinkRecord,
    LinkSigned,
    NodeJoined,
    NoteKept,
    ProposalAnswered,
    ProposalSeen,
    Resumed,
    RosterSplit,
    SeatTaken,
    SettingsKept,
    ShareCertified,
    ShareDealt,
    SharesKept,
    StatementRecord,
    Suspended,
)
from cluster.protocol.records.offline import (
    KeygenDealt,
    OfflineAnswerReceived,
    OfflineRunRecord,
    StatementsWanted,
    StopsLacked,
)
from cluster.protocol.records.rejections import RejectionEnded, RejectionLifted, RejectionRecord
from cluster.protocol.records.signer.clocks import (
    BootRecord,
    ClockCorrected,
    ClockRecord,
    CutOffRecord,
    HourRecord,
    PeersHeardRecord,
    RecoveredRecord,
    SpendsMoved,
)
from cluster.protocol.records.signer.drills import DrillPassed, DrillSigned
from cluster.protocol.records.signer.freezes import FreezeIssued, FreezeMoved, FreezeReceived
from cluster.protocol.records.signer.heads import (
    LineageRecord,
    PeerDoubted,
    PeerHeads,
    PeerTrusted,
    QuarantineRecord,
)
from cluster.protocol.records.signer.holds import HoldRestored, HoldSettled, PolicyAmended
from cluster.protocol.records.signer.oracles import FollowedFrom, OracleConflict
from cluster.protocol.records.signer.payees import PayeeStatement, PayeeTimed, ProposalEnded, StopsLifted
from cluster.protocol.records.signer.payees_paid import PayeesPaid
from cluster.protocol.records.signer.precedents import (
    ApprovalRecord,
    KeptReplyRecord,
    KeptVerdictRecord,
    RefusalRecord,
)
from cluster.protocol.records.signer.shadows import (
    ShadowDifference,
    ShadowEnded,
    ShadowListsRecord,
    ShadowRecord,
)
from cluster.protocol.records.signer.sources import (
    ChainFactsRecord,
    ChainSeen,
    RefusedSpend,
    UnrequestedSpend,
)
from cluster.protocol.records.signer.swaps import SwapLocked, SwapRecord
from cluster.protocol.records.snapshots import DELETION, HistoryDeleted, SnapshotRecord
from cluster.protocol.records.tags import TAG_KINDS

KINDS: dict[str, type[Body]] = {
    "roster": RosterRecord,
    "roster-link": LinkRecord,
    "roster-split": RosterSplit,
    "address-lane": LaneRecord,
    "member-statement": StatementRecord,
    "proposal-seen": ProposalSeen,
    "proposal-answered": ProposalAnswered,
    "link-signed": LinkSigned,
    "holders-approved": HoldersApproved,
    "share-dealt": ShareDealt,
    "share-certified": ShareCertified,
    "shares-kept": SharesKept,
    "node-joined": NodeJoined,
    "seat-taken": SeatTaken,
    "suspended": Suspended,
    "resumed": Resumed,
    "settings-kept": SettingsKept,
    "device-note": NoteKept,
    "policy": PolicyRecord,
    "policy-lists": PolicyListsRecord,
    "change-proposed": ChangeProposed,
    "change-lists": ChangeListsProposed,
    "change-delayed": ChangeDelayed,
    "consent": ConsentRecord,
    "change-ended": ChangeEnded,
    "change-heard": ChangeAnnounced,
    "change-answered": ChangeAnswered,
    "change-consented": ChangeConsented,
    "change-read": ChangeHeard,
    "payee-statement": PayeeStatement,
    "payee-timed": PayeeTimed,
    "proposal-ended": ProposalEnded,
    "stops-lifted": StopsLifted,
    "boot": BootRecord,
    "clock": ClockRecord,
    "hour": HourRecord,
    "clock-corrected": ClockCorrected,
    "cut-off": CutOffRecord,
    "peers-heard": PeersHeardRecord,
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
    "refusal": RefusalRecord,
    "approval": ApprovalRecord,
    "payees-paid": PayeesPaid,
    **TAG_KINDS,
    "kept-reply": KeptReplyRecord,
    "rejection": RejectionRecord,
    "rejection-lifted": RejectionLifted,
    "rejection-ended": RejectionEnded,
    "kept-verdict": KeptVerdictRecord,
    "wait": WaitRecord,
    "wait-unsure": UnsureWaitRecord,
    "peer-refused": PeerRefusedRecord,
    "notice": NoticeRecord,
    "frozen": FrozenRecord,
    "thawed": ThawedRecord,
    "hold-restored": HoldRestored,
    "hold-settled": HoldSettled,
    "policy-amended": PolicyAmended,
    "drill-signed": DrillSigned,
    "drill-passed": DrillPassed,
    "freeze-issued": FreezeIssued,
    "freeze-heard": FreezeReceived,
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
    "spent-refused": RefusedSpend,
    "spent-unheard": UnrequestedSpend,
    "followed-from": FollowedFrom,
    "oracle-conflict": OracleConflict,
    "swap": SwapRecord,
    "swap-locked": SwapLocked,
    "channel-entry": ChannelEntryRecord,
    "channel-state": ChannelStateRecord,
    "channel-opened": ChannelOpenedRecord,
    "channel-verdict": ChannelVerdictRecord,
    "channel-booked": PaymentBooked,
    "channel-ended": PaymentsEnded,
    "channel-rolled-up": PaymentsRolledUp,
    "channel-notes": ChannelNotesRecord,
    "channel-host-named": HostNamed,
    "channel-tx": ChannelTxRecord,
    "channel-address": ChannelAddressRecord,
    "channel-htlcs": ChannelHtlcsRecord,
    "channel-unproven": ChannelsUnproven,
    "channel-back": ChannelsBack,
    "channel-close-due": ChannelCloseDue,
    "channel-loss": ChannelLoss,
    "channel-host": ChannelHostRecord,
    "host-payment": HostPaymentRecord,
    "channel-item": ChannelItemRecord,
    "visit": OfflineRunRecord,
    "keygen-dealt": KeygenDealt,
    "offline-heard": OfflineAnswerReceived,
    "statements-wanted": StatementsWanted,
    "stops-lacked": StopsLacked,
    STATEMENT: StatementKept,
    "snapshot": SnapshotRecord,
    DELETION: HistoryDeleted,
}
"""The stored name of each kind of record, except those of payments."""


_NAMES = {body: kind for kind, body in KINDS.items()}


@cache
def all_kinds() -> dict[str, type[Body]]:
    """Return `KINDS` together with the kinds of a client's payments, which a signing node never loads."""
    from cluster.protocol.records.client.payments import RECORD_KINDS
    from cluster.protocol.records.client.writers import WRITER_KINDS

    return KINDS | RECORD_KINDS | WRITER_KINDS


def note(body: Body, wallet_id: bytes = NO_WALLET) -> Record:
    """Encode `body` as a record about the wallet with `wallet_id` (32 bytes), or about no wallet."""
    name = _NAMES.get(type(body)) or next(name for name, kind in all_kinds().items() if kind is type(body))
    data, remains = encode(body), body.remains()
    if remains is body:
        return Record(name, wallet_id, data)
    return Record(name, wallet_id, side_hash(data) + (b"" if remains is None else encode(remains)), data)


def read(record: Record) -> Body:
    """Decode a record's body. Raises ValueError if its kind is unknown or its encoding is not canonical."""
    body = KINDS.get(record.kind) or all_kinds().get(record.kind)
    if body is None:
        return _read_old_kind(record)
    return decode(data, body) if (data := record.content) or not record.body else Deleted(0)


def _read_old_kind(record: Record) -> Body:
    from assent_migrations.record_kinds import OLD_KINDS

    if record.kind not in OLD_KINDS:
        raise ValueError(f"unknown kind of record {record.kind!r}; was it written by a newer version?")
    return OLD_KINDS[record.kind](record.content)
