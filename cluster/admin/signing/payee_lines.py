"""Words for a terminal who a payment pays, and leads a batch with what has changed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence

from cluster.admin.dates import local_date
from cluster.errors import one_line
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.payees.shown import MAX_UNSUMMED, Attention, KnownPayee, Payment, changed_first
from policy.profile.wording import sats

__all__ = [
    "PAYER",
    "REQUESTER",
    "claim_line",
    "is_warning",
    "closing_lines",
    "payee_lines",
    "quoted",
    "payment_lines",
    "short_payee",
]

REQUESTER = "the requester says"
PAYER = "the link, file or program says"
"""Introduces a claim on the screen of whoever pays. A client does not know what a policy's text lists."""

_WARNING = re.compile(r" *(NEW|NOT CONFIRMED|LOOK-ALIKE|REMOVED|OTHER ADDRESS|UNUSUAL AMOUNT|CHECK)\b")

_SUMMED = {
    PayeeStatus.LISTED: "listed",
    PayeeStatus.CONTACT: "among your contacts",
    PayeeStatus.PAID: "paid before",
    None: "for data",
}


def payment_lines(
    payments: Sequence[Payment],
    described: Sequence[Sequence[str]],
    *,
    source: str = REQUESTER,
    lists_all: bool = False,
) -> list[str]:
    """Return the lines about all payees. A batch leads with those that need attention, and sums up the others.

    `described` has the lines of each payment itself. `source` introduces a claimed name.
    """
    own_lines = dict(zip(map(id, payments), described, strict=True))

    def lines_of(group: Sequence[Payment]) -> Iterator[str]:
        for payment in group:
            first, *details = own_lines[id(payment)]
            yield from (first, *(f"  {line}" for line in payee_lines(payment, source)), *details)

    changed, usual = changed_first(payments), [payment for payment in payments if not payment.attention]
    if len(payments) <= MAX_UNSUMMED:
        return [*lines_of(changed), *lines_of(usual)]
    lead = f"CHECK {len(changed):,} of these {len(payments):,} payees, for what is new or has changed:"
    lines = [lead, *lines_of(changed)] if changed else []
    if usual:
        lines.append(_summary(usual, has_changed=bool(changed), lists_all=lists_all))
    return [*lines, *lines_of(usual if lists_all else ())]


def closing_lines(payments: Sequence[Payment], source: str = REQUESTER) -> list[str]:
    """Repeat a batch's worst row, for the end of a screen whose beginning may scroll away."""
    serious = [payment for payment in changed_first(payments) if payment.attention >= Attention.NAME]
    if len(payments) <= MAX_UNSUMMED or not serious:
        return []
    worst, *others = serious
    lines = [f"CHECK above all: {sats(worst.amount_sats)} to {worst.to}"]
    lines += [
        f"  {line}" for line in payee_lines(worst, source) if is_warning(line) and not line.startswith("NEW")
    ]
    if others:
        total = sats(sum(payment.amount_sats for payment in others))
        lines.append(f"CHECK also {len(others):,} more with such a warning, for {total}, listed above")
    return lines


def payee_lines(payment: Payment, source: str = REQUESTER) -> Iterator[str]:
    """Yield what this device knows of a payee, and only then what is claimed, so that no claim can stand in for it."""
    if payment.status is not None:
        yield _status_line(payment, source)
    if payment.unverified_name and payment.unverified_name != payment.name:
        yield claim_line("payee", payment.unverified_name, source)
    if payment.namesake is not None:
        moved = "; the requester says that it has changed" if payment.said_to_have_moved else ""
        yield f"OTHER ADDRESS: {_namesake_words(payment.namesake)}{moved}"
    if payment.is_unusual:
        before = f"it last got {sats(payment.last_sats)}" if payment.last_sats else "unlike its last ones"
        yield f"UNUSUAL AMOUNT: {before}"


def claim_line(what: str, text: str, source: str = REQUESTER) -> str:
    """Return a text that nobody has verified, marked as such."""
    return f"{source}: {what} {quoted(text)} (unverified)"


