"""Prints what a payee says: in a link, or once it is paid, such as a code."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from assent._client.parsing.payees import PayeeList
from assent._client.payments.order import Order
from assent._client.payments.results.results import PaymentInfo
from assent.cli.common.output import Output, foreign
from assent.events import Level
from cluster.errors import ClusterError, one_line
from taproot import Network
from taproot.uri import is_link

__all__ = ["delivered_rows", "receipt_text", "showing_delivered", "warn_of_links", "with_link_note"]


def delivered_rows(payment: PaymentInfo | None) -> list[tuple[str, str]]:
    """Return the name and the quoted text of the payee's message and of its link, as far as there are any."""
    if payment is None or (texts := payment.payee_texts) is None:
        return []
    return [(name, foreign(text)) for name, text in (("message", texts.message), ("link", texts.url)) if text]


def receipt_text(payment: PaymentInfo | None, preimage: str | None) -> str:
    """Return the result of paying an invoice. The receipt is always its last line."""
    return "\n".join((*_lines(payment), f"paid; the receipt (preimage): {preimage}"))


@contextmanager
def showing_delivered(output: Output) -> Iterator[None]:
    """Print the texts before an error about a paid payment, since a repeat may be the first to find it paid."""
    try:
        yield
    except ClusterError as error:
        payment = error.facts.get("payment")
        for line in _lines(payment) if isinstance(payment, PaymentInfo) else ():
            output.talk(line)
        raise


def _lines(payment: PaymentInfo | None) -> list[str]:
    return [f"the payee's {name}: {text}" for name, text in delivered_rows(payment)]


def with_link_note(output: Output, order: Order, asked: PayeeList, typed: Sequence[str]) -> Order:
    """Return the order with the message of its only payee's link as its note, unless it has one, and say so."""
    if len(asked.payees) > 1 or not any(map(is_link, typed)):
        return order
    from assent._client.parsing.link_texts import link_note  # most payments have no link

    note = link_note(typed[:1], order.note)
    if note != order.note:
        output.talk(f"the link's message is the payment's note: “{one_line(note)}”")
    return replace(order, note=note)


def warn_of_links(
    output: Output, order: Order, asked: PayeeList, typed: Sequence[str], network: Network
) -> None:
    """Warn of all in the links that the payment neither uses nor stores."""
    if not (links := list(filter(is_link, typed))):
        return
    from assent._client.parsing.link_texts import payee_warnings  # most payments have no link

    for number, link in enumerate(links, 1):
        for warning in payee_warnings(link, "", order.note, network, by_lightning=not asked.payees):
            output.talk(f"link {number}: {warning}" if len(links) > 1 else warning, Level.WARNING)
