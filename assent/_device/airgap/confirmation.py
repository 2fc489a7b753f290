"""Make an air-gapped signer's owner retype a payment's amount and address before signing.

The owner copies these from the payee's invoice. If a compromised online device changed the payment, they will
not match.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.payees.shown import Payment
from cluster.protocol.requests.subject import Subject, request_number
from cluster.signer.node.requests.ticket import Ticket
from taproot import Spend
from taproot.spend import Claim

__all__ = [
    "AddressCheck",
    "AmountCheck",
    "Check",
    "NumberCheck",
    "TextCheck",
    "checks_for",
    "required_number",
]

MAX_ADDRESS_CHECKS = 5
"""In a batch, the addresses of this many of the largest payments are checked, and as many that are new or changed."""

_MIN_SUFFIX = 6


@dataclass(frozen=True, slots=True)
class AmountCheck:
    """A check that makes an air-gapped signer's owner type a transaction's amount before signing.

    `sats` is the expected amount: the total paid to others, or the fee if nobody else is paid. `payments` is
    the number of payees.
    """

    sats: int
    payments: int

    def accepts(self, typed: str) -> bool:
        """Return True if `typed` is this amount. A number without a unit may be in sat or in BTC."""
        units = (" sat", " btc") if re.search(r"\d$", typed) else ("",)
        return any(_parse_sats(typed + unit) == self.sats for unit in units)


@dataclass(frozen=True, slots=True)
class AddressCheck:
    """A check that makes an air-gapped signer's owner type the end of a payee's address before signing.

    If there are several payees, `sats` is this payee's amount, shown to say which address to type. Otherwise it
    is None. An address that imitates another must be typed `is_whole`.
    """

    address: str
    sats: int | None
    is_whole: bool = False

    def accepts(self, typed: str) -> bool:
        """Return True if `typed` is at least the last six characters of the address, ignoring case and spaces."""
        suffix = "".join(typed.split()).lower()
        least = len(self.address) if self.is_whole else _MIN_SUFFIX
        return len(suffix) >= least and self.address.lower().endswith(suffix)


@dataclass(frozen=True, slots=True)
class NumberCheck:
    """A check that makes an air-gapped signer's owner type the six digits that `assent offline export` printed."""

    number: str

    def accepts(self, typed: str) -> bool:
        """Return True if `typed` is the number. A phone shows it with a space."""
        return "".join(typed.split()) == self.number


@dataclass(frozen=True, slots=True)
class TextCheck:
    """A check that makes an air-gapped signer's owner confirm the text of a proof, which is too long to retype."""

    def accepts(self, typed: str) -> bool:
        """Return True if `typed` is the whole word `yes`."""
        return typed.lower() == "yes"


Check = AmountCheck | AddressCheck | NumberCheck | TextCheck


def checks_for(ticket: Ticket, payments: Sequence[Payment]) -> list[Check]:
    """Return the checks that the owner must pass to approve a request, in order."""
    number, subject = required_number(ticket), ticket.subject
    checks = (
        _payment_checks(subject.spend, payments)
        if subject.proof is None
        else _proof_checks(subject, subject.proof)
    )
    return [*checks, *([NumberCheck(number)] if number else [])]


def required_number(ticket: Ticket) -> str:
    """Return the six-digit number that the owner must type to approve a request, or "" if none is needed.

    It is needed if the policy asks for it, or if the owner rejected this transaction before.
    """
    return request_number(ticket.request_id) if ticket.judgement.number or ticket.is_rejected else ""


def _proof_checks(subject: Subject, claim: Claim) -> list[Check]:
    if len(claim.paths) > 1:  # the owner has no outside list of a wallet's funded addresses
        return [TextCheck()]
    return [TextCheck(), AddressCheck(subject.wallet.public.address(claim.paths[0]), None)]


def _payment_checks(spend: Spend, payments: Sequence[Payment]) -> list[Check]:
    paid = [pair for pair in zip(spend.outputs_to_others, payments, strict=True) if pair[0].amount_sats]
    if not paid:
        return [AmountCheck(spend.fee_sats, 0)]
    largest = sorted(paid, key=lambda pair: -pair[0].amount_sats)
    changed = sorted((pair for pair in largest if pair[1].attention), key=lambda pair: -pair[1].attention)
    checks: list[Check] = [AmountCheck(spend.sent_sats, len(paid))]
    for output, payment in dict.fromkeys([*changed[:MAX_ADDRESS_CHECKS], *largest[:MAX_ADDRESS_CHECKS]]):
        address, sats = output.address or output.script_pubkey.hex(), output.amount_sats
        checks.append(AddressCheck(address, sats if len(paid) > 1 else None, payment.resembles is not None))
    return checks


def _parse_sats(text: str) -> int | None:
    try:
        return amount_sats(text, "")
    except UsageError:
        return None
