"""What a running node or coordinator answers to its owner's commands: the process and the command both use these.

The names and the order of the fields are those of the JSON. Every process of release 1 sends the fields that have no
default; a field that comes later needs one, as an older process does not send it.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.pending import (
    ChangeShown,
    Payment,
)


class BackupFile(Struct, frozen=True):
    """The backup of a wallet."""

    wallet: str
    stage: str
    file: str


class Copied(Struct, frozen=True):
    """A copy of the backup is whole; the stage of its wallet now."""

    confirmed: bool
    stage: str


class WalletShown(Struct, frozen=True):
    """What is public of a wallet; the descriptor only once it is complete."""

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


class AddressesSaid(Struct, frozen=True):
    """How many addresses of a wallet count as used, and below which coins are looked for (receiving, change)."""

    wallet: str
    next_receive: int
    next_change: int
    looked_for: tuple[int, int]


class Hold(Struct, frozen=True):
    """Who else froze a wallet, and how long that holds."""

    who: str
    left_ms: int


class Receipt(Struct, frozen=True):
    """What another node said to a freeze."""

    code: str
    left_ms: int


class FrozenEverywhere(Struct, frozen=True):
    """What became of this node's freeze at the others."""

    wanted_ms: int
    taken: dict[str, Receipt]
    not_heard_of: tuple[str, ...]


class NodeWallet(WalletShown, frozen=True):
    """A wallet of a node: where a rescue may go, why it is frozen ("" where it is not), and its last drill."""

    rescue: tuple[str, ...]
    frozen: str
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None
    drill_passed_ms: int | None
    drill_due: bool


class FreezeSaid(Struct, frozen=True):
    """How a wallet stands after `freeze` or `thaw`."""

    wallet: str
    rescue: tuple[str, ...]
    frozen: bool
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None


class ChangeTexts(Struct, frozen=True):
    """What a change of a policy would put in force, what is in force there now, and the new one's digest."""

    text: str
    base: str
    old_text: str
    old_base: str
    digest: str


class PolicyShown(Struct, frozen=True):
    """A profile in force; no wallet where it is for all without their own."""

    wallet: str | None
    version: int
    digest: str
    since_ms: int
    previous: str | None
    text: str
    base: str | None


class Quarantined(Struct, frozen=True):
    """Why this node's records are an older copy: `seen_by` knows of more."""

    since_ms: int
    records_here: int
    records_seen: int
    lineage_seen: int
    seen_by: str


class PeerShown(Struct, frozen=True, omit_defaults=True):
    """Another node; what its own heartbeat says is left out where there was none."""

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
    """What is wrong with the records of a node, and what its owner can do."""

    code: str
    about: str
    do: str


class Heads(Struct, frozen=True):
    """Whether this node's records are the newest, and how its peers stand."""

    lineage: int
    settled: bool
    waits_for: int
    waits_of: tuple[str, ...]
    anchor: str
    quarantine: Quarantined | None
    peers: tuple[PeerShown, ...]
    alarms: tuple[Alarm, ...]


class Complaint(Struct, frozen=True):
    """Who sent what they should not have, and how often."""

    about: str
    code: str
    count: int


class ChainShown(Struct, frozen=True):
    """What a node's own source says of the chain of blocks; `fault` is the alarm for which it does not count."""

    where: str
    height: int
    tip_time: int
    fault: str


class StoreFinding(Struct, frozen=True):
    """Why a state store is not followed."""

    code: str
    text: str


class StoreShown(Struct, frozen=True):
    """How far a state store has confirmed the records."""

    where: str
    store_id: str
    state: str
    confirmed: int
    behind: int
    trouble: str
    trouble_since_ms: int
    finding: StoreFinding | None


class EvidenceShown(Struct, frozen=True):
    """A complaint that holds letters."""

    id: str
    about: str
    role: str
    code: str
    at_ms: int


class NodeStatus(Struct, frozen=True):
    """How a node stands; its process adds `links` and what follows it.

    `clock_off_ms` is how far this clock is ahead of the others, where it is too wrong for letters to count (else 0),
    `wrong_clocks` the same of other machines by name, and `clocks_say` both in words.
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
    """A node as a coordinator hears it."""

    name: str
    reach: str


class WalletMade(Struct, frozen=True):
    """How far the making of a wallet is, and why it failed."""

    name: str
    stage: str
    code: str


class GatewayStatus(Struct, frozen=True):
    """The door for phones: which are on the line, and what came."""

    where: str
    phones: tuple[str, ...]
    letters: dict[str, int]
    turned_away: int
    faults: int
    push_failures: dict[str, str] = {}


class CoordinatorStatus(Struct, frozen=True):
    """How a coordinator stands; its process adds the traffic, and the door if it has one."""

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
    """A node's part of a grant, and what is left of it."""

    sum_sats: int
    payments: int
    left_sats: int
    left_payments: int


class GrantShown(Struct, frozen=True):
    """A grant; `here` only where the node runs and has a policy."""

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
    """A spend that a node signed; `final` once it saw the whole transaction."""

    id: str
    at_ms: int
    payments: tuple[Payment, ...]
    fee_sats: int
    client: str
    final: bool


class AddressShown(Struct, frozen=True):
    """An address to be paid at; `qr` has a text of 0 and 1 for each row of its QR code."""

    wallet: str
    network: str
    address: str
    index: int
    qr: tuple[str, ...]


class Sentence(Struct, frozen=True):
    """One thing that a policy says, and the heading it belongs under."""

    part: str
    text: str


class PolicyWords(Struct, frozen=True):
    """The policy in force, in prose."""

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
    """A bundle job: its id, the best `BundleTold` so far in hex (or empty), and whether that is final."""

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
