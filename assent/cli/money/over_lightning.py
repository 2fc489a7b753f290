"""What `assent pay` over Lightning has in common on a client and on a device without one."""

from __future__ import annotations

from msgspec.structs import asdict

from assent._client.channels.payments.choosing import (
    ChannelQuote,
    Via,
)
from assent._client.parsing.payees import PayeeList
from assent._client.payments.commands.dry_run import Preview
from assent._client.payments.order import Order
from assent._client.payments.wording import msats
from assent.cli.common.output import Output
from assent.cli.money.paying import unpaid_on_usage_error
from cluster.errors import UsageError

__all__ = ["check_options", "print_quote"]


def check_options(order: Order, asked: PayeeList) -> None:
    """Raise UsageError for an option that an invoice or a source cannot have."""
    is_for_chain = order.leaf or order.offline or order.life_ms or order.may_queue
    if asked.invoice and (is_for_chain or order.again):
        raise UsageError(
            "give a Lightning invoice without --leaf, --offline, --again, --expires or --queue",
            code="invoice-not-alone",
        )
    if asked.source and (is_for_chain or order.replaces is not None):
        with unpaid_on_usage_error(may_be_paid=True):
            text = f"pay {asked.source.name} without --leaf, --offline, --replaces, --expires or --queue"
            raise UsageError(text, code="invoice-not-alone")


def print_quote(output: Output, quoted: ChannelQuote, *, is_link: bool = False) -> None:
    """Print the result of a dry run through channels."""
    text = (
        f"{msats(quoted.amount_msat)} through the channels of wallet {quoted.wallet}, fee about "
        f"{msats(quoted.fee_msat)} and at most {msats(quoted.max_fee_msat)}; the nodes were not asked, and "
        "nothing was paid"
    )
    as_transaction = asdict(Preview((), -(-quoted.fee_msat // 1000), 0, 0, (), "the nodes were not asked"))
    facts = {**(as_transaction if is_link else {}), "via": Via.CHANNEL, **asdict(quoted)}
    output.give(facts, output.amounts(text))
