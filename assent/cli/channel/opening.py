"""`assent channel open`: fund a channel with a peer."""

from __future__ import annotations

import click

from assent._client.channels.opening import Opening, open_channel
from assent._client.channels.peers import parse_peer
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.channel.options import LIMITS, known_channel_wallet, wallet_option
from assent.cli.channel.views import print_channel
from assent.cli.money.options import fee_of, fee_options, yes_option
from assent.cli.money.paying import paying, unpaid_on_usage_error
from cluster.protocol.inputs.amounts import amount_sats

__all__ = ["open_command"]


@click.command("open", epilog=LIMITS)
@common
@passphrase_options
@click.argument("peer", metavar="NODE@HOST:PORT")
@click.argument("amount", nargs=-1, required=True, metavar="AMOUNT")
@wallet_option
@fee_options(within=6)
@click.option("--again", is_flag=True, help="Open a second channel with the same peer and amount.")
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the owners' approvals and for the channel's 6 confirmations; 0s does not wait.",
)
@yes_option
def open_command(
    call: Call,
    *,
    peer: str,
    amount: tuple[str, ...],
    wallet: str,
    fee: str,
    within: int,
    again: bool,
    wait: str,
    yes: bool,
) -> None:
    """Open a channel with coins of the channel wallet. The peer must offer simple Taproot channels.

    AMOUNT needs its unit, BTC or sat. The coins move only after this client has verified that the members can close
    the channel without the peer. The funding is then a payment like any other, but its fee cannot be raised later.
    Repeating the command resumes the opening, and never funds a second channel unless it has --again.

    \b
    Examples:
      assent channel open 02c0...@lnd.example:9735 0.01 BTC
    """
    with unpaid_on_usage_error():
        wait_s = duration_s(wait, "--wait", zero=True)
        opening = Opening(
            parse_peer(peer), amount_sats(" ".join(amount), "AMOUNT"), fee_of(fee, within), again
        )
    known = known_channel_wallet(call, wallet)
    call.output.talk(LIMITS)
    with paying(call, known, wait_s=wait_s, confirms=not yes) as command:
        try:
            print_channel(call.output, open_channel(command, opening))
        except KeyboardInterrupt:
            call.output.interruption_advice = (
                "nothing was undone; run the same command again to continue, or cancel the channel with "
                "`assent channel close ID` while it is not funded"
            )
            raise
