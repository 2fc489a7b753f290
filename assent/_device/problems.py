"""The findings of `assent doctor`."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

__all__ = ["Problem", "ProblemCode", "Reminder"]


class ProblemCode(StrEnum):
    """The kinds of problem. The values appear in the JSON output and do not change."""

    NO_ANCHOR = "no-anchor"
    ANCHOR_MISSING = "anchor-away"
    ANCHOR_ON_DATA_DISK = "anchor-beside"
    STOPPED = "stopped"
    ALARM = "alarm"
    SERVICE_STOPPED = "service-stopped"
    PROGRAMS_HELD = "programs-held"
    SERVICE_SETTINGS = "service-settings"
    SERVICE_OUTDATED = "service-restart-needed"
    COORDINATOR_UNREACHABLE = "coordinator-away"
    APP_NOT_LISTENING = "app-not-listening"
    WRONG_CLOCK = "clock"
    CLOCK_IN_DOUBT = "clock-in-doubt"
    RESTART_NEEDED = "restart-needed"
    NO_POLICY = "no-policy"
    DEVICE_REMOVED = "device-removed"
    MEMBER_CHANGE_OPEN = "member-change-open"
    MEMBER_SUSPENDED = "member-suspended"
    EPOCH_UNACKNOWLEDGED = "epoch-unacknowledged"
    RIVAL_ACKNOWLEDGED = "rival-acknowledged"
    ROSTER_SPLIT = "roster-split"
    RESHARING_UNFINISHED = "resharing-unfinished"
    RESHARING_STUCK = "resharing-stuck"
    OLDER_RELEASE = "older-release"
    SIGNER_UNANSWERED = "signer-unanswered"
    NO_BACKUP_ELSEWHERE = "no-copy-outside"
    BACKUP_COPY_OUTDATED = "copy-outdated"
    SINGLE_LOSS = "single-loss"
    NO_RESCUE = "no-rescue"
    COPIED_RULES_DIFFER = "copied-rules-differ"
    POLICIES_DIFFER = "policies-differ"
    POLICY_OUTDATED = "policy-outdated"
    HOLD_RESTORED = "hold-restored"
    HOLDS_FULL = "holds-full"
    VACANT_ROLE = "vacant-role"
    LEAF_OPENING = "leaf-opening"
    LEAF_OPEN = "leaf-open"
    ONE_MACHINE = "one-machine"
    CHAIN_UNREACHABLE = "chain-away"
    NO_DRILL = "no-drill"
    NO_DEPOSIT = "no-deposit"
    NO_PAYMENT = "no-payment"
    LOSSES_UNCHECKED = "losses-unchecked"
    VIEW_NOT_FRESH = "view-not-fresh"
    ORACLE_SILENT = "oracle-silent"
    ORACLE_UNHEARD = "oracle-unheard"
    NO_SPARE_ORACLE = "no-spare-oracle"
    ORACLES_SHARE_BACKEND = "oracles-share-backend"
    ORACLE_CONFLICT = "oracle-conflict"
    OWN_ORACLE_SILENT = "own-oracle-silent"
    OWN_ORACLE_NOT_ATTESTING = "own-oracle-not-attesting"
    CHANNEL_AT_RISK = "channel-at-risk"
    CHANNEL_BOOK_LOST = "channel-book-lost"
    CHANNEL_BOOK_LOW = "channel-book-low"
    CHANNEL_CLAIM_DEADLINE = "channel-claim-deadline"
    CHANNEL_CLOSE_STUCK = "channel-close-stuck"
    CHANNEL_DISK_LOW = "channel-disk-low"
    CHANNEL_DUTY_LATE = "channel-duty-late"
    CHANNEL_EXIT_COINS = "channel-exit-coins"
    CHANNEL_EXIT_NEAR = "channel-exit-near"
    CHANNEL_EXITS_STOPPED = "channel-exits-stopped"
    CHANNEL_FALSE_LOCK = "channel-false-lock"
    CHANNEL_FEE_HIGH = "channel-fee-high"
    CHANNEL_FORWARDING = "channel-forwarding"
    CHANNEL_HALTED = "channel-halted"
    CHANNEL_HANDOVER = "channel-handover"
    CHANNEL_HOST_AWAY = "channel-host-away"
    CHANNEL_JUSTICE = "channel-justice"
    CHANNEL_LINK_DOWN = "channel-link-down"
    CHANNEL_LOSS = "channel-loss"
    CHANNEL_MEMBER_BEHIND = "channel-member-behind"
    CHANNEL_MEMBER_RETURNING = "channel-member-returning"
    CHANNEL_MEMBER_SILENT = "channel-member-silent"
    CHANNEL_MEMBER_UNFIT = "channel-member-unfit"
    CHANNEL_NEEDS_HOST = "channel-needs-host"
    CHANNEL_NO_VIEW = "channel-no-view"
    CHANNEL_OPEN_STUCK = "channel-open-stuck"
    CHANNEL_ORACLE_KEYS = "channel-oracle-keys"
    CHANNEL_PEER_AWAY = "channel-peer-away"
    CHANNEL_REORGANISED = "channel-reorganised"
    CHANNEL_SALES_LOW = "channel-sales-low"
    CHANNEL_SALES_STOPPED = "channel-sales-stopped"
    CHANNEL_UNKNOWN = "channel-unknown"
    CHANNEL_UNPLACED = "channel-unplaced"
    CHANNEL_VIEW_WEAK = "channel-view-weak"
    CHANNEL_UPDATES_STOPPED = "channel-updates-stopped"
    CHANNEL_UPGRADE_WAITS = "channel-upgrade-waits"
    CHANNELS_UNCHECKED = "channels-unchecked"
    LOOP_OUT_AT_RISK = "loop-out-at-risk"
    LOOP_OUT_FAILING = "loop-out-failing"
    LOOP_OUT_LOST = "loop-out-lost"
    LOOP_OUT_UNSERVED = "loop-out-unserved"
    RENEWAL_UNFINISHED = "renewal-unfinished"
    NO_CLIENT_STORE = "no-client-store"
    FURTHER_CLIENTS = "further-clients"
    FORMER_STORE_OPEN = "former-store-open"
    STANDBY_OUTDATED = "standby-outdated"
    HTTP_OFF = "http-off"
    STORE_FAILING = "state-store-failing"
    STORE_UNVERIFIED = "state-store-unverified"
    STORE_NOT_DURABLE = "state-store-not-durable"
    STORE_NOT_CURRENT = "state-store-not-current"
    STORE_UNSETTLED = "state-store-unsettled"
    WRITER_SILENT = "writer-silent"
    NOBODY_NOTIFIED = "nobody-notified"
    NOTIFY_FAILING = "notify-failing"

    @property
    def is_reminder(self) -> bool:
        """True if a healthy wallet can have this finding, so that it must not fail a script or a monitor."""
        return self in _REMINDERS


_REMINDERS = {
    ProblemCode.CLOCK_IN_DOUBT,
    ProblemCode.BACKUP_COPY_OUTDATED,
    ProblemCode.NO_RESCUE,
    ProblemCode.COPIED_RULES_DIFFER,
    ProblemCode.POLICIES_DIFFER,
    ProblemCode.HOLD_RESTORED,
    ProblemCode.LOSSES_UNCHECKED,
    ProblemCode.NO_DRILL,
    ProblemCode.NO_DEPOSIT,
    ProblemCode.NO_PAYMENT,
}


class Problem(Struct, frozen=True):
    """One problem or reminder: `text` says what is wrong, and `do` says how to fix it."""

    code: ProblemCode
    text: str
    do: str

    @property
    def is_reminder(self) -> bool:
        """True if this finding must not fail a script or a monitor."""
        return self.code.is_reminder


class Reminder(Problem, frozen=True):
    """A finding that is no fault here, for example because it may be out of date or may end by itself."""

    @property
    def is_reminder(self) -> bool:
        """True, whatever the code."""
        return True
