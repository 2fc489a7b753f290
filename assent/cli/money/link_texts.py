"""Shows what the `bitcoin:` links among the arguments of `assent pay` say besides addresses and amounts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from assent._client.parsing.link_texts import link_note, payee_warnings
from assent._client.parsing.payees import PayeeList
from assent._client.payments.order import Order
from assent.cli.output import Output
from assent.events import Level
from cluster.errors import one_line
from taproot import Network
from taproot.uri import is_link

__all__ = ["warn_of_links", "with_link_note"]


def with_link_note(output: Output, order: Order, asked: PayeeList, typed: Sequence[str]) -> Order:
    """Return the order with the message of its only payee's link as its note, unless it has one, and say so."""
    note = order.note if len(asked.payees) > 1 else link_note(typed[:1], order.note)
    if note != order.note:
        output.talk(f"the link's message is the payment's note: “{one_line(note)}”")
    return replace(order, note=note)


def warn_of_links(
    output: Output, order: Order, asked: PayeeList, typed: Sequence[str], network: Network
) -> None:
    """Warn of all in the links that the payment neither uses nor stores."""
    links = list(filter(is_link, typed))
    for number, link in enumerate(links, 1):
        for warning in payee_warnings(link, "", order.note, network, by_lightning=not asked.payees):
            output.talk(f"link {number}: {warning}" if len(links) > 1 else warning, Level.WARNING)
