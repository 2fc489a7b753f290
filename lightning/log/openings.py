"""The signed openings of a preimage's lock, by which members show each other that the payer may have the preimage."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from lightning.group import Group
from lightning.log.certificates import Signer, check_verdict, sign_verdict
from lightning.log.steps import Verdict
from lightning.preimages import InvoiceLock, Opened
from lightning.values import MAX_MEMBERS, Bytes33, Value


class SignedOpening(Value, frozen=True):
    """A member's opening, and its statement of it. Only t of them together show whether the point is right."""

    point: Bytes33
    verdict: Verdict


SignedOpenings = Annotated[tuple[SignedOpening, ...], Meta(max_length=MAX_MEMBERS)]


def sign_opening(
    group: Group, invoice: InvoiceLock, point: bytes, member: int, sign: Signer
) -> SignedOpening:
    """Return a member's statement that it has opened an invoice's lock."""
    return SignedOpening(point, sign_verdict(group, Opened(invoice, point), member, sign))


def check_opening(group: Group, invoice: InvoiceLock, opening: SignedOpening) -> None:
    """Raise Refusal unless the member that an opening names has signed it for this invoice."""
    check_verdict(group, Opened(invoice, opening.point), opening.verdict)
