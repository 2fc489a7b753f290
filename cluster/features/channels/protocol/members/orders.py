"""What a host asks of the members of a channel wallet, and their replies.

A message holds several orders. A member carries them out in order, and sends one reply for each.
`Order` and `Reply` list them all. Those about the log, verdicts and exits are defined here.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, field

from cluster.features.channels.protocol.kept_orders import AskKeptOrder, KeptOrder
from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.protocol.members.handover import HandoverOrder, PastPage, Retirements
from cluster.features.channels.protocol.members.hosts import (
    Aliases,
    AskIdentity,
    Hosting,
    KeepAliases,
    KeepNotes,
    ShowHost,
)
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.features.channels.protocol.members.payment_orders import (
    AskLapsed,
    AskPayment,
    AskPreimage,
    PaymentJudged,
    ShowEnded,
    ShowPreimage,
)
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.members.signing_orders import (
    AskClaimNonces,
    AskExitNonce,
    AskNonces,
    ClaimParts,
    Draft,
    Nonces,
    Parts,
    SignClaim,
    SignClose,
    SignCommitment,
)
from cluster.protocol.messages.types import SignedMessage
from lightning.log.state import OurCommitment, Proposal, State
from lightning.log.steps import Ack, Certificate, Entry, Verdict
from lightning.revocation import RevocationProof
from lightning.values import MAX_MEMBERS, U63, Bytes32, Bytes33, Bytes64, RawTx, Text, Value

MAX_ORDERS = 128

MAX_ALIKE = 8
"""The most orders of one kind about one channel in a message. It bounds the work that a short message causes."""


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
    """Asks whether the policy allows the client's `TryChannel`. Answered by `Done`, which approves nothing.

    A peer's trial offer has no `request`.
    """

    proposal: Proposal
    request: SignedMessage | None


class AskAbandon(Value, frozen=True, tag="ask-abandon"):
    """Asks a member to promise that it has not signed our funding transaction and never will. Answered by `Judged`."""

    channel: Bytes32


class AskSecret(Value, frozen=True, tag="ask-secret"):
    """Asks for an opening of the secret of our revoked commitment `number`. Answered by `Opening`."""

    channel: Bytes32
    number: U63


class AskClose(Value, frozen=True, tag="ask-close"):
    """Asks whether the member would approve the client's `request` for a mutual close. Answered by `Done`.

    The host asks before it sends `shutdown`, which cannot be taken back.
    """

    channel: Bytes32
    request: SignedMessage


class AskExit(Value, frozen=True, tag="ask-exit"):
    """Asks for an opening of the exit lock, on the client's `request` for a forced close. Answered by `ExitOpening`.

    A member that has approved the exit before needs no request. `entry` is an entry on top of the certified state
    that another member holds: if it is valid, the member opens its later lock without acknowledging it.
    """

    channel: Bytes32
    request: SignedMessage | None = None
    entry: Entry | None = None


class Publish(Value, frozen=True, tag="publish"):
    """A signed spend of the funding coin, or a signed claim, to verify, store and broadcast. Answered by `Done`."""

    channel: Bytes32
    tx: RawTx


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
    | AskForward
    | AskLapsed
    | ShowEnded
    | ShowReturn
    | AskKeptOrder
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
    why: Text = field(name="reason")
    advice: Text = ""

    @property
    def reason(self) -> str:
        """Both texts in one line."""
        return f"{self.why}; {self.advice}" if self.advice else self.why

    def within(self, most_chars: int) -> Refused:
        """Return this refusal, or else the start of its line, which then has no advice of its own."""
        return self if len(self.reason) <= most_chars else Refused(self.tag, self.reason[:most_chars])


BEHIND = "log-behind"
"""The member needs `CatchUp` first."""

NONCES_GONE = "nonces-gone"
"""The member does not hold that nonce, and never will."""

NOT_READY = "not-ready"
"""The member may agree later: it is starting, or its view of the chain is not there yet."""

TOO_MANY = "channel-orders-too-many"
"""The order, or its reply, needs another message."""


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


class Opening(Value, frozen=True, tag="opening"):
    """A member's opening of a lock, with the proof that it is right if the order asked for that."""

    point: Bytes33
    proof: Bytes64 | None = None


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
    | KeptOrder
)


class Orders(Value, frozen=True):
    """The payload of `Kind.CHANNEL_ORDERS`."""

    orders: Annotated[tuple[Order, ...], Meta(max_length=MAX_ORDERS)]
