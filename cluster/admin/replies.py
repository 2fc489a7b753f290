"""The types of the replies that a running node or coordinator sends on its control socket.

Field names and order are those of the JSON. Every field without a default has been sent since release 1. A
field added later needs a default, because an older process does not send it.
"""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType

from cluster.admin.channel_replies import MemberOfChannels
from cluster.admin.oracle_replies import OracleLink, OracleView, OwnOracle
from cluster.admin.pending import (
    ChangeShown,
    Payment,
)


class BackupFile(Struct, frozen=True):
    """A wallet's name, the stage that its creation has reached, and the contents of its backup file."""

    wallet: str
    stage: str
    file: str


class Copied(Struct, frozen=True):
    """The reply after an owner verifies a wallet backup. `stage` is how far wallet creation has progressed."""

    confirmed: bool
    stage: str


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


class AddressWindow(Struct, frozen=True):
    """A wallet's next unused address indexes. `looked_for` is where receive and change scanning stops (gap limit)."""

    wallet: str
    next_receive: int
    next_change: int
    looked_for: tuple[int, int]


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
    """

    rescue: tuple[str, ...]
    frozen: str
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None
    drill_passed_ms: int | None
    drill_due: bool
    is_resharing: bool = False


class FreezeState(Struct, frozen=True):
    """Who has frozen a wallet and for how long, as the reply to `freeze` or `thaw`."""

    wallet: str
    rescue: tuple[str, ...]
    frozen: bool
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None


class ChangeTexts(Struct, frozen=True):
    """A policy's text after and before a change. `base` and `old_base` are the parent profiles that they extend."""

    text: str
    base: str
    old_text: str
    old_base: str
    digest: str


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


class Alarm(Struct, frozen=True):
    """An alarm, with its code, the name of the node concerned (`about`) and advice for the owner (`do`)."""

    code: str
    about: str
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
    The serving loop fills in `links`, `state_store`, `machine_copies_heard` and `chain_trouble`.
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


class GrantLeftHere(Struct, frozen=True):
    """This node's allowance under a grant (pre-approval): the total sats and payments, and how many of each remain."""

    sum_sats: int
    payments: int
    left_sats: int
    left_payments: int


class GrantShown(Struct, frozen=True):
    """A grant (pre-approval of payments to one payee). `here` is this node's remaining allowance, if known."""

    id: str
    wallet: str
    to: str | None
    script: str
    sum_sats: int
    payments: int
    until_ms: int
    expired: bool
    must_sign: str | None
    made_at_ms: int
    here: GrantLeftHere | None


class SignedHere(Struct, frozen=True):
    """A spend that the node signed. `final` is True once the node has seen the fully signed transaction."""

    id: str
    at_ms: int
    payments: tuple[Payment, ...]
    fee_sats: int
    client: str
    final: bool


class AddressShown(Struct, frozen=True):
    """A receive address. `qr` has one string of 0s and 1s for each row of its QR code."""

    wallet: str
    network: str
    address: str
    index: int
    qr: tuple[str, ...]


class Sentence(Struct, frozen=True):
    """One sentence of a policy's description, and the heading (`part`) that it belongs under."""

    part: str
    text: str


class PolicyWords(Struct, frozen=True):
    """The active policy, described in plain English."""

    name: str
    digest: str
    version: int
    since_ms: int
    sentences: tuple[Sentence, ...]


class Challenge(Struct, frozen=True):
    """A single-use random value, in hex, that the owner must include in the next signed control request."""

    challenge: str


class NodeWallets(Struct, frozen=True):
    """The wallets of a node."""

    wallets: list[NodeWallet]


class CoordinatorWallets(Struct, frozen=True):
    """The wallets of a coordinator."""

    wallets: list[WalletShown]


class SignedSpends(Struct, frozen=True):
    """The spends that a node signed, newest first."""

    signed: list[SignedHere]


class DateConfirmation(Struct, frozen=True):
    """Whether the date that the owner saw has confirmed the node's clock."""

    confirmed: bool


class ClockConfirmation(Struct, frozen=True):
    """The wall-clock time that the owner confirmed."""

    confirmed_ms: int


class QuarantineEnd(Struct, frozen=True):
    """The reply after an owner lets a node sign again although that node's data was restored from an old copy.

    `peer` names the restored node ("" for this node). `lineage` numbers this node's record log, and rises each
    time this node resumes after such a restore.
    """

    peer: str
    lineage: int


class GrantList(Struct, frozen=True):
    """The grants (pre-approvals of payments) that have not been revoked, oldest first."""

    grants: list[GrantShown]


class GrantEnd(Struct, frozen=True):
    """Confirmation that a grant (pre-approval of payments) was revoked."""

    id: str
    ended: bool


class ActivePolicies(Struct, frozen=True):
    """The active policies, with the default policy first."""

    policies: list[PolicyShown]


class PayeeFiles(Struct, frozen=True):
    """The payee lists that policies load from files, in base64, keyed by their digests in hex."""

    payees: dict[str, str]


class EvidenceList(Struct, frozen=True):
    """The reports of misbehaving peers for which signed messages are stored as proof."""

    evidence: list[EvidenceShown]


class EvidenceFile(EvidenceShown, frozen=True):
    """A report that a peer misbehaved, with the contents of a file that lets anyone verify the report."""

    file: str


class EncodedRoster(Struct, frozen=True):
    """The encoded roster, in hex."""

    roster: str


class BundleJobStatus(Struct, frozen=True):
    """The progress of `assent offline export` or `import`, which exchange files with an air-gapped signer.

    `errand` is the job's id. `told` is the best coordinator reply so far (a `BundleReply` in hex), or "" if
    none.
    """

    errand: str
    told: str
    is_done: bool


class WalletCall(Struct, frozen=True):
    """The progress of an owner's request to the wallet service on the coordinator's device.

    `state` is `sent`, or the state in the coordinator's latest `WalletRelayReply`. `data`, in hex, is the
    signed request when the call starts, and the service's signed answer once the state is `answered`.
    """

    id: str
    state: str
    data: str


class Unlocked(Struct, frozen=True):
    """The reply to `assent unlock`: how long the terminal's token remains valid."""

    life_ms: int


class Locked(Struct, frozen=True):
    """Confirmation that every token issued by `assent unlock` has been revoked."""

    locked: bool


class ClientSecret(Struct, frozen=True):
    """The secret key, in hex, with which this device's client authenticates its network connections."""

    secret: str

    def __repr__(self) -> str:
        return "ClientSecret(...)"


class ClientSignature(Struct, frozen=True):
    """A signature by the client's identity key, in hex."""

    signature: str
