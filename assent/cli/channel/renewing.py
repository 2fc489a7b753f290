"""`assent channel renew`: replace a channel by a new one with the same peer."""

from __future__ import annotations

import click

from assent._client.channels.renewal.renewing import Renewal, Renewed, cancel_renewal, renew_channel
from assent._client.payments.commands.command import PaymentCommand
from assent.cli.channel.funding import FundingOptions, funding, funding_options
from assent.cli.channel.options import LIMITS, backup_advice, id_argument
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.money.paying import unpaid_on_usage_error
from cluster.errors import UsageError, Waiting
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.requests.service.channel_results import ChannelPhase, short_id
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
@click.option(
    "--again", is_flag=True, help="Open a successor although the last one, or the channel, has closed."
)
@click.option("--cancel", is_flag=True, help="Give up an unfinished renewal. No channel closes.")
@funding_options
def renew(
    call: Call,
    *,
    prefix: str,
    amount: tuple[str, ...],
    funder: str | None,
    again: bool,
    cancel: bool,
    options: FundingOptions,
) -> None:
    """Open a successor with the same peer, and then close the channel. This resizes it, or gives it a new book.

    AMOUNT and the book's size are by default those that you started with, or else the old channel's. For a while both
    exist, so the successor needs its own coins, and both count against the caps. If the peer funds it, this prints the
    peer's command.

    The old channel closes once the new one works, and no open invoice or payment needs it. If channels.forward lists
    it, the policies must also list the new one, with a range that allows a forward in at least one direction. Repeat
    the command until it succeeds: it never opens a second successor. The fee rate is for the funding and the close.

    \b
    Examples:
      assent channel renew 3fa1 --wait 3h
      assent channel renew 3fa1 0.05 BTC --from savings --payments-a-day 1000
    """
    with unpaid_on_usage_error(may_be_paid=True):
        if "".join(amount).lower() in {"btc", "sat", "sats"} or "." in prefix:
            raise UsageError(
                "give the channel's ID and then AMOUNT; see `assent channel list`", code="unknown-channel"
            )
        if cancel and (amount or funder or again or options.book.bits or options.source):
            raise UsageError("give --cancel with only the channel's ID", code="conflicting-options")
        wanted_sats = amount_sats(" ".join(amount), "AMOUNT") if amount else None
    we_fund = None if funder is None else funder == "us"
    with funding(call, options) as (command, opening):
        if options.yes:  # the passphrase comes before the summary here, so it would not be the last prompt
            command.confirm = None
        renewal = Renewal(prefix, wanted_sats, we_fund, options.book, options.fee, opening, again)
        if cancel:
            old, new = cancel_renewal(command, renewal)
            text = f"channel {short_id(old)} stays open, and is not being renewed; any move from the savings goes on"
            if new:
                text += f"\nits successor {short_id(new)} stays open too; a later renewal only closes {short_id(old)}"
            call.output.give({"old": old, "new": new}, text)
        else:
            _renew(call, command, renewal)


def _renew(call: Call, command: PaymentCommand, renewal: Renewal) -> None:
    def remind(phase: object) -> None:
        if phase in {ChannelPhase.PENDING, ChannelPhase.OPEN}:
            wallet = command.wallet.known.wallet.charter.name
            call.output.talk(backup_advice(wallet, is_open=phase == ChannelPhase.OPEN))

    try:
        renewed = renew_channel(command, renewal)
    except Waiting as error:
        remind(error.facts.get("successor") and (error.facts["successor_phase"] or ChannelPhase.PENDING))
        raise
    call.output.give(renewed, call.output.amounts(_summary(renewed)))
    remind(renewed.new and renewed.new.phase)


def _summary(renewed: Renewed) -> str:
    old, new = renewed.old, renewed.new
    successor = "has ended" if new is None else f"{short_id(new)} of {sats(new.sats)} is {new.phase}"
    return (
        f"channel {short_id(old)} is {old.phase}, and its successor {successor}\n"
        f"the wallet can receive {sats(renewed.receivable_msat // 1000)}"
    )
