"""`assent channel renew`: replace a channel by a new one with the same peer."""

from __future__ import annotations

import click

from assent._client.channels.renewal.renewing import Renewal, Renewed, renew_channel
from assent._client.channels.results import short_id
from assent.cli.call import Call, common, passphrase_options
from assent.cli.channel.funding import FundingOptions, funding, funding_options
from assent.cli.channel.options import LIMITS, backup_advice, id_argument
from assent.cli.money.paying import unpaid_on_usage_error
from cluster.errors import Waiting
from cluster.protocol.inputs.amounts import amount_sats
from policy.profile.wording import sats

__all__ = ["renew"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@id_argument
@click.argument("amount", nargs=-1, metavar="[AMOUNT]")
@click.option(
    "--funder",
    type=click.Choice(["us", "peer"]),
    help="Who funds the successor; by default, whoever funded the old channel. Only a peer's can receive at once.",
)
@click.option("--again", is_flag=True, help="Open another successor if the last one has closed.")
@funding_options
def renew(
    call: Call,
    *,
    prefix: str,
    amount: tuple[str, ...],
    funder: str | None,
    again: bool,
    options: FundingOptions,
) -> None:
    """Open a successor with the same peer, and then close the channel. This resizes it, or gives it a new book.

    AMOUNT and the book's size are by default those of the old channel. For a while both exist, so the successor needs
    its own coins, and both count against the caps. If the peer funds it, this prints the peer's command.

    The old channel closes once the new one works, and no open invoice or payment needs it. Repeat the command until it
    succeeds: it never opens a second successor. The fee rate is for the funding and the close.

    \b
    Examples:
      assent channel renew 3fa1 --wait 3h
      assent channel renew 3fa1 0.05 BTC --from savings --payments-a-day 1000
    """
    with unpaid_on_usage_error(may_be_paid=True):
        wanted_sats = amount_sats(" ".join(amount), "AMOUNT") if amount else None
    we_fund = None if funder is None else funder == "us"
    with funding(call, options) as (command, opening):
        if options.yes:  # the passphrase comes before the summary here, so it would not be the last prompt
            command.confirm = None
        renewal = Renewal(prefix, wanted_sats, we_fund, options.book, options.fee, opening, again)
        try:
            renewed = renew_channel(command, renewal)
        except Waiting as error:
            if error.facts.get("successor"):
                call.output.talk(backup_advice(command.wallet.known.wallet.charter.name))
            raise
        call.output.give(renewed, call.output.amounts(_summary(renewed)))


def _summary(renewed: Renewed) -> str:
    old, new = renewed.old, renewed.new
    successor = "has ended" if new is None else f"{short_id(new)} of {sats(new.sats)} is {new.phase}"
    return (
        f"channel {short_id(old)} is {old.phase}, and its successor {successor}\n"
        f"the wallet can receive {sats(renewed.receivable_msat // 1000)}"
    )
