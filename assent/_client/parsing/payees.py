"""Parse whom a payment pays and how much, from a list of arguments and from a CSV file."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate
from pathlib import Path

from assent._client.parsing.entries import MAX_PAYEES, Entry, too_many_payees
from assent._client.parsing.named_payees import Wallets, named_destination, payee_or_wallet
from assent._client.payment_state.database.contacts import Contacts
from cluster.errors import UsageError
from cluster.io.settings.user_files import unwrapped
from cluster.protocol.inputs.amounts import agreed_sats, amount_sats, is_amount, is_number, unit_of
from cluster.protocol.inputs.destinations import (
    Destination,
    invoice_to_pay,
    joined_groups,
    looks_like_payee,
    names_invoice,
    payee_name,
)
from cluster.protocol.inputs.likeness import name_looks
from cluster.protocol.inputs.names import check_unlike, may_be_label, unclear_name
from cluster.protocol.inputs.sources import Source, linked_source, names_source, read_source
from policy.profile.named_wallets import WALLET
from policy.profile.wording import sats, shown
from taproot import Invoice, Network, least_sats
from taproot.spend import MAX_MONEY_SATS
from taproot.uri import is_link, read_link

__all__ = [
    "Payee",
    "PayeeList",
    "listed_payees",
    "read_payees",
    "uploaded_payees",
    "with_new_addresses",
]

_MAX_OUTPUTS_VBYTES = 100_000 - 113
"""The largest standard transaction, less its header, one key path input and the change."""


@dataclass(frozen=True, slots=True)
class Payee:
    """One output of a payment. `sats` is 0 if all funds are sent, and `name` is "" if the payee has none."""

    script: bytes
    sats: int
    name: str = ""
    invoice: Invoice | None = field(default=None, compare=False)
    """The invoice that the payee's link offers besides the address."""
    source: Source | None = field(default=None, compare=False)
    new_address: bool = False
    """The requester says that the listed payee `name` has changed its address to this one."""
    is_typed: bool = field(default=False, compare=False)
    """The address was found by `name`."""


@dataclass(frozen=True, slots=True)
class PayeeList:
    """What a user asked to pay: on-chain payees, a Lightning invoice or a `source`, with warnings.

    `msat` is the amount for a source, or for an invoice without one.
    """

    payees: tuple[Payee, ...] = ()
    invoice: str = ""
    warnings: tuple[str, ...] = ()
    places: Mapping[tuple[bytes, int], str] = field(default_factory=dict, compare=False)
    """Where each script and amount was first given, such as a file's name and line."""
    source: Source | None = None
    msat: int | None = None


def read_payees(
    arguments: Sequence[str],
    network: Network,
    labels: Contacts,
    *,
    batch: Path | None = None,
    everything: bool = False,
    prefer_invoice: bool = False,
    wallets: Wallets | None = None,
) -> PayeeList:
    """Parse `PAYEE AMOUNT PAYEE AMOUNT ...` and the CSV file `batch`. Raise UsageError if any of it is unclear.

    A payee is an address, a `bitcoin:` link, an address's label, one of `wallets`, a Lightning invoice or a source
    of invoices. An amount is written as `0.005btc` or `0.005 BTC`, and is optional after a link with one.

    Args:
        everything: all funds go to one payee, for whom no amount may be given.
        prefer_invoice: pay a link's Lightning invoice or source, even if it also has an address.
    """
    arguments = joined_groups(arguments)
    if arguments and _means_source(
        arguments, network, labels, skips_address=prefer_invoice, everything=everything
    ):
        if batch or everything or len(arguments) > 1 + _amount_length(arguments[1:], labels):
            raise UsageError(
                "give an offer, a Lightning address or an LNURL with only its amount, and no other payee, --batch "
                "or --all",
                code="invoice-not-alone",
            )
        msat = _typed_msat(arguments[1:])
        return PayeeList(source=read_source(arguments[0], network), msat=msat)
    if prefer_invoice or any(map(names_invoice, arguments)):
        is_first = bool(arguments) and (
            names_invoice(arguments[0]) or is_link(arguments[0]) or not arguments[1:]
        )
        if not is_first or batch or everything or len(arguments) > 1 + _amount_length(arguments[1:], labels):
            raise UsageError(
                "give a Lightning invoice without another payee, --batch or --all, and an amount only if it has none",
                code="invoice-not-alone",
            )
        invoice = invoice_to_pay(arguments[0], network, _typed_msat(arguments[1:]))
        return PayeeList(invoice=invoice.text, msat=invoice.amount_msat if invoice.is_amount_chosen else None)
    listed, warnings = _listed_entries(batch, network) if batch else ([], [])
    entries = _with_wallets([*_typed_entries(arguments, network, labels, wallets), *listed], wallets)
    payees = _checked(entries, labels, everything=everything)
    warnings += [
        f"{name} is the label of a Bitcoin address, which is paid; for the Lightning address, write lightning:{name}"
        for name in (shown(text, 100) for text in arguments if names_source(text))
    ]
    places = {(entry.script, entry.sats or 0): entry.where for entry in reversed(entries)}
    return PayeeList(payees, warnings=(*warnings, *_repeat_warnings(entries)), places=places)


