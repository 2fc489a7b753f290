"""What a host asks of the members of a channel wallet, and their replies.

A message holds several orders. A member carries them out in order, and sends one reply for each.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.handover import HandoverOrder, PastPage, Retirements
from cluster.features.channels.protocol.hosts import (
    Aliases,
    AskIdentity,
    Hosting,
    KeepAliases,
    KeepNotes,
    ShowHost,
)
from cluster.features.channels.protocol.pieces import AskPieces, Pieces
from cluster.protocol.messages.types import SignedMessage
from lightning.log.state import OurCommitment, Proposal, State
from lightning.log.steps import (
    Ack,
    Certificate,
    CertifiedEntry,
    Entry,
    Offered,
    PaymentVerdict,
    Steps,
    Verdict,
)
from lightning.revocation import RevocationProof
from lightning.values import (
    MAX_HTLCS,
    MAX_MEMBERS,
    U32,
    U63,
    Bytes32,
    Bytes33,
    Bytes66,
    Members,
    RawTx,
    Sats,
    Script,
    Text,
    Value,
)
from lightning.views import MAX_FEE_COINS, Claim

MAX_ORDERS = 128

MAX_ALIKE = 8
"""The most orders of one kind about one channel in a message. It bounds the work that a short message causes."""

PubNonces = Annotated[tuple[Bytes66, ...], Meta(min_length=1, max_length=1 + 2 * MAX_HTLCS)]
"""One signer's nonces. For a commitment: the funding nonce, then one for each HTLC output."""

SignerNonces = Annotated[tuple[PubNonces, ...], Meta(min_length=2, max_length=MAX_MEMBERS)]
"""The nonces of all signers, in the order of their indexes."""


class Place(StrEnum):
    """What a funding nonce is for. A member holds one for each place of a channel, besides its exit nonce."""

    THEIR_COMMITMENT = "their-commitment"
    CLOSEE = "closee"
    CLOSER = "closer"


class AskLog(Value, frozen=True, tag="ask-log"):
    """Answered by `Log`."""


class CatchUp(Value, frozen=True, tag="catch-up"):
    """A newer certified state for a member that missed entries. Answered by `Done`."""

    state: State
    certificate: Certificate


class Propose(Value, frozen=True, tag="propose"):
    """Answered by `Acked`. A member named as a signer in the entry makes its exit nonce now.

    Where w = n, a member that asks to come back acknowledges last, and needs the `acks` of all others.
    """

    entry: Entry
    acks: Annotated[tuple[Ack, ...], Meta(max_length=MAX_MEMBERS)] = ()


class Certified(Value, frozen=True, tag="certified"):
    """The certificate of the entry that the member acknowledged last. Answered by `Done`."""

    certificate: Certificate


class AskVerdict(Value, frozen=True, tag="ask-verdict"):
    """Answered by `Judged`. If we fund, `request` is the client's message, whose request id is the channel's id."""

    proposal: Proposal
    request: SignedMessage | None = None


class TryProposal(Value, frozen=True, tag="try-proposal"):
    """Asks whether the policy allows the client's `TryChannel`. Answered by `Done`, which approves nothing."""

    proposal: Proposal
    request: SignedMessage


class AskAbandon(Value, frozen=True, tag="ask-abandon"):
    """Asks a member to promise that it has not signed our funding transaction and never will. Answered by `Judged`."""

    channel: Bytes32


class AskExitNonce(Value, frozen=True, tag="ask-exit-nonce"):
    """Asks for the public nonce that the member made for this exit lock. Answered by `Nonces`; it makes none."""

    channel: Bytes32
    lock: U63


class Draft(Value, frozen=True, tag="draft"):
    """Asks for a part of the pre-signature of a `take` that follows the steps `before`. Answered by `Parts`."""

    before: Steps
    offered: Offered
    nonces: SignerNonces


class AskSecret(Value, frozen=True, tag="ask-secret"):
    """Asks for an opening of the secret of our revoked commitment `number`. Answered by `Opening`."""

    channel: Bytes32
    number: U63


class AskNonces(Value, frozen=True, tag="ask-nonces"):
    """Asks for fresh nonces, which replace those of this place. Answered by `Nonces`."""

    channel: Bytes32
    place: Place
    signers: Members
    htlcs: Annotated[int, Meta(ge=0, le=2 * MAX_HTLCS)] = 0


class SignCommitment(Value, frozen=True, tag="sign-commitment"):
    """Asks to sign the peer's newest commitment in the certified state. Answered by `Parts`."""

    channel: Bytes32
    number: U63
    nonces: SignerNonces
    peer_nonce: Bytes66


class AskClose(Value, frozen=True, tag="ask-close"):
    """Asks whether the member would approve the client's `request` for a mutual close. Answered by `Done`.

    The host asks before it sends `shutdown`, which cannot be taken back.
    """

    channel: Bytes32
    request: SignedMessage


class SignClose(Value, frozen=True, tag="sign-close"):
    """Asks to sign a mutual close. Answered by `Parts`.

    The peer's offer comes with `peer_psig`, and the peer pays the fee. Ours comes with the client's `request`,
    unless the member's certified state shows that the channel must close.
    """

    channel: Bytes32
    fee_sats: Sats
    locktime: U32
    their_script: Script
    has_their_output: bool
    nonces: SignerNonces
    peer_nonce: Bytes66
    peer_psig: Bytes32 | None = None
    request: SignedMessage | None = None


class AskExit(Value, frozen=True, tag="ask-exit"):
    """Asks for an opening of the exit lock, on the client's `request` for a forced close. Answered by `ExitOpening`.

    A member that has approved the exit before needs no request. `entry` is an entry on top of the certified state
    that another member holds: if it is valid, the member opens its later lock without acknowledging it.
    """

    channel: Bytes32
    request: SignedMessage | None = None
    entry: Entry | None = None


