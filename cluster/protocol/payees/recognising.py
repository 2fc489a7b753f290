"""Says who each output of a payment pays. Every screen, and the books, get that from `who_is_paid`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from cluster.protocol.inputs.likeness import address_looks, name_looks
from cluster.protocol.messages.spending.payee_facts import (
    MAX_CLAIM_CHARS,
    MAX_PAYEE_BYTES,
    ClaimedName,
    OtherPayee,
    PayeeStatus,
    Recognition,
)
from cluster.protocol.payees.knowledge import Directory, EarlierPayment, Knowledge, Lookup
from policy.profile.values import carries_only_data
from taproot import Spend, payee_text

__all__ = ["Paid", "listed_namesake", "paid_in", "who_is_paid"]

RECENT_PAYMENTS = 3
"""How many of the last payments to a payee its amount is compared with."""

_MAX_OTHER_NAME_CHARS = 60
"""A longer name would let a batch's first rows fill a verdict, and push out the warnings about the others."""

_MAX_BEARERS = 8_192
"""A listed descriptor gives its name to each of its addresses."""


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
    return _other_than(paid.payee, _bearers(paid, listed), PayeeStatus.LISTED) if paid.claim else None


def _recognise(paid: Paid, total_sats: int, knowledge: Knowledge) -> Recognition:
    payments = iter(knowledge.history.payments_to(paid.payee))
    last = next(payments, None)
    status, name = _status(paid.payee, knowledge, was_paid=last is not None)
    known = Recognition(status, name=name[:MAX_CLAIM_CHARS])
    if last is not None:
        known = replace(known, times=last.times, last_s=last.at_s)
        is_usual = status is PayeeStatus.OURS or _is_near(total_sats, [last])
        if not is_usual and not _is_near(total_sats, [last, *islice(payments, RECENT_PAYMENTS - 1)]):
            known = replace(known, is_unusual=True, last_sats=last.sats)
    if paid.claim and (namesake := _namesake(paid, known, knowledge)):
        known = replace(known, namesake=namesake)
    if status is PayeeStatus.NEW and (resembled := next(_resembled(paid.payee, knowledge), None)):
        known = replace(known, status=PayeeStatus.LOOK_ALIKE, resembles=resembled)
    return known


def _status(payee: bytes, knowledge: Knowledge, *, was_paid: bool) -> tuple[PayeeStatus, str]:
    if payee in knowledge.removed:
        return PayeeStatus.REMOVED, ""
    for wallet in knowledge.wallets:
        if wallet.public.find_own(payee):
            return PayeeStatus.OURS, wallet.charter.name
    if (name := knowledge.listed.name_of(payee)) is not None:
        return PayeeStatus.LISTED, name
    if name := knowledge.contacts.name_of(payee):
        return PayeeStatus.CONTACT, name
    return PayeeStatus.PAID if was_paid else PayeeStatus.NEW, ""


def _is_near(sats: int, recent: Sequence[EarlierPayment]) -> bool:
    """Return True from half the smallest of the amounts to one and a half times the largest."""
    amounts = [payment.sats for payment in recent]
    return min(amounts) <= 2 * sats <= 3 * max(amounts)


def _namesake(paid: Paid, known: Recognition, knowledge: Knowledge) -> OtherPayee | None:
    """Return the other payee that has the claimed name. The first source that knows the name decides."""
    looks = name_looks(paid.claim)
    if bearers := _bearers(paid, knowledge.listed):
        return _other_than(paid.payee, bearers, PayeeStatus.LISTED)
    if known.status is PayeeStatus.OURS and looks == name_looks(known.name):
        return None
    if wallets := [
        (b"", it.charter.name) for it in knowledge.wallets if looks == name_looks(it.charter.name)
    ]:
        return _other_than(paid.payee, wallets, PayeeStatus.OURS)
    if bearers := _bearers(paid, knowledge.contacts):
        return _other_than(paid.payee, bearers, PayeeStatus.CONTACT)
    for status, past in ((PayeeStatus.PAID, knowledge.history), (PayeeStatus.REPLACED, knowledge.replaced)):
        bearers = [bearer for bearer in past.named(looks) if bearer[0] not in knowledge.removed]
        if other := _other_than(paid.payee, bearers, status):
            return other
    return None


def _bearers(paid: Paid, directory: Directory) -> list[tuple[bytes, str]]:
    looks, own_name = name_looks(paid.claim), directory.name_of(paid.payee) or ""
    if looks == name_looks(own_name):
        return [(paid.payee, own_name)]
    return list(islice(directory.named(looks), _MAX_BEARERS))


def _other_than(payee: bytes, bearers: Sequence[tuple[bytes, str]], status: PayeeStatus) -> OtherPayee | None:
    """Return the first of those who have a name, unless the payee is among them. Two people can have one name."""
    if not bearers or any(bearer == payee for bearer, _ in bearers):
        return None
    return _other(status, *bearers[0])


def _other(status: PayeeStatus, payee: bytes, name: str) -> OtherPayee:
    return OtherPayee(status, payee if len(payee) <= MAX_PAYEE_BYTES else b"", name[:_MAX_OTHER_NAME_CHARS])


def _resembled(payee: bytes, knowledge: Knowledge) -> Iterator[OtherPayee]:
    looks = address_looks(payee_text(payee, knowledge.network) or "")
    sources: dict[PayeeStatus, Lookup] = {
        PayeeStatus.LISTED: knowledge.listed,
        PayeeStatus.CONTACT: knowledge.contacts,
        PayeeStatus.PAID: knowledge.history,
        PayeeStatus.REPLACED: knowledge.replaced,
    }
    for status, source in sources.items() if looks else ():
        for other, name in source.alike(looks):
            if other != payee and other not in knowledge.removed:
                yield _other(status, other, name)
