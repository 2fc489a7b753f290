"""The details of a payment that the owner of an air-gapped signer must type before it signs.

The owner copies them from the invoice, not from the screen, so a payment that an online device altered does not match.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from assent._client.values import amount_sats
from cluster.errors import UsageError
from cluster.node.ticket import Ticket
from cluster.requests.subject import request_number
from taproot import Spend

__all__ = ["AddressCheck", "AmountCheck", "Check", "NumberCheck", "checks_for", "required_number"]

MAX_ADDRESS_CHECKS = 5
"""In a batch, only the addresses of this many of the largest payments are checked."""

_MIN_SUFFIX = 6


@dataclass(frozen=True, slots=True)
class AmountCheck:
    """An amount that the owner must type to approve a transaction.

    `payments` is the number of payees, and `sats` is the total sent to them. If there are no payees, `sats` is the fee.
    """

    sats: int
    payments: int

    def accepts(self, typed: str) -> bool:
        """Return True if `typed` is this amount. A number without a unit may be in sat or in BTC."""
        units = (" sat", " btc") if re.search(r"\d$", typed) else ("",)
        return any(_parse_sats(typed + unit) == self.sats for unit in units)


@dataclass(frozen=True, slots=True)
class AddressCheck:
    """A payee's address, whose ending the owner must type to approve.

    `sats` is the amount that tells the owner which payment of a batch is meant, and None for a single payment.
    """

    address: str
    sats: int | None

    def accepts(self, typed: str) -> bool:
        """Return True if `typed` is at least the last six characters of the address, ignoring case and spaces."""
        suffix = "".join(typed.split()).lower()
        return len(suffix) >= _MIN_SUFFIX and self.address.lower().endswith(suffix)


@dataclass(frozen=True, slots=True)
class NumberCheck:
    """The request's six-digit number, which `assent offline export` printed and the owner must type to approve."""

    number: str

    def accepts(self, typed: str) -> bool:
        """Return True if `typed` is exactly the number."""
        return typed == self.number


Check = AmountCheck | AddressCheck | NumberCheck


def checks_for(ticket: Ticket) -> list[Check]:
    """Return the checks that the owner must pass to approve a request, in order."""
    number = required_number(ticket)
    return [*_payment_checks(ticket.subject.spend), *([NumberCheck(number)] if number else [])]


def required_number(ticket: Ticket) -> str:
    """Return the six-digit number that the owner must type to approve a request, or "" if none is needed.

    It is needed if the policy asks for it, or if the owner rejected this request before.
    """
    return request_number(ticket.request_id) if ticket.judgement.number or ticket.said_no else ""


def _payment_checks(spend: Spend) -> list[Check]:
    outputs = [output for output in spend.outputs_to_others if output.amount_sats]
    if not outputs:
        return [AmountCheck(spend.fee_sats, 0)]
    checks: list[Check] = [AmountCheck(spend.sent_sats, len(outputs))]
    for output in sorted(outputs, key=lambda output: -output.amount_sats)[:MAX_ADDRESS_CHECKS]:
        address = output.address or output.script_pubkey.hex()
        checks.append(AddressCheck(address, output.amount_sats if len(outputs) > 1 else None))
    return checks


def _parse_sats(text: str) -> int | None:
    try:
        return amount_sats(text, "")
    except UsageError:
        return None
