"""The status of a node or coordinator, as its control socket sends it. The rules of `replies` apply."""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType

from cluster.admin.control.channel_replies import ChannelHealth, MemberOfChannels
from cluster.admin.control.oracle_replies import OracleLink, OracleView, OwnOracle
from cluster.admin.control.pending import ChangeShown
from cluster.protocol.messages.changes.holds import HoldKind


class WalletShown(Struct, frozen=True):
    """The public data of a wallet. `descriptor` is None until every owner has confirmed a copy of the backup.

    `t` and `n` are those of the shares that count. `share_epoch` counts the sharings of the key from 1.
    """

    name: str
    wallet_id: str
    network: str
    stage: str
    t: int
    n: int
    cosigners: int
    leaves: tuple[str, ...]
    scheme: str
    wallet_key: str
    chain_code: str
    recovery_data: str
    descriptor: str | None
    next_receive: int
    next_change: int
    share_epoch: int = 1
    is_moved: bool = False


class Hold(Struct, frozen=True):
    """A temporary wallet freeze requested by `who` (another node or an approver). It expires in `left_ms`."""

    who: str
    left_ms: int


class Receipt(Struct, frozen=True):
    """A peer's reply to a request to freeze a wallet: a result code, and how long the peer keeps the wallet frozen."""

    code: str
    left_ms: int


class FrozenEverywhere(Struct, frozen=True):
    """The progress of freezing a wallet on all nodes. `taken` has the replies so far, keyed by node name."""

    wanted_ms: int
    taken: dict[str, Receipt]
    not_heard_of: tuple[str, ...]
    age_ms: int = 0  # since it was issued; the receipts' times do not count down


class NodeWallet(WalletShown, frozen=True, kw_only=True):
    """A wallet as its node reports it: the public data, any freezes, and when a test signature last passed.

    `rescue` lists the addresses allowed for an emergency sweep. `frozen` is the reason for a freeze, or "".
    `is_resharing` is True from the roster link of a change of nodes until its new shares are final.
    `declared_used` has the highest `--used` and `--used-change` that the owner has given this node.
    """

    rescue: tuple[str, ...]
    frozen: str
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None
    drill_passed_ms: int | None
    drill_due: bool
    frozen_by_rule: bool = False
    is_resharing: bool = False
    declared_used: tuple[int, int] = (0, 0)


class PolicyShown(Struct, frozen=True):
    """An active policy. `wallet` is None for the default policy, which covers wallets with no policy of their own."""

    wallet: str | None
    version: int
    digest: str
    since_ms: int
    previous: str | None
    text: str
    base: str | None


class Quarantined(Struct, frozen=True):
    """Why a node stopped signing: it has fewer records than `seen_by` once saw, so its data is an old copy."""

    since_ms: int
    records_here: int
    records_seen: int
    lineage_seen: int
    seen_by: str


class PeerShown(Struct, frozen=True, omit_defaults=True):
    """A peer node's status. Fields that default to None come from its heartbeat and are omitted until one arrives."""

    name: str
    heard_s: int | None
    hidden: bool
    doubt: str
    records: int | None = None
    record_head: str | None = None
    lineage: int | None = None
    clock_off_ms: int | None = None
    policies: dict[str, str] | None = None
    frozen: tuple[str, ...] | None = None
    was_restored: bool = False
    """True if it has signed that its log began anew, as after a recovery, or if it was caught with an old log."""


_NEXT_STEPS = {
    "rollback": "follow `assent pages restore-a-device#end-a-quarantine`, and then run `assent quarantine end`",
    "rollback-unproven": "start and connect the other nodes, or end the wait with `assent quarantine end`",
    "peer-rolled-back": "once its owner has followed `assent pages restore-a-device#end-a-quarantine`, run "
    "`assent quarantine end --peer {name}` on each other node",
    "peer-two-lives": "erase all copies of it but one, and then run "
    "`assent quarantine end --peer {name}` on each other node",
    "peer-hidden": "unless it is off on purpose, run `assent run` there, or open its app",
    "peer-frozen": "`assent status` there, or its app, says who froze it and how that ends",
    "spent-unheard": "look in `assent history`, and if nobody meant that, run `assent freeze --everywhere` now",
}
_CHAIN_STEP = (
    "run `assent chain test --node`, and repair the backend or replace it with `assent chain use URL --node`"
)


class Alarm(Struct, frozen=True):
    """An alarm, with its code, the name of the node concerned (`about`) and advice for the owner (`do`)."""

    code: str
    about: str
    do: str

    @classmethod
    def of(cls, code: str, about: str) -> Alarm:
        """Return an alarm about a node's records, a peer or the chain, with its next step."""
        return cls(code, about, _NEXT_STEPS.get(code, _CHAIN_STEP).format(name=about))


class RestoredHold(Struct, frozen=True):
    """A decision that a restored node had lost. `about` names its wallet, member or grant, and `do` is advice."""

    kind: HoldKind
    about: str
    signed_ms: int
    text: str
    do: str


class Heads(Struct, frozen=True):
    """The result of checking that a node's data is not an old copy (`settled` if it passed), with peers and alarms."""

    lineage: int
    settled: bool
    waits_for: int
    waits_of: tuple[str, ...]
    anchor: str
    quarantine: Quarantined | None
    peers: tuple[PeerShown, ...]
    alarms: tuple[Alarm, ...]
    restored: tuple[RestoredHold, ...] = ()
    holds_trouble: str = ""  # why the owner's further decisions would not come back after a restore