def _typed_msat(words: Sequence[str]) -> int | None:
    return 1000 * amount_sats(" ".join(words), "payee 1") if words else None


def _means_source(
    arguments: Sequence[str], network: Network, labels: Contacts, *, skips_address: bool, everything: bool
) -> bool:
    """Return True if the first payee is a source, or a link whose amount only its source can take."""
    text = arguments[0]
    if len(arguments) == 1 and not everything and (source := linked_source(text, network)) and source.script:
        skips_address |= bool(source.msat) and (read_link(text).sats or 0) < least_sats(source.script)
    if not names_source(text, skips_address=skips_address):
        return False
    if skips_address or not may_be_label(text):
        return True
    if not (looks_like_payee(text.strip()) or ":" in text):  # it has no domain
        return False
    if named := labels.addresses_named(text):
        if labels.is_own(named[0]):  # a token or a phone can set such a label
            raise unclear_name(text, "is the label of one of your own addresses")
        return False
    check_unlike(
        text, (name for at, name in labels.of("addr").items() if "@" in name and not labels.is_own(at))
    )
    return True


def _listed_entries(batch: Path, network: Network) -> tuple[list[Entry], list[str]]:
    from assent._client.parsing.batch import read_batch  # most payments have no batch

    return read_batch(batch, network)


def uploaded_payees(data: bytes, path: str, network: Network) -> tuple[list[Entry], PayeeList]:
    """Parse a CSV file's content as `read_payees` parses `batch`. Return each payee's entry too, in the same order."""
    from assent._client.parsing.batch import parse_batch

    entries, warnings = parse_batch(unwrapped(data, path), path, network)
    payees = _checked(_with_wallets(entries, None), None, everything=False)
    return entries, PayeeList(payees, warnings=(*warnings, *_repeat_warnings(entries)))


def listed_payees(
    outputs: Sequence[tuple[str, int | None, str]],
    network: Network,
    labels: Contacts,
    wallets: Wallets | None = None,
) -> tuple[Payee, ...]:
    """Check a program's (address, sats, name) triples by the rules of `read_payees`. Raise UsageError if one fails.

    An address may be a `bitcoin:` link, whose amount then makes `sats` optional, or `wallet:NAME`.
    It is never looked up as a label.
    """
    if len(outputs) > MAX_PAYEES:
        raise too_many_payees(f"{len(outputs):,}")
    entries = [_listed_entry(f"payee {n}", *output, network) for n, output in enumerate(outputs, 1)]
    return _checked(_with_wallets(entries, wallets), labels, everything=False)


def with_new_addresses(payees: Sequence[Payee], names: Sequence[str]) -> tuple[Payee, ...]:
    """Mark the payees whose address the requester says to have changed. Raise UsageError for a name that none has."""
    if not names:
        return tuple(payees)
    if len(payees) == len(names) == 1 and not payees[0].name:
        payees = [replace(payees[0], name=payee_name(names[0]))]
    given = {name_looks(payee.name) for payee in payees if payee.name}
    for name in names:
        if name_looks(name) not in given:
            raise UsageError(
                f"no payee of this payment is called `{shown(name, 100)}`; "
                "give the name that the batch, the link or the label has for the new address",
                code="unknown-payee",
            )
    moved = set(map(name_looks, names))
    return tuple(replace(payee, new_address=name_looks(payee.name) in moved) for payee in payees)


def _listed_entry(where: str, address: str, amount: int | None, name: str, network: Network) -> Entry:
    destination = payee_or_wallet(address, network, where)
    if amount is not None and not 0 < amount <= MAX_MONEY_SATS:
        raise UsageError(
            f"{where}: the amount must be above 0 and at most 21 million BTC", code="invalid-amount"
        )
    agreed = agreed_sats(where, {"the link": destination.sats, "`sats`": amount})
    name, source = (destination.script and name) or destination.label, linked_source(address, network)
    return Entry(where, destination.script, agreed, name, destination.invoice, source=source)


def _with_wallets(entries: Sequence[Entry], wallets: Wallets | None) -> list[Entry]:
    to_wallet = next((entry for entry in entries if not entry.script), None)
    if to_wallet and wallets and wallets.key is None and len(entries) > 1:
        # A repeat is known by its addresses, and a wallet's changes.
        raise UsageError(
            f"{to_wallet.where}: a wallet among several payees needs a key, or a repeat could pay them all twice; "
            "add --key, or `key` in Python",
            code="missing-option",
        )
    return [entry if entry.script else _paying_wallet(entry, wallets) for entry in entries]


