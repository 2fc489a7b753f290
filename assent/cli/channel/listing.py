"""`assent channel list` and `show`."""

from __future__ import annotations

import click

from assent._client.channels.listing import ChannelList, find_channel
from assent._client.channels.status.showing import list_channels, list_through_service
from assent._client.coordinator import require_coordinator
from assent.cli.channel.options import LIMITS, id_argument, known_channel_wallet, wallet_option
from assent.cli.channel.views import print_channel, print_list
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client, client_datadir

__all__ = ["listed", "show"]


@click.command("list", epilog=LIMITS)
@common
@passphrase_options
@wallet_option
def listed(call: Call, *, wallet: str) -> None:
    """List the channels, with our node id and address, the unused books, and the members that are awake.

    The passphrase is needed only if the wallet service does not run.
    """
    print_list(call.output, _fetch(call, wallet))


@click.command(epilog=LIMITS)
@common
@passphrase_options
@id_argument
@wallet_option
def show(call: Call, *, prefix: str, wallet: str) -> None:
    """Show one channel. ID comes from `assent channel list`, and its first digits are enough.

    The amounts and the exit are verified against the members' signatures. The rest is the host's word.
    """
    print_channel(call.output, find_channel(_fetch(call, wallet).channels, prefix))


def _fetch(call: Call, name: str) -> ChannelList:
    known = known_channel_wallet(call, name)
    if call.passphrase.asks and (
        served := list_through_service(client_datadir(call), known.wallet.charter.name)
    ):
        return served
    with as_client(call, pays=True, reads=True, before_unlock=require_coordinator) as client:
        return list_channels(client, known)
