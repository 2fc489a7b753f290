"""`assent channel open`: fund a channel with a peer."""

from __future__ import annotations

from dataclasses import replace

import click

from assent._client.channels.opening.opening import open_channel
from assent._client.channels.peers import parse_peer
from assent.cli.channel.funding import FundingOptions, funding, funding_options
from assent.cli.channel.options import (
    LIMITS,
    backup_advice,
)
from assent.cli.channel.views import print_channel
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.money.paying import unpaid_on_usage_error
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.requests.service.channel_results import ChannelPhase

__all__ = ["open_command"]


@click.command("open", epilog=LIMITS)
@common
@passphrase_options
@click.argument("peer", metavar="NODE@HOST:PORT")
@click.argument("amount", nargs=-1, required=True, metavar="AMOUNT")
@click.option("--again", is_flag=True, help="Open a second channel with the same peer and amount.")
@funding_options
def open_command(
    call: Call, *, peer: str, amount: tuple[str, ...], again: bool, options: FundingOptions
) -> None:
    """Open a channel with coins of the channel wallet. The peer must offer simple Taproot channels.

    AMOUNT needs its unit, BTC or sat. The coins move only after this client has verified that the members can close
    the channel without the peer. The funding is then a payment like any other, but its fee cannot be raised later.
    Repeating the command resumes the opening, and never funds a second channel unless it has --again.

    It deals a book if none is ready and this device may. If coins are missing, it names the exact sum, and at a
    terminal offers to move that from your savings. A script must give --from for that; --yes alone moves nothing.

    \b
    Examples:
      assent channel open 02c0...@lnd.example:9735 0.01 BTC
      assent channel open 02c0...@lnd.example:9735 0.01 BTC --from savings
    """
    with unpaid_on_usage_error():
        target, sats = parse_peer(peer), amount_sats(" ".join(amount), "AMOUNT")
    with funding(call, options) as (command, opening):
        channel = open_channel(command, replace(opening(target, sats), again=again))
        print_channel(call.output, channel)
    wallet = command.wallet.known.wallet.charter.name
    call.output.talk(backup_advice(wallet, is_open=channel.phase is ChannelPhase.OPEN))
