"""What a `bitcoin:` link says besides its address and amount: the payment's note, or else a warning."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import parse_link, payee_name
from cluster.protocol.inputs.sources import names_source, read_source
from cluster.protocol.inputs.text import Kept
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from policy.profile.wording import shown
from taproot import Network
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.uri import PaymentLink, is_link

__all__ = ["link_note", "link_warnings", "payee_warnings"]

_MAX_NAMED_KEYS = 5
_MEANINGS = {"pj": "payjoin", "sp": "a silent payment address", "r": "a payment request URL"}


def link_note(payees: Sequence[str], note: str) -> str:
    """Return `note`, or else the message of a link that is the only payee. That of one among many would mislead."""
    link = None if note or len(payees) != 1 else _link(payees[0])
    return note if link is None else _on_one_line(link.message)[:MAX_NOTE_CHARS]


def link_warnings(
    payees: Sequence[tuple[str, str]], note: str, network: Network, *, by_lightning: bool = False
) -> list[str]:
    """Return the `payee_warnings` of a payment's payees, each of which is a text and a name."""
    kept = Kept[str]()
    for number, (text, name) in enumerate(payees, 1):
        for warning in payee_warnings(text, name, note, network, by_lightning=by_lightning):
            kept.add(f"payee {number}: {warning}" if len(payees) > 1 else warning)
    return kept.summed_up("further texts of payees are not stored either")


def payee_warnings(
    text: str, name: str, note: str, network: Network, *, by_lightning: bool = False
) -> Iterator[str]:
    """Yield what is lost of a payee's `name` and of its link, if `text` is one, in a payment with this `note`."""
    link, name = _link(text), _on_one_line(name)
    label = "" if link is None else _on_one_line(link.label)
    if label and by_lightning:
        yield f"the link's label `{shown(label, 100)}` is not stored, since a Lightning payee takes no name"
    elif label and name and name != label:
        yield f"the link's label `{shown(label, 100)}` is not stored, since the name is `{shown(name, 100)}`"
    if not by_lightning and (stored := payee_name(name or label)) != (name or label):
        yield f"the name `{shown(stored, 40)}` is cut to {len(stored)} characters"
    if link is not None:
        yield from _message_warnings(_on_one_line(link.message), note)
        yield from _unused_ways(link, network, by_lightning=by_lightning)
        if keys := sorted(link.other_keys):
            yield f"the link's {_listed(keys)} ignored, since this wallet does not support that"


def _link(text: str) -> PaymentLink | None:
    with suppress(UsageError):  # whoever pays the link reports it
        return parse_link(text, "the link") if is_link(text) else None
    return None


def _on_one_line(text: str) -> str:
    return " ".join(text.encode(errors="replace").decode().split())


def _message_warnings(message: str, note: str) -> Iterator[str]:
    if message in ("", note):
        return
    if message[:MAX_NOTE_CHARS] == note:
        yield f"the link's message is cut to the {MAX_NOTE_CHARS} characters of a note"
    else:
        yield f"the link's message is not stored: `{shown(message, MAX_NOTE_CHARS)}`"


def _unused_ways(link: PaymentLink, network: Network, *, by_lightning: bool) -> Iterator[str]:
    if not by_lightning and len({address.lower() for address in link.addresses}) > 1:
        yield f"the link has several addresses; only the first is paid, {shown(link.addresses[0], 100)}"
    for key in sorted(link.repeated_keys):
        yield f"the link has `{key}` several times; only the first is read"
    for key, text in (("lightning", link.invoice), ("lno", link.offer)):
        if text and not _is_valid(text, network):
            yield f"the link's `{key}` is ignored, since it is not valid on {network.value}"


def _is_valid(text: str, network: Network) -> bool:
    try:
        if names_source(text):
            read_source(text, network)
        else:
            read_invoice(text, network)
    except (UsageError, NotProven):
        return False
    return True


def _listed(keys: Sequence[str]) -> str:
    named = [
        f"`{key}` ({_MEANINGS[key]})" if key in _MEANINGS else f"`{shown(key, 40)}`"
        for key in keys[:_MAX_NAMED_KEYS]
    ]
    more = f" and {len(keys) - len(named):,} more" if len(keys) > len(named) else ""
    return f"parameters {', '.join(named)}{more} are" if keys[1:] else f"parameter {named[0]} is"