def _paying_wallet(entry: Entry, wallets: Wallets | None) -> Entry:
    if wallets is None:
        raise UsageError(
            f"{entry.where}: a wallet's name works only with `assent pay` or an API of its client; "
            "give one of its addresses",
            code="invalid-address",
        )
    try:
        return replace(entry, script=wallets.script(entry.name.removeprefix(WALLET), entry.sats or 0))
    except UsageError as error:
        error.args = (f"{entry.where}: {error}",)
        raise


def _checked(entries: Sequence[Entry], labels: Contacts | None, *, everything: bool) -> tuple[Payee, ...]:
    if not entries:
        raise UsageError("no payee was given", code="no-payee")
    if everything and len(entries) > 1:
        raise UsageError("sending all funds needs exactly one payee", code="sweep-to-several")
    _check_size(entries)
    return tuple(
        Payee(
            entry.script,
            _sweep_sats(entry) if everything else _sats(entry),
            _name(entry, labels),
            entry.invoice,
            entry.source,
            is_typed=entry.is_typed,
        )
        for entry in entries
    )


def _typed_entries(
    arguments: Sequence[str], network: Network, labels: Contacts, wallets: Wallets | None
) -> Iterator[Entry]:
    rest, number = list(arguments), 0
    while rest:
        number += 1
        where, source = f"payee {number}", linked_source(rest[0], network)
        payee = rest.pop(0)
        destination = _destination(payee, network, labels, wallets, where)
        length = _amount_length(rest, labels)
        typed = amount_sats(" ".join(rest[:length]), where) if length else None
        del rest[:length]
        amount = agreed_sats(where, {"the link": destination.sats, "the command": typed})
        yield Entry(
            where,
            destination.script,
            amount,
            destination.label,
            destination.invoice,
            source=source,
            is_typed=destination.label == payee,
        )


def _amount_length(arguments: Sequence[str], labels: Contacts) -> int:
    """Return how many of the leading arguments are meant as an amount: 2 for `5 btc`, 1 for `5btc`, or 0.

    `btc` after a number is always the unit, even if a payee has that label. A mistyped amount such as `5 stas`
    counts too, so that the error can quote all of it.
    """
    first, second = [*arguments[:2], "", ""][:2]
    if is_number(first) and unit_of(second):
        return 2
    if is_amount(first):
        return 1
    if not first or looks_like_payee(first) or labels.addresses_named(first):
        return 0
    if is_number(first) and second.isalpha() and not labels.addresses_named(second):
        return 2
    return 1 if unit_of(first) or not first[0].isalpha() else 0


def _destination(
    payee: str, network: Network, labels: Contacts, wallets: Wallets | None, where: str
) -> Destination:
    try:
        return payee_or_wallet(payee, network, where)
    except UsageError as error:
        if error.code != "invalid-address":
            raise
        problem = str(error)
    # Names come second, or an imported label that looks like an address or a link could redirect a payment.
    if payee and not is_link(payee) and (named := named_destination(payee, network, labels, wallets)):
        return named
    name = shown(payee, 100)
    if not looks_like_payee(payee):
        problem = f"`{name}` is not an address or a known label; to pay by name, first run `assent label ADDRESS NAME`"
    raise UsageError(problem, code="unknown-payee")


def _check_size(entries: Sequence[Entry]) -> None:
    """Refuse outputs that fit no request or no standard transaction, whichever coins pay for them."""
    if len(entries) > MAX_PAYEES:
        raise too_many_payees(f"{len(entries):,}")
    fitting = bisect_right(list(accumulate(9 + len(entry.script) for entry in entries)), _MAX_OUTPUTS_VBYTES)
    if fitting < len(entries):
        raise too_many_payees(f"{len(entries):,}", fitting, " of these addresses (100,000 vB)")


def _sats(entry: Entry) -> int:
    if entry.sats is None:
        raise UsageError(
            f"{entry.where}: no amount is given; add one such as `0.005 BTC` or `5,000 sat`",
            code="invalid-amount",
        )
    if entry.sats < (limit := least_sats(entry.script)):
        raise UsageError(
            f"{entry.where}: {sats(entry.sats)} is below the dust limit; pay {sats(limit)} or more",
            code="dust-output",
        )
    return entry.sats


def _sweep_sats(entry: Entry) -> int:
    if entry.sats is not None:
        raise UsageError(
            f"{entry.where}: asks for {sats(entry.sats)}, but --all sends all funds; "
            "leave out --all, or give only the address",
            code="amounts-differ",
        )
    return 0


def _name(entry: Entry, labels: Contacts | None) -> str:
    if entry.name or labels is None:
        return payee_name(entry.name)
    return payee_name(labels.name_of(entry.script) or "")


def _repeat_warnings(entries: Sequence[Entry]) -> Iterator[str]:
    first: dict[bytes, Entry] = {}
    for entry in entries:
        if (earlier := first.setdefault(entry.script, entry)) is not entry:
            yield f"{entry.where} has the same address as {earlier.where}; both are paid"
