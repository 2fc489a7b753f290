"""The orders with which members judge and end payments, and open or learn preimages."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import SignedMessage
from lightning.log.steps import CertifiedEntry, PaymentVerdict
from lightning.values import MAX_MEMBERS, Bytes32, Value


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
    with_proof: bool = False


class ShowPreimage(Value, frozen=True, tag="show-preimage"):
    """A preimage or a peer's revocation secret that a claim needs, and the log does not bring. Answered by `Done`."""

    preimage: Bytes32


UNDECIDED = "payment-undecided"
"""The member's policy waits for people, a delay or the other members' approvals."""


class PaymentJudged(Value, frozen=True, tag="payment-judged"):
    """A member's approval of a payment, which it has booked."""

    verdict: PaymentVerdict
