"""The record bodies about wallets, policies and signing requests.

Every body has a wall clock time, `at_ms`. No record contains an unsealed secret.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.changes.policies import ProfileText
from cluster.protocol.messages.kinds import (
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
from cluster.protocol.records.changes import Payees
from cluster.protocol.records.log import Body

Sats = Annotated[int, Meta(ge=0, le=2**53)]
Text = Annotated[str, Meta(max_length=500)]
Coin = tuple[Bytes32, Annotated[int, Meta(ge=0, le=2**32 - 1)]]
"""An outpoint: txid in internal order, and output index."""


class RosterRecord(Body, frozen=True):
    """The roster that the owner accepted after comparing its fingerprint."""

    roster: bytes


class PolicyRecord(Body, frozen=True):
    """A policy became active. `text` is the owner's profile, and `base` is the parent profile that it extends.

    `version` counts from 1 for each wallet. `previous` is the replaced profile's digest, or zeros. `policy_ms`
    is the activation time on the budgets' clock. `listed` gives the time at which each listed payee script was
    added.
    """

    version: Count
    text: ProfileText
    base: ProfileText
    digest: Bytes32
    previous: Bytes32
    policy_ms: Millis
    listed: tuple[tuple[bytes, Millis], ...]


class PolicyListsRecord(PolicyRecord, frozen=True):
    """A policy that loads payee lists from files became active. `payees` holds each list's digest and content.

    Because lists can be long, `listed` is left empty. Instead, `dates` holds the times at which payees were
    added, and `places` holds a two-byte index into `dates` for each payee, in order.
    """

    payees: Payees
    dates: Annotated[tuple[Millis, ...], Meta(max_length=65_536)]
    places: bytes


class CharterRecord(Body, frozen=True):
    """A client proposed a new wallet with this charter. `request` is the client's signed message."""

    request: SignedMessage
    charter: bytes


ChannelTerms = tuple[int, str, tuple[bytes, ...] | None]
"""For a channel wallet's first policy: the cap in satoshis, the dealer or "", and the peers, or None for anyone."""


class CharterAnswered(Body, frozen=True):
    """The owner's approval or rejection of a proposed wallet."""

    charter_digest: Bytes32
    yes: bool
    terms: ChannelTerms | None = None


class KeygenStarted(Body, frozen=True):
    """The coordinator has every participant's first key generation (ChillDKG) message. These messages are public."""

    charter_digest: Bytes32
    session_id: Bytes32
    consents: tuple[SignedMessage, ...]
    messages: tuple[bytes, ...]


class KeygenSecond(Body, frozen=True):
    """A participant's second key generation message. Nodes store it before sending, and coordinators on receipt."""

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
    """Key generation succeeded. The record holds the charter and the recovery data, which a node stores encrypted."""

    charter: bytes
    recovery_data: bytes


MAX_DATE_AHEAD_MS = 86_400_000
"""How far a wallet's creation time may lie after the newest block or its first coin before it is corrected."""


class WalletCreationTime(Body, frozen=True):
    """The creation time of a wallet made elsewhere, or while the clock was ahead. None of its UTXOs is older."""

    made_ms: Millis


class CopyConfirmed(Body, frozen=True):
    """The owner verified a backup of the wallet. `ack` is this node's signed receipt for that."""

    ack: Ack


class WalletComplete(Body, frozen=True):
    """Every member has signed a receipt for a verified backup, so the wallet's addresses may be shown."""

    acks: tuple[Ack, ...]


class AddressRecord(Body, frozen=True):
    """A client issued the receive address with this index, so it is not issued again."""

    index: Count


class RequestRecord(Body, frozen=True):
    """A client asked for a PSBT to be signed. A node stores its verdict atomically with this record."""

    request: SignedMessage


class JudgedRecord(Body, frozen=True):
    """The node's decision on a request under the policy with `policy_digest`."""

    request_id: Bytes32
    spend_id: Bytes32
    decision: Count
    codes: tuple[Code, ...]
    policy_digest: Bytes32


