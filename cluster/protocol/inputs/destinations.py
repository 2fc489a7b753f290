"""Parse where a payment goes: an address, a `bitcoin:` link or a Lightning invoice."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.protocol.inputs.amounts import agreed_sats
from policy.profile.wording import msats, shown, shown_in_ascii
from taproot import Invoice, Network, address_to_script, read_payee
from taproot.lightning.invoices import NotProven, is_lightning, is_offer, read_invoice
from taproot.spend import MAX_MONEY_SATS
from taproot.uri import PaymentLink, is_link, read_link

__all__ = [
    "Destination",
    "check_has_amount",
    "invoice_to_pay",
    "parse_invoice",
    "looks_like_payee",
    "names_invoice",
    "offer_typed",
    "parse_link",
    "payee_name",
    "read_destination",
    "read_policy_payee",
    "with_invoice",
]

_SHORTEST_ADDRESS = 26
_SILENT_PAYMENT = re.compile(r"(sp|tsp|sprt)1[0-9a-z]{50,}", re.IGNORECASE)
_LIGHTNING_ADDRESS = re.compile(r"[^@\s]+@[^@\s.]+\.[^@\s]+")
_LIKE_ADDRESS = re.compile(
    r"(bitcoin:|node:|offer:|(bc|tb|bcrt)1).*|[0-9a-z]{26,}", re.IGNORECASE | re.DOTALL
)
_MAX_NAME_CHARS = 255
_ASK = "ask the payee for an ordinary Bitcoin address or a Lightning invoice"
_UNSUPPORTED_KEYS = {
    "sp": "a silent payment address (BIP 352)",
    "r": "a payment request URL (BIP 72)",
}

_MAX_CHARS = 256
_ADDRESS = re.compile(r"(?:bc|tb|bcrt)1[0-9a-z]{11,87}|[123mn][0-9a-z]{25,34}", re.IGNORECASE | re.ASCII)
_MAX_GROUP_CHARS = 6
_MAX_GROUPS = 24


@dataclass(frozen=True, slots=True)
class Destination:
    """An output script, with the amount, the label and the valid invoice of the link that named it, if any."""

    script: bytes
    sats: int | None = None
    label: str = ""
    invoice: Invoice | None = None


def looks_like_payee(text: str) -> bool:
    """Return True if `text` is meant as some kind of address or link, valid or not, rather than as a name."""
    text = text.strip()
    return bool(_LIKE_ADDRESS.fullmatch(text) or _LIGHTNING_ADDRESS.fullmatch(text) or unspaced_address(text))


def payee_name(text: str) -> str:
    """Return a name on one line and short enough to store. It may have control characters; escape it for display."""
    return " ".join(text.encode(errors="replace").decode().split())[:_MAX_NAME_CHARS]


def names_invoice(text: str) -> bool:
    """Return True if `text` can be paid only over Lightning: an invoice, or a link with one and no address."""
    if is_link(text):
        with suppress(ValueError):
            link = read_link(text)
            return bool(link.invoice) and not link.addresses
    return is_lightning(text)


def check_has_amount(invoice: Invoice) -> None:
    """Raise UsageError unless the payee has signed an amount. Without one, a swap's provider could send less."""
    if not invoice.amount_msat or invoice.is_amount_chosen:
        raise UsageError(
            "this invoice has no amount, so only a channel can pay it: a swap's provider could send less; ask the "
            "payee for an invoice with an amount",
            code="invoice-without-amount",
        )


def invoice_to_pay(text: str, network: Network, msat: int | None) -> Invoice:
    """Parse as `parse_invoice`. An invoice without an amount gets `msat` or its link's. Two amounts must agree."""
    from taproot.lightning.invoice_amounts import with_amount  # imported late: most payments go to an address

    invoice = parse_invoice(text, network)
    link_sats = None if invoice.amount_msat or not is_link(text) else read_link(text).sats
    named_msat = invoice.amount_msat or (link_sats and 1000 * link_sats)
    if named_msat and msat not in {None, named_msat}:
        raise UsageError(
            f"the {'link' if link_sats else 'invoice'} is for {msats(named_msat)}; leave out the amount",
            code="amounts-differ",
        )
    if not named_msat and msat is None:
        raise UsageError("this invoice has no amount; give the amount to pay", code="invoice-without-amount")
    if msat is not None and not 0 < msat <= 1000 * MAX_MONEY_SATS:
        raise UsageError("the amount must be positive, and at most all bitcoin", code="invalid-amount")
    try:
        return with_amount(invoice, named_msat or msat)
    except NotProven as error:
        raise UsageError(str(error), code="invoice-without-amount") from None


def parse_invoice(text: str, network: Network | None) -> Invoice:
    """Parse and verify a Lightning invoice, bare or in a `bitcoin:` link. Raise UsageError if it is invalid.

    With `network` None, an invoice of any network is accepted.
    """
    link = parse_link(text, "the payment link") if is_link(text) else None
    if link is not None and not link.invoice:
        raise UsageError("the link has no Lightning invoice; pay its address instead", code="invalid-invoice")
    try:
        invoice = read_invoice(text if link is None else link.invoice, network)
    except NotProven as error:
        raise UsageError(str(error), code="invalid-invoice") from None
    if invoice.offer_id:  # it answers somebody's request, and would pay for that purchase
        raise UsageError(
            "this invoice was issued for an offer; pay the offer (lno1…)", code="invalid-invoice"
        )
    if link is not None:
        agreed_sats("the payment link", {"the link": link.sats, "its invoice": invoice.amount_sats or None})
    return invoice


