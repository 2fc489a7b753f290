"""One payee of a payment as screens and programs get it, and the order in which a batch shows them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import TYPE_CHECKING

from msgspec import Struct

from cluster.protocol.messages.spending.payee_facts import OtherPayee, PayeeStatus, Recognition
from taproot import Network, payee_text

if TYPE_CHECKING:
    from cluster.protocol.payees.recognising import Paid

__all__ = [
    "MAX_UNSUMMED",
    "Attention",
    "KnownPayee",
    "Payment",
    "changed_first",
    "payee_or_script",
    "payments_shown",
]

MAX_UNSUMMED = 3
"""Up to so many payees are all shown, even if nothing about them has changed."""


class Attention(IntEnum):
    """Why a payee is shown before the others of its batch. The highest comes first."""

    NONE = 0
    UNCOMPARED = 1  # known, but any amount could hide among the summed-up rows
    AMOUNT = 2
    NEW = 3
    NAME = 4
    UNCONFIRMED = 5  # it may have lost any of the warnings
    LOOK_ALIKE = 6
    REMOVED = 7


class KnownPayee(Struct, frozen=True):
    """A known payee that a payment could be mistaken for. `to` is "" for a wallet, or if it is unconfirmed.

    If its status is `paid`, its `name` is what an earlier request called it.
    """

    status: PayeeStatus
    to: str
    name: str


class Payment(Struct, frozen=True, omit_defaults=True):
    """A payment to one payee. `to` is an address, or `script:HEX` if the script has none.

    Attributes:
        unverified_name: what the requester, a link or a file calls the payee. No other field is their word.
        is_first: False if an earlier payment to this payee counts.
        status: what the payee is to this device, or None for an output that only carries data.
        name: that of the wallet, the listed payee or the contact.
        is_unusual: it gets far more or less than the last times. It last got `last_sats`, unless that is 0.
        namesake: the other payee that is known by `unverified_name`.
        said_to_have_moved: the requester says that the namesake's address has changed.
        resembles: the payee whose address this one imitates.
        attention: above 0 if something is new or has changed. A batch leads with the highest.
    """

    to: str
    amount_sats: int
    unverified_name: str | None = None
    is_first: bool | None = None
    status: PayeeStatus | None = None
    name: str = ""
    times_paid: int = 0
    last_paid_ms: int = 0
    is_unusual: bool = False
    last_sats: int = 0
    namesake: KnownPayee | None = None
    said_to_have_moved: bool = False
    resembles: KnownPayee | None = None
    attention: int = 0


def payments_shown(outputs: Sequence[Paid], known: Sequence[Recognition], network: Network) -> list[Payment]:
    """Return each output with what `who_is_paid` says of it."""
    return [
        Payment(
            to=payee_or_script(paid.payee, network),
            amount_sats=paid.sats,
            unverified_name=paid.claim or None,
            is_first=not facts.times,
            status=facts.status,
            name=facts.name,
            times_paid=facts.times,
            last_paid_ms=1000 * facts.last_s,
            is_unusual=facts.is_unusual,
            last_sats=facts.last_sats,
            namesake=_known_payee(facts.namesake, network),
            said_to_have_moved=paid.has_moved and facts.namesake is not None,
            resembles=_known_payee(facts.resembles, network),
            attention=int(_attention(facts, is_batch=len(outputs) > MAX_UNSUMMED)),
        )
        for paid, facts in zip(outputs, known, strict=True)
    ]


def changed_first(payments: Iterable[Payment]) -> list[Payment]:
    """Return the payments that need attention: by its kind, and then the largest first."""
    changed = (payment for payment in payments if payment.attention)
    return sorted(changed, key=lambda payment: (-payment.attention, -payment.amount_sats, payment.to))


def payee_or_script(payee: bytes, network: Network) -> str:
    """Return a payee as an address, `node:KEY` or `offer:ID`, or else as `script:HEX`."""
    return payee_text(payee, network) or f"script:{payee.hex()}"


def _known_payee(other: OtherPayee | None, network: Network) -> KnownPayee | None:
    if other is None:
        return None
    return KnownPayee(other.status, payee_or_script(other.payee, network) if other.payee else "", other.name)


def _attention(facts: Recognition, *, is_batch: bool) -> Attention:
    if facts.status is PayeeStatus.REMOVED:
        return Attention.REMOVED
    if facts.status is PayeeStatus.LOOK_ALIKE:
        return Attention.LOOK_ALIKE
    if facts.status is PayeeStatus.UNCONFIRMED:
        return Attention.UNCONFIRMED
    if facts.namesake is not None:
        return Attention.NAME
    if facts.status is PayeeStatus.NEW:
        return Attention.NEW
    if facts.is_unusual:
        return Attention.AMOUNT
    is_uncompared = facts.status is PayeeStatus.OURS or not facts.times
    return Attention.UNCOMPARED if is_batch and is_uncompared else Attention.NONE
