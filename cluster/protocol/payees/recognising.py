"""Says who each output of a payment pays. Every screen, and the books, get that from `who_is_paid`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from cluster.protocol.messages.payee_facts import (
    MAX_CLAIM_CHARS,
    ClaimedName,
    OtherPayee,
    PayeeStatus,
    Recognition,
)
from cluster.protocol.payees.knowledge import Directory, EarlierPayment, Knowledge, Lookup
from cluster.protocol.payees.likeness import address_looks, name_looks
from policy.profile.values import carries_only_data
from taproot import Spend, payee_text

__all__ = ["Paid", "listed_namesake", "paid_in", "who_is_paid"]

RECENT_PAYMENTS = 3
"""How many of the last payments to a payee its amount and its name are compared with."""

_MAX_CANDIDATES = 8


class Paid(NamedTuple):
    """One output, with the name that the requester, a link or a file gives its payee."""

    payee: bytes
    sats: int
    claim: str = ""
    has_moved: bool = False
    output: int = 0


def paid_in(spend: Spend, names: Iterable[ClaimedName]) -> list[Paid]:
    """Return the outputs of a spend that pay somebody, with the request's names."""
    claims = {claim.output: (claim.name, claim.has_moved) for claim in names}
    return [
        Paid(output.payee, output.amount_sats, *claims.get(output.index, ("", False)), output.index)
        for output in spend.outputs_to_others
        if not carries_only_data(output)
    ]


def who_is_paid(outputs: Sequence[Paid], knowledge: Knowledge) -> list[Recognition]:
    """Return what a device knows about the payee of each output. A claim can only add a warning."""
    totals = Counter[bytes]()
    for paid in outputs:  # so that an amount cannot be hidden in several rows
        totals[paid.payee] += paid.sats
    return [_recognise(paid, totals[paid.payee], knowledge) for paid in outputs]


def listed_namesake(paid: Paid, listed: Directory) -> OtherPayee | None:
    """Return the listed payee whose name an output claims for another address."""
    return _namesake_in(listed, PayeeStatus.LISTED, paid) if paid.claim else None


def _recognise(paid: Paid, total_sats: int, knowledge: Knowledge) -> Recognition:
    payments = iter(knowledge.history.payments_to(paid.payee))
    last = next(payments, None)
    status, name = _status(paid.payee, knowledge, was_paid=last is not None)
    known = Recognition(status, name=name[:MAX_CLAIM_CHARS])
    recent: list[EarlierPayment] = []
    if last is not None:
        is_as_before = _is_near(total_sats, [last]) and paid.claim in ("", last.name)
        recent = [last] if is_as_before else [last, *islice(payments, RECENT_PAYMENTS - 1)]
        known = replace(known, times=last.times, last_s=last.at_s)
        if status is not PayeeStatus.OURS and not _is_near(total_sats, recent):
            known = replace(known, is_unusual=True, last_sats=last.sats)
    if paid.claim and (namesake := _namesake(paid, known, recent, knowledge)):
        known = replace(known, namesake=namesake)
    if status is PayeeStatus.NEW and (resembled := next(_resembled(paid.payee, knowledge), None)):
        known = replace(known, status=PayeeStatus.LOOK_ALIKE, resembles=resembled)
    return known


def _status(payee: bytes, knowledge: Knowledge, *, was_paid: bool) -> tuple[PayeeStatus, str]:
    for wallet in knowledge.wallets:
        if wallet.public.find_own(payee):
            return PayeeStatus.OURS, wallet.charter.name
    if payee in knowledge.removed:
        return PayeeStatus.REMOVED, ""
    if (name := knowledge.listed.name_of(payee)) is not None:
        return PayeeStatus.LISTED, name
    if name := knowledge.contacts.name_of(payee):
        return PayeeStatus.CONTACT, name
    return PayeeStatus.PAID if was_paid else PayeeStatus.NEW, ""


def _is_near(sats: int, recent: Sequence[EarlierPayment]) -> bool:
    """Return True from half the smallest of the amounts to one and a half times the largest."""
    amounts = [payment.sats for payment in recent]
    return min(amounts) <= 2 * sats <= 3 * max(amounts)


def _namesake(
    paid: Paid, known: Recognition, recent: Sequence[EarlierPayment], knowledge: Knowledge
) -> OtherPayee | None:
    if listed := listed_namesake(paid, knowledge.listed):
        return listed
    looks = name_looks(paid.claim)
    if looks == name_looks(known.name):
        return None
    for wallet in knowledge.wallets:
        if looks == name_looks(wallet.charter.name):
            return OtherPayee(PayeeStatus.OURS, b"", wallet.charter.name)
    if contact := _namesake_in(knowledge.contacts, PayeeStatus.CONTACT, paid):
        return contact
    if any(looks == name_looks(payment.name) for payment in recent):  # two people can have one name
        return None
    for payee, name in islice(knowledge.history.named(looks), 1):
        return None if payee == paid.payee else OtherPayee(PayeeStatus.PAID, payee, name[:MAX_CLAIM_CHARS])
    return None


def _namesake_in(directory: Directory, status: PayeeStatus, paid: Paid) -> OtherPayee | None:
    looks = name_looks(paid.claim)
    if looks == name_looks(directory.name_of(paid.payee) or ""):
        return None
    others = (OtherPayee(status, payee, name[:MAX_CLAIM_CHARS]) for payee, name in directory.named(looks))
    return next(others, None)


def _resembled(payee: bytes, knowledge: Knowledge) -> Iterator[OtherPayee]:
    looks = address_looks(payee_text(payee, knowledge.network) or "")
    sources: dict[PayeeStatus, Lookup] = {
        PayeeStatus.LISTED: knowledge.listed,
        PayeeStatus.CONTACT: knowledge.contacts,
        PayeeStatus.PAID: knowledge.history,
    }
    for status, source in sources.items() if looks else ():
        for other, name in islice(source.alike(looks), _MAX_CANDIDATES):
            if other != payee:
                yield OtherPayee(status, other, name[:MAX_CLAIM_CHARS])