class AskClaimNonces(Value, frozen=True, tag="ask-claim-nonces"):
    """Answered by `Nonces`, one for each input, if the member finds the same duty by its own view."""

    claim: Claim
    signers: Members


class SignClaim(Value, frozen=True, tag="sign-claim"):
    """Answered by `ClaimParts`."""

    claim: Claim
    nonces: SignerNonces


class Publish(Value, frozen=True, tag="publish"):
    """A signed spend of the funding coin, or a signed claim, to verify, store and broadcast. Answered by `Done`."""

    channel: Bytes32
    tx: RawTx


class AskPayment(Value, frozen=True, tag="ask-payment"):
    """Asks a member to judge and book the client's `request` to pay an invoice. Answered by `PaymentJudged`.

    A member whose policy has conditions on the quorum needs `approvals`, the quorum's signed `Verdict` messages.
    """

    request: SignedMessage
    approvals: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_MEMBERS)] = ()


class AskLapsed(Value, frozen=True, tag="ask-lapsed"):
    """Asks for the statement `Lapsed` on a request whose `last_height` has passed. Answered by `Judged`."""

    request: SignedMessage


class ShowEnded(Value, frozen=True, tag="show-ended"):
    """The end of payments that a member has missed, so that it can correct its budgets. Answered by `Done`."""

    proof: CertifiedEntry


class AskPreimage(Value, frozen=True, tag="ask-preimage"):
    """Asks for an opening of the lock of an invoice that the certified state has accepted. Answered by `Opening`."""

    payment_hash: Bytes32


class ShowPreimage(Value, frozen=True, tag="show-preimage"):
    """A preimage or a peer's revocation secret that a claim needs, and the log does not bring. Answered by `Done`."""

    preimage: Bytes32


class ShowRevocation(Value, frozen=True, tag="show-revocation"):
    """A proof that our commitments up to some number are revoked, to verify and store. Answered by `Done`."""

    proof: RevocationProof


Order = (
    AskLog
    | CatchUp
    | AskPieces
    | Pieces
    | Propose
    | Certified
    | AskVerdict
    | TryProposal
    | AskAbandon
    | AskExitNonce
    | Draft
    | AskSecret
    | AskNonces
    | SignCommitment
    | AskClose
    | SignClose
    | AskExit
    | AskClaimNonces
    | SignClaim
    | Publish
    | AskPayment
    | AskLapsed
    | ShowEnded
    | AskPreimage
    | ShowPreimage
    | ShowRevocation
    | ShowHost
    | KeepNotes
    | KeepAliases
    | AskIdentity
    | HandoverOrder
)


class Done(Value, frozen=True, tag="done"):
    """The order was carried out."""


class Refused(Value, frozen=True, tag="refused"):
    """The order was not carried out. `tag` is a policy tag, or one of the codes below."""

    tag: Annotated[str, Meta(max_length=64, pattern=r"^[a-z0-9-]+\Z")]
    reason: Text


BEHIND = "log-behind"
"""The member needs `CatchUp` first."""

NONCES_GONE = "nonces-gone"
"""The member does not hold that nonce, and never will."""

NOT_READY = "not-ready"
"""The member may agree later: it is starting, or its view of the chain is not there yet."""

TOO_MANY = "channel-orders-too-many"
"""The order, or its reply, needs another message."""

UNDECIDED = "payment-undecided"
"""The member's policy waits for people, a delay or the other members' approvals."""


class Log(Value, frozen=True, tag="log"):
    """A member's newest certified state, and the entry on top of it that it has acknowledged."""

    state: State
    certificate: Certificate | None = None
    pending: Entry | None = None
    in_pieces: bool = False
    """True if `state` only stands for one that `AskPieces` fetches."""


class Acked(Value, frozen=True, tag="acked"):
    """A member's acknowledgement."""

    ack: Ack


class Judged(Value, frozen=True, tag="judged"):
    """A member's approval."""

    verdict: Verdict


class PaymentJudged(Value, frozen=True, tag="payment-judged"):
    """A member's approval of a payment, which it has booked."""

    verdict: PaymentVerdict


class Nonces(Value, frozen=True, tag="nonces"):
    """A signer's public nonces."""

    nonces: PubNonces


class Parts(Value, frozen=True, tag="parts"):
    """A signer's partial signatures, in the order of its nonces."""

    psigs: Annotated[tuple[Bytes32, ...], Meta(min_length=1, max_length=1 + 2 * MAX_HTLCS)]


class ClaimParts(Value, frozen=True, tag="claim-parts"):
    """A signer's partial signature for each input, and an encoding of the transaction that it built."""

    psigs: Annotated[tuple[Bytes32, ...], Meta(min_length=1, max_length=MAX_HTLCS + MAX_FEE_COINS)]
    built: RawTx


class Opening(Value, frozen=True, tag="opening"):
    """A member's opening of a lock."""

    point: Bytes33


class ExitOpening(Value, frozen=True, tag="exit-opening"):
    """A member's opening of the exit lock of `commitment`."""

    commitment: OurCommitment
    point: Bytes33


Reply = (
    Done
    | Refused
    | Log
    | AskPieces
    | Pieces
    | Acked
    | Judged
    | PaymentJudged
    | Nonces
    | Parts
    | ClaimParts
    | Opening
    | ExitOpening
    | Hosting
    | Aliases
    | Retirements
    | PastPage
)


class Orders(Value, frozen=True):
    """The payload of `Kind.CHANNEL_ORDERS`."""

    orders: Annotated[tuple[Order, ...], Meta(max_length=MAX_ORDERS)]