class Complaint(Struct, frozen=True):
    """A count of the invalid messages that the sender `about` has sent with the error `code`."""

    about: str
    code: str
    count: int


class ChainShown(Struct, frozen=True):
    """The newest block that a node's chain backend reports. `fault` says why the backend is distrusted, or is ""."""

    where: str
    height: int
    tip_time: int
    fault: str


class StoreFinding(Struct, frozen=True):
    """The reason why a node stopped using its state store (the remote encrypted copy of its records)."""

    code: str
    text: str


class StoreShown(Struct, frozen=True):
    """The status of the remote encrypted copy of a node's records: how many it has stored, its lag, and any error."""

    where: str
    store_id: str
    state: str
    confirmed: int
    behind: int
    trouble: str
    trouble_since_ms: int
    finding: StoreFinding | None


class EvidenceShown(Struct, frozen=True):
    """A report that a peer misbehaved, for which the peer's signed messages are stored as proof."""

    id: str
    about: str
    role: str
    code: str
    at_ms: int


class NodeStatus(Struct, frozen=True):
    """The status of a node, as shown by `assent status`.

    `clock_off_ms` is how far this node's clock is ahead of its peers' (0 if the offset is harmless).
    `wrong_clocks` maps other machines' names to their offsets. `clocks_say` is a sentence about these offsets.
    The serving loop fills in `links`, `state_store`, `machine_copies_heard`, `chain_trouble` and `is_replaced`.
    """

    role: str
    name: str
    network: str
    records: int
    record_head: str
    clock_in_doubt: bool
    heads: Heads
    policies: tuple[PolicyShown, ...]
    policy_changes: tuple[ChangeShown, ...]
    wallets: tuple[NodeWallet, ...]
    pending: int
    notices: tuple[str, ...]
    requests: dict[str, int]
    complaints: tuple[Complaint, ...]
    dropped: tuple[Complaint, ...]
    clock_off_ms: int = 0
    wrong_clocks: dict[str, int] = {}
    clocks_say: str = ""
    links: dict[str, str] = {}
    state_store: StoreShown | None = None
    machine_copies_heard: bool = False
    chain: ChainShown | None = None
    chain_trouble: str = ""
    verdicts: dict[str, int] = {}  # stored since this start, by decision
    clock_missing: tuple[str, ...] = ()  # the peers that have not confirmed an untrusted clock
    date_to_confirm_ms: int | None = None  # the wall time, if it lacks only the owner's confirmation
    oracle_views: tuple[OracleView, ...] | UnsetType = UNSET  # UNSET is false, and absent from the JSON
    oracle: OwnOracle | UnsetType = UNSET
    channels: tuple[MemberOfChannels, ...] | UnsetType = UNSET
    features: dict[str, object] | UnsetType = UNSET  # the sections of features that have no field above
    is_replaced: bool | UnsetType = UNSET  # whether Assent's files have changed since the node started
    other_releases: tuple[str, ...] = ()  # a line for each machine of another release
    budgets_await_date: bool | UnsetType = UNSET  # they refill only once the date is confirmed
    behind: tuple[str, ...] | UnsetType = UNSET  # the coordinators that have yet to tell it what it missed

    @property
    def missing_code(self) -> str:
        """Why the node cannot load all of its code, and what follows from that, or ""."""
        replaced = (
            "Assent was installed again while this node ran, so commands such as `assent approve` may fail"
        )
        alarms = (alarm.do for alarm in self.heads.alarms if alarm.code == "restart-needed")
        return next(alarms, replaced if self.is_replaced else "")

    @property
    def awaits_backend(self) -> bool:
        """True if no chain backend has reported or failed since the start."""
        return self.chain is None and not self.chain_trouble


class NodeReach(Struct, frozen=True):
    """A node's name, and its reachability as a coordinator sees it."""

    name: str
    reach: str


class WalletMade(Struct, frozen=True):
    """The stage of a wallet's key generation, with an error code if it failed."""

    name: str
    stage: str
    code: str


class GatewayStatus(Struct, frozen=True):
    """The status of the gateway for phones: its address, the connected phones, and message and error counts."""

    where: str
    phones: tuple[str, ...]
    letters: dict[str, int]
    turned_away: int
    faults: int
    push_failures: dict[str, str] = {}
    app: str = ""
    """The `PIN.HOST:PORT` that the Android app connects to, if the gateway listens for it."""
    app_failure: str = ""
    """Why the app's listener is not open. The coordinator keeps trying to open it."""


class CoordinatorStatus(Struct, frozen=True):
    """A coordinator's status. `door` describes the gateway for phones. The serving loop sets `door` and `traffic`."""

    role: str
    name: str
    network: str
    records: int
    record_head: str
    nodes: tuple[NodeReach, ...]
    wallets: tuple[WalletMade, ...]
    requests: dict[str, int]
    complaints: tuple[Complaint, ...]
    dropped: tuple[Complaint, ...]
    traffic: dict[str, int] = {}
    door: GatewayStatus | None = None
    oracles_offered: dict[str, str] | UnsetType = UNSET  # oracle keys, by node name
    oracle_links: tuple[OracleLink, ...] | UnsetType = UNSET
    features: dict[str, object] | UnsetType = UNSET
    air_gapped: tuple[str, ...] | UnsetType = UNSET  # the nodes that have answered in a bundle
    channels: tuple[ChannelHealth, ...] | UnsetType = UNSET  # of the wallets that it hosts
    other_releases: tuple[str, ...] = ()  # a line for each machine of another release
