"""The types of the replies that a running node or coordinator sends on its control socket.

Field names and order are those of the JSON.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.control.status_replies import (
    EvidenceShown,
    FrozenEverywhere,
    Hold,
    NodeWallet,
    PolicyShown,
    WalletShown,
)
from cluster.protocol.payees.shown import Payment


class BackupFile(Struct, frozen=True):
    """A wallet's name, the stage that its creation has reached, and the contents of its backup file."""

    wallet: str
    stage: str
    file: str


class Copied(Struct, frozen=True):
    """The reply after an owner verifies a wallet backup. `stage` is how far wallet creation has progressed."""

    confirmed: bool
    stage: str


class MarkedMoved(Struct, frozen=True):
    """The name of the wallet that the node has marked as moved."""

    wallet: str


class AddressWindow(Struct, frozen=True):
    """A wallet's next unused address indexes. `looked_for` is where receive and change scanning stops (gap limit)."""

    wallet: str
    next_receive: int
    next_change: int
    looked_for: tuple[int, int]


class FreezeState(Struct, frozen=True):
    """Who has frozen a wallet and for how long, as the reply to `freeze` or `thaw`."""

    wallet: str
    rescue: tuple[str, ...]
    frozen: bool
    frozen_by_owner: bool
    frozen_by: tuple[Hold, ...]
    frozen_everywhere: FrozenEverywhere | None
    approved_channel_sats: int | None = None  # what approved channel payments can still send, if known


class ChangeTexts(Struct, frozen=True):
    """A policy's text after and before a change. `base` and `old_base` are the parent profiles that they extend."""

    text: str
    base: str
    old_text: str
    old_base: str
    digest: str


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
    is_default: bool = False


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


class OraclesAsked(Struct, frozen=True):
    """How many oracles of a profile have yet to tell their backends."""

    unheard: int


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
    host: str = ""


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
