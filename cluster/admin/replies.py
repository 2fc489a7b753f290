"""The replies of a running node or coordinator, shared by the process that sends them and the caller.

Field names and order are those of the JSON. Release 1 sends every field that has no default. A field added
later needs a default, because an older process does not send it.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.pending import (
    ChangeShown,
    Payment,
)


class BackupFile(Struct, frozen=True):
    """A wallet's name and stage, and the contents of its backup file."""

    wallet: str
    stage: str
    file: str


class Copied(Struct, frozen=True):
    """Confirmation that a backup copy is intact, with the wallet's new stage."""

    confirmed: bool
    stage: str


class WalletShown(Struct, frozen=True):
    """The public data of a wallet. `descriptor` is None until the wallet is complete."""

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


class AddressWindow(Struct, frozen=True):
    """A wallet's next unused address indexes. Coins are searched for below `looked_for` (receive, change)."""

    wallet: str
    next_receive: int
    next_change: int
    looked_for: tuple[int, int]


class Hold(Struct, frozen=True):
    """A freeze by another node or an approver, and its remaining time."""

    who: str
    left_ms: int


class Receipt(Struct, frozen=True):
    """A node's reply to a freeze: a result code, and the time for which that node keeps the wallet frozen."""

    code: str
    left_ms: int


class FrozenEverywhere(Struct, frozen=True):
    """The progress of this node's freeze at its peers: their receipts by name, and those that have not replied."""

    wanted_ms: int
    taken: dict[str, Receipt]
    not_heard_of: tuple[str, ...]


class NodeWallet(WalletShown, frozen=True):
    """A node's wallet, with its rescue addresses, freezes and last drill. `frozen` is the reason, or "" if not
    frozen.
    """

    rescue: tuple[str, ...]
    frozen: str
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None
    drill_passed_ms: int | None
    drill_due: bool


class FreezeState(Struct, frozen=True):
    """The freezes of a wallet after `freeze` or `thaw`."""

    wallet: str
    rescue: tuple[str, ...]
    frozen: bool
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None


class ChangeTexts(Struct, frozen=True):
    """The new and the old profile of a policy change, each with the profile it extends, and the new one's digest."""

    text: str
    base: str
    old_text: str
    old_base: str
    digest: str


class PolicyShown(Struct, frozen=True):
    """An active policy. `wallet` is None for the default policy, which covers the wallets without their own."""

    wallet: str | None
    version: int
    digest: str
    since_ms: int
    previous: str | None
    text: str
    base: str | None


class Quarantined(Struct, frozen=True):
    """The evidence of a rollback: `seen_by` has seen more of this node's records than the node now has."""

    since_ms: int
    records_here: int
    records_seen: int
    lineage_seen: int
    seen_by: str


class PeerShown(Struct, frozen=True, omit_defaults=True):
    """A peer node. The fields that default to None come from its heartbeat, and are omitted if none has arrived."""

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
    """An alarm `about` a node, with advice on what to `do`."""

    code: str
    about: str
    do: str


class Heads(Struct, frozen=True):
    """The state of this node's record log (`settled` once it is known to be the latest), its peers and its alarms."""

    lineage: int
    settled: bool
    waits_for: int
    waits_of: tuple[str, ...]
    anchor: str
    quarantine: Quarantined | None
    peers: tuple[PeerShown, ...]
    alarms: tuple[Alarm, ...]


class Complaint(Struct, frozen=True):
    """The number of invalid messages with one code from one sender."""

    about: str
    code: str
    count: int


class ChainShown(Struct, frozen=True):
    """The chain tip that a node's own backend reports. A non-empty `fault` is the alarm that makes the node
    distrust it.
    """

    where: str
    height: int
    tip_time: int
    fault: str


class StoreFinding(Struct, frozen=True):
    """The reason why a node has stopped using its state store."""

    code: str
    text: str


class StoreShown(Struct, frozen=True):
    """The status of a state store: how many records it has confirmed, how far it lags, and any error."""

    where: str
    store_id: str
    state: str
    confirmed: int
    behind: int
    trouble: str
    trouble_since_ms: int
    finding: StoreFinding | None


class EvidenceShown(Struct, frozen=True):
    """A complaint that is backed by signed messages."""

    id: str
    about: str
    role: str
    code: str
    at_ms: int


class NodeStatus(Struct, frozen=True):
    """The status of a node. The process adds `links`, `state_store`, `machine_copies_heard` and
    `chain_trouble`.

    `clock_off_ms` is how far this clock is ahead of the others if that makes messages invalid, and otherwise 0.
    `wrong_clocks` gives the same for other machines by name, and `clocks_say` describes both in a sentence.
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
    """The status of the gateway: its address, the connected phones, and message and error counts."""

    where: str
    phones: tuple[str, ...]
    letters: dict[str, int]
    turned_away: int
    faults: int
    push_failures: dict[str, str] = {}


class CoordinatorStatus(Struct, frozen=True):
    """The status of a coordinator. The process adds `traffic` and, if it has a gateway, `door`."""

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


class GrantLeftHere(Struct, frozen=True):
    """This node's part of a grant, and how much of that part is left."""

    sum_sats: int
    payments: int
    left_sats: int
    left_payments: int


class GrantShown(Struct, frozen=True):
    """A grant. `here` is None unless the node is running and has a policy."""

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
    """A single-use value, in hex, that the owner's next proof must cover."""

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


class ClockConfirmation(Struct, frozen=True):
    """The wall-clock time that the owner confirmed."""

    confirmed_ms: int


class QuarantineEnd(Struct, frozen=True):
    """The peer whose quarantine ended (empty for the node itself), and the lineage of the node's record log."""

    peer: str
    lineage: int


class GrantList(Struct, frozen=True):
    """The grants that have not been revoked, oldest first."""

    grants: list[GrantShown]


class GrantEnd(Struct, frozen=True):
    """A revoked grant."""

    id: str
    ended: bool


class ActivePolicies(Struct, frozen=True):
    """The active policies, with the default policy first."""

    policies: list[PolicyShown]


class PayeeFiles(Struct, frozen=True):
    """Packed payee lists in base64, keyed by their digests in hex."""

    payees: dict[str, str]


class EvidenceList(Struct, frozen=True):
    """The complaints that are backed by signed messages."""

    evidence: list[EvidenceShown]


class EvidenceFile(EvidenceShown, frozen=True):
    """A complaint, with the contents of a file that lets anyone verify it."""

    file: str


class EncodedRoster(Struct, frozen=True):
    """The encoded roster, in hex."""

    roster: str


class BundleJobStatus(Struct, frozen=True):
    """A bundle job: its id, the best `BundleReply` so far in hex (or empty), and whether that is final."""

    errand: str
    told: str
    is_done: bool


class Unlocked(Struct, frozen=True):
    """The lifetime of a terminal's new token."""

    life_ms: int


class Locked(Struct, frozen=True):
    """Confirmation that all terminals are locked."""

    locked: bool


class ClientSecret(Struct, frozen=True):
    """The client's transport secret key, in hex."""

    secret: str

    def __repr__(self) -> str:
        return "ClientSecret(...)"


class ClientSignature(Struct, frozen=True):
    """A signature by the client's identity key, in hex."""

    signature: str