def read_destination(text: str, network: Network, where: str) -> Destination:
    """Parse an address or a `bitcoin:` link for an on-chain payment. `where` names it in a UsageError."""
    if not is_link(text):
        address = text if text.isalnum() else unspaced_address(text) or text.strip()
        return Destination(_script(address, network, where))
    link = parse_link(text, where)
    if not link.addresses:
        raise UsageError(f"{where}: {_without_address(link)}", code="invalid-payment-link")
    # Every alternative must be valid, so that a damaged link is not paid.
    scripts = [_script(address, network, where) for address in link.addresses]
    invoice = None
    with suppress(NotProven):  # nothing here can pay such an invoice, so the address is the only way
        invoice = read_invoice(link.invoice, network) if link.invoice else None
    return Destination(scripts[0], link.sats, payee_name(link.label), invoice)


def with_invoice(address: str, invoice: Invoice | None) -> str:
    """Return an address as a device sends it to the client: as a link, if it came with an invoice."""
    return address if invoice is None else f"bitcoin:{address}?lightning={invoice.text}"


def offer_typed(text: str, where: str) -> str:
    """Return the offer that `text` is, or that it has as a link without an address. Otherwise return ""."""
    if is_link(text) and not (link := parse_link(text, where)).addresses:
        text = link.offer
    return text if is_offer(text) else ""


def read_policy_payee(text: str, network: Network, where: str) -> Destination:
    """Parse like `read_destination`, but also accept a policy's Lightning payees: `node:KEY`, an offer, `offer:ID`."""
    from policy.profile.read_values import unsigned_payee  # imported late: a payment reads no policy

    if problem := unsigned_payee(text):
        raise UsageError(f"{where}: {problem}", code="invalid-address")
    if not ((offer := offer_typed(text, where)) or text.startswith(("node:", "offer:"))):
        return read_destination(text, network, where)
    try:
        return Destination(read_payee(offer or text, network))
    except ValueError as error:
        raise UsageError(f"{where}: {error}", code="invalid-address") from None


def parse_link(text: str, where: str) -> PaymentLink:
    """Parse a `bitcoin:` link. `where` names it in a UsageError."""
    try:
        return read_link(text)
    except ValueError as error:
        raise UsageError(
            f"{where}: {error}; ask the payee for another link", code="invalid-payment-link"
        ) from None


def _without_address(link: PaymentLink) -> str:
    if link.invoice or link.offer:
        return f"the link has only a Lightning {'invoice' if link.invoice else 'offer'}; pay it by itself"
    offered = [kind for key, kind in _UNSUPPORTED_KEYS.items() if key in link.other_keys]
    if offered:
        return f"the link has only {' and '.join(offered)}, which this wallet cannot pay; {_ASK}"
    return "the link has no address; copy all of it, in quotes"


def _script(address: str, network: Network, where: str) -> bytes:
    try:
        if is_link(address):  # `address_to_script` would ignore the parameters of a link inside a link
            raise ValueError
        return address_to_script(address, network)
    except ValueError:
        raise UsageError(f"{where}: {_address_problem(address, network)}", code="invalid-address") from None


def _address_problem(text: str, network: Network) -> str:
    is_name = " " in text or len(text) < _SHORTEST_ADDRESS
    quoted = (
        f"`{shown(text, 100) if is_name else shown_in_ascii(text, 100)}`"  # a look-alike letter must show
    )
    if not text:
        return "the address is missing"
    if _SILENT_PAYMENT.fullmatch(text):
        return f"`{text[:16]}…` is a silent payment address (BIP 352), which this wallet cannot pay; {_ASK}"
    if _LIGHTNING_ADDRESS.fullmatch(text):
        return f"{quoted} is a Lightning address, not a Bitcoin address; pay it by itself, like an invoice"
    if text.startswith(("node:", "offer:")):
        return f"{quoted} only names a Lightning payee; a payment needs its invoice or its offer (lno1…)"
    if is_offer(text):
        return f"`{shown(text, 16)}` is a Lightning offer, not an address; pay it by itself, like an invoice"
    if is_lightning(text):
        return f"`{shown(text, 16)}` is for Lightning, not an address; pay an invoice by itself"
    for other in Network:
        with suppress(ValueError):
            if other is not network and not is_link(text) and address_to_script(text, other):
                return f"{quoted} is not for {network.value}; ask for an address of that network"
    return f"{quoted} is not a Bitcoin address; check that it is complete and has no typo"


# Read an address that was copied in groups of characters, or with invisible marks. Its checksum decides.


def unspaced_address(text: str) -> str:
    """Return `text` without spaces and invisible characters if that is an address of any network, or else ""."""
    if len(text) <= _MAX_CHARS and _ADDRESS.fullmatch(address := _visible(text)):
        for network in Network:
            with suppress(ValueError):
                address_to_script(address, network)
                return address
    return ""


def joined_groups(words: Sequence[str]) -> list[str]:
    """Return a command's arguments, with each address that the shell has split into its groups joined again."""
    joined, at = list[str](), 0
    while at < len(words):
        count = _count_groups(words[at : at + _MAX_GROUPS])
        joined.append(" ".join(words[at : at + count]))
        at += count
    return joined


def _count_groups(words: Sequence[str]) -> int:
    """Return how many of the leading words make one address, or 1 if they make none."""
    for count, word in enumerate(words, 1):
        if not 0 < len(_visible(word)) <= _MAX_GROUP_CHARS:
            break
        if unspaced_address("".join(words[:count])):
            return count
    return 1


def _visible(text: str) -> str:
    text = "".join(text.split())
    return text if text.isascii() else "".join(char for char in text if unicodedata.category(char) != "Cf")