def short_payee(text: str, status: PayeeStatus | None, *, is_claimed: bool) -> str:
    """Return a payee's name or address for one cell of a list."""
    if status is PayeeStatus.OURS and not is_claimed:
        return f"our wallet {one_line(text)}"
    named = f"{quoted(text)} (unverified)" if is_claimed else one_line(text)
    return f"the removed payee {named}" if status is PayeeStatus.REMOVED else named


def is_warning(line: str) -> bool:
    """Return True for a line from this module that warns."""
    return bool(_WARNING.match(line))


def _status_line(payment: Payment, source: str) -> str:
    kind = "ADDRESS" if payment.to.isalnum() else "PAYEE"
    count = "once" if payment.times_paid == 1 else f"{payment.times_paid:,} times"
    paid = f"paid {count} before, last on {local_date(payment.last_paid_ms)}" if payment.times_paid else ""
    match payment.status:
        case PayeeStatus.OURS:
            return f"our wallet {one_line(payment.name)}" if payment.name else "one of our wallets"
        case PayeeStatus.LISTED:
            listed = f"the listed payee {quoted(payment.name)}" if payment.name else "a listed payee"
            return f"{listed}; {paid}" if paid else listed
        case PayeeStatus.CONTACT:
            return f"your contact {quoted(payment.name)}{paid and f'; {paid}'}"
        case PayeeStatus.PAID:
            return paid
        case PayeeStatus.REMOVED:
            return "REMOVED: this payee was disallowed, and is not listed again"
        case PayeeStatus.LOOK_ALIKE if (other := payment.resembles) is not None:
            return f"LOOK-ALIKE: a new address that resembles {_whose(other)}, {other.to}"
        case PayeeStatus.LOOK_ALIKE:
            return "LOOK-ALIKE: a node says that it resembles a known address, which no second node confirms"
        case PayeeStatus.UNCONFIRMED:
            return "NOT CONFIRMED: fewer than two nodes have said who this is, so treat it as new"
        case _ if source == PAYER:
            return f"NEW {kind}: this device has no name for it, and knows no payment of yours to it"
        case _:
            return f"NEW {kind}: it is not listed, and no approved payment to it is known"


def _namesake_words(other: KnownPayee) -> str:
    match other.status:
        case PayeeStatus.OURS:
            return f"{one_line(other.name)} is the name of one of our wallets, and this address is not its"
        case PayeeStatus.LISTED:
            return f"the listed payee {quoted(other.name)} has {other.to}"
        case PayeeStatus.CONTACT:
            return f"your contact {quoted(other.name)} has {other.to}"
        case PayeeStatus.PAID:
            return f"the last payment to {quoted(other.name)} went to {other.to}"
        case PayeeStatus.REPLACED:
            return f"a payment to {quoted(other.name)} that was replaced or stopped had {other.to}"
        case _:
            return "a node knows that name by another address, which no second node confirms"


def _whose(other: KnownPayee) -> str:
    name = f" {quoted(other.name)}" if other.name else ""
    if other.status is PayeeStatus.PAID:
        return f"one that was paid before{name and f' as{name}'}"
    if other.status is PayeeStatus.REPLACED:
        return "that of a payment that was replaced or stopped"
    return f"that of {'your contact' if other.status is PayeeStatus.CONTACT else 'the listed payee'}{name}"


def _summary(usual: Sequence[Payment], *, has_changed: bool, lists_all: bool) -> str:
    counts = Counter(payment.status for payment in usual)
    kinds = ", ".join(f"{counts[status]:,} {words}" for status, words in _SUMMED.items() if counts[status])
    whom = f"{len(usual):,} {'more ' * has_changed}payee{'s' * (len(usual) != 1)}"
    total = sats(sum(payment.amount_sats for payment in usual))
    return f"nothing new for {whom}, with {total} ({kinds}){':' if lists_all else '; --verbose lists them'}"


def quoted(text: str) -> str:
    """Return somebody's text on one line, in quotes."""
    # A closing quote or a run of spaces would let the text end its own line, and imitate the next one.
    return "“" + one_line(re.sub(" +", " ", text).replace("“", '"').replace("”", '"')) + "”"