class AnswerRecord(Body, frozen=True):
    """The owner approved or rejected a request. An approval covers one PSBT, a rejection the whole transaction.

    `policy_ms` is the time on the budgets' clock. `matched` is True if the owner typed the number shown on the
    requesting device.
    """

    request_id: Bytes32
    spend_id: Bytes32
    yes: bool
    policy_ms: Millis
    matched: bool


class UnlockedAnswerRecord(AnswerRecord, frozen=True):
    """The owner approved using an `assent unlock` token. This does not count if the policy requires the passphrase."""


class ApproverReplyRecord(Body, frozen=True):
    """An approver's signed approval or rejection (`word`). A node notes its arrival time in `policy_ms`."""

    word: SignedMessage
    policy_ms: Millis


class WaitRecord(Body, frozen=True):
    """The policy delayed signing a transaction. The delay started at `since_ms` on the budgets' clock."""

    spend_id: Bytes32
    since_ms: Millis


class UnsureWaitRecord(WaitRecord, frozen=True):
    """A delay that started while peers had not confirmed the clock."""


class PeerRefusedRecord(Body, frozen=True):
    """Another node, for whose `role` the policy waits (`quorum.or_after`), refused a request."""

    request_id: Bytes32
    spend_id: Bytes32
    node: Bytes32
    role: Text


class NoticeRecord(Body, frozen=True):
    """The policy notified the owner about a signing request. `text` is the notification."""

    request_id: Bytes32
    text: Text


class FrozenRecord(Body, frozen=True):
    """The wallet is frozen at this node from here on, for the reason `why`: by its owner, or else `by_rule`."""

    why: Text
    by_rule: bool = False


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
    """This node signed a request. The partial signatures and their nonces are stored here before they are sent.

    Amounts, outpoints and next unused address indexes are included, so that start-up can rebuild the budgets
    and the wallet without parsing the PSBT. `asked` marks what windows with `counts: unasked` leave out.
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
    asked: bool = False

    @property
    def is_proof(self) -> bool:
        """True if a text was signed (BIP 322). Every transaction has a coin, and a proof has none."""
        return not self.outpoints


class FinalRecord(Body, frozen=True):
    """A request's verified, fully signed transaction. The `next_` fields are the address indexes after those it
    uses.
    """

    request_id: Bytes32
    signatures: tuple[TaskSignatures, ...]
    signers: tuple[Count, ...]
    transaction: bytes
    next_receive: Count
    next_change: Count


class CosigningRecord(Body, frozen=True):
    """The nodes have signed a request, which now awaits an external signer. `parts` has the signatures and nonces."""

    request_id: Bytes32
    parts: tuple[SignerPart, ...]


class ClosedRecord(Body, frozen=True):
    """The request ended without a finished transaction, for the reason `code`."""

    request_id: Bytes32
    code: Code


class ComplaintRecord(Body, frozen=True):
    """The party `about` sent an invalid message. `evidence` holds the message if it proves misbehaviour."""

    about: Bytes32
    code: Code
    evidence: tuple[SignedMessage, ...]


class UsedRecord(Body, frozen=True):
    """The wallet's addresses below these indexes are said to be used, by this device's owner or else by peers."""

    next_receive: Count
    next_change: Count
    is_by_owner: bool = False

    @classmethod
    def by_owner(cls, at_ms: int, next_receive: int, next_change: int) -> UsedRecord:
        """Return the record of indexes that this device's owner has declared."""
        return cls(at_ms, next_receive, next_change, is_by_owner=True)

    def declared(self, before: tuple[int, int] = (0, 0)) -> tuple[int, int]:
        """Return the highest indexes that the owner has declared, in this record or `before` it."""
        if not self.is_by_owner:
            return before
        return max(before[0], self.next_receive), max(before[1], self.next_change)
