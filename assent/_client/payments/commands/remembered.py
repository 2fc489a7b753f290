"""Asks the channel members what they remember of a bill, since another client may have ordered it."""

from __future__ import annotations

from dataclasses import dataclass, field

from assent._client.datadir.records import wallet_of
from assent._client.payment_state.ledger import Ledger
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.errors import perhaps_paid
from assent._client.payments.repeats.bills import payments_of_invoice
from assent._client.signing.forecasts import Forecast, forecast
from assent._client.syncing.state import KnownWallet
from cluster.errors import Refused
from cluster.protocol.requests import bill_questions as codes
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject, read_once
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from policy.judging.lightning.channel_tags import INVOICE_TWICE
from taproot import Invoice

__all__ = ["Remembered", "ask_members", "check_with_members", "may_lack_payments"]


@dataclass(slots=True)
class Remembered:
    """The members' answers. `is_unknown` means that neither they nor this client's records can be relied on."""

    answers: list[Forecast] = field(default_factory=list)
    is_unknown: bool = False
    may_be_forgotten: bool = False

    def saying(self, *wanted: str) -> str:
        """Return the names of the members that gave one of these codes, or ""."""
        return ", ".join(sorted({it.node for it in self.answers if not set(wanted).isdisjoint(it.codes)}))

    @property
    def is_invoice_refused(self) -> bool:
        """True if the bill was refused over Lightning."""
        return bool(self.saying(codes.INVOICE_REFUSED))

    @property
    def is_address_refused(self) -> bool:
        """True if a person refused to pay the amount to the link's address."""
        return bool(self.saying(codes.ADDRESS_REFUSED))

    def check_not_refused(self, obstacle: str) -> None:
        """Raise Refused if the bill was refused over Lightning, where it cannot go now because of `obstacle`."""
        if self.is_invoice_refused:
            text = f"{obstacle}; the nodes remember a refusal of this bill, so no other way is tried"
            raise Refused(text, code="refused-before")


def may_lack_payments(ledger: Ledger) -> bool:
    """Return True if there has been another client, or this one is known to have been recovered or restored."""
    is_shared = ledger.party is not None and ledger.party.need_roster().has_had_several_clients
    book = ledger.client_wallets()
    return is_shared or book.has_forgotten or bool(book.behind)


def ask_members(command: PaymentCommand, invoice: Invoice, script: bytes = b"") -> Remembered:
    """Ask about an invoice, and about the `script` of its link's address. Do not hold the client's lock."""
    book, known = command.wallet.ledger.client_wallets(), Remembered()
    for name in [name for name, entry in book.wallets.items() if is_channel_wallet(entry.charter)]:
        client, wallet = command.unlocked(), KnownWallet.of(wallet_of(book, name)).wallet
        try:
            subject = read_once(wallet, codes.bill_question(invoice, script), client.keys.identity().public)
        except BadRequest:  # then no channel can have paid it
            continue
        answers = forecast(client, subject)[0]
        known.answers += answers
        known.is_unknown |= not any(map(_remembers, answers))
        known.may_be_forgotten |= _may_be_forgotten(subject, answers)
    known.is_unknown &= known.may_be_forgotten or may_lack_payments(command.wallet.ledger)
    return known


def check_with_members(command: PaymentCommand, invoice: Invoice, known: Remembered | None = None) -> None:
    """Raise Refused if the members say that an invoice may be paid, or is about to be. Silence is no objection."""
    with all_wallets(command.wallet.ledger) as wallets:
        own = [earlier.payment for earlier in payments_of_invoice(wallets, invoice)]
    known = known or ask_members(command, invoice)
    members = known.saying(INVOICE_TWICE, *([codes.FORGOTTEN] if known.may_be_forgotten else []))
    # A node remembers a signed lockup even after its cancellation or refund.
    if members and not any(payment.lockups for payment in own):
        raise perhaps_paid(f"refused by {members} ({INVOICE_TWICE})")
    has_asked = any(payment.channel for payment in own)
    if members := known.saying(codes.OPEN_OTHER, *([] if has_asked else [codes.OPEN_OWN])):
        raise perhaps_paid(f"a payment of this invoice that was started elsewhere is still open at {members}")


def _remembers(answer: Forecast) -> bool:
    return answer.decision == "ask"


def _may_be_forgotten(subject: Subject, answers: tuple[Forecast, ...]) -> bool:
    """Return True if a member was restored, and a payment could have been made without those that remember."""
    seats = zip(sorted(subject.route.nodes), answers, strict=False)
    sure = frozenset(seat for seat, answer in seats if _remembers(answer))
    return any(codes.FORGOTTEN in answer.codes for answer in answers) and subject.possible_without(sure)
