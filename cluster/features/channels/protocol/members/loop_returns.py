"""The proof that the coins of a loop out came back, and a member's signed receipt for it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Annotated

from msgspec import Meta

from lightning.group import Group
from lightning.log.certificates import check_statement, statement
from lightning.log.steps import Verdict
from lightning.values import Bytes32, Refusal, Value

MAX_LOCKUP_BYTES = 100_000
"""No standard transaction is larger without its witnesses."""


class ShowReturn(Value, frozen=True, tag="show-return"):
    """The lockup and the claim, without witnesses. A client sends it to the host, and the host to each member.

    A member that no longer needs the claim's coin answers with `Judged`.
    """

    payment_hash: Bytes32
    lockup: Annotated[bytes, Meta(max_length=MAX_LOCKUP_BYTES)]
    claim: Annotated[bytes, Meta(max_length=1_000)]


def receipt_message(group: Group, proof: ShowReturn, member: int) -> bytes:
    """Return what a member signs when it has taken a proof, or is owed nothing for that hash."""
    return statement("loop-returned", group, proof.payment_hash, proof.claim, member)


def takers(group: Group, proof: ShowReturn, receipts: Iterable[Verdict]) -> set[int]:
    """Return the indexes of the members with a valid receipt for this proof."""
    members = set()
    for receipt in receipts:
        with suppress(Refusal):
            message = receipt_message(group, proof, receipt.member)
            check_statement(group, receipt.member, message, receipt.signature, "receipt")
            members.add(receipt.member)
    return members
