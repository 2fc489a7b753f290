"""`assent channel host`, `address` and `recover`: keep the channels, or their coins, after a loss."""

from __future__ import annotations

from collections.abc import Iterator

import click

from assent._client.channels.closing.new_host import HostInfo, change_host, repair_host
from assent._client.channels.closing.recovering import recover_channels, set_address
from assent._client.channels.peers import parse_address
from assent._client.parsing.values import duration_s
from assent.cli.channel.options import LIMITS, id_argument, known_channel_wallet, linked, wallet_option
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.money.options import yes_option
from assent.node import Node
from cluster.errors import UsageError, one_line
from cluster.process.settings.config import read_config

__all__ = ["address", "host", "recover"]

_NO_MORE = "This wallet opens no more channels. Once the coins are back, pay them out, and make a new channel wallet."


@click.command(epilog=LIMITS)
@common
@passphrase_options
@click.argument("name", default="")
@wallet_option
@click.option(
    "--this-node",
    is_flag=True,
    help="Give this node's approval instead of asking the owners (default on a node without a client).",
)
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the owners' approvals; 0s does not wait.",
)
@yes_option
def host(call: Call, *, name: str, wallet: str, this_node: bool, wait: str, yes: bool) -> None:
    """Make the coordinator NAME the host of the channels. The channels stay open, under the same node id.

    Run it on a client first. Then as many owners as the wallet's threshold run it on their nodes, within a day.
    Without NAME, it shows the host, and gives it the books, route hints and unpaid invoices that it has lost.

    \b
    Examples:
      assent channel host spare
      assent channel host spare --this-node
    """
    wait_s = duration_s(wait, "--wait", zero=True)
    if this_node or read_config(call.locate("client")).role == "node":
        _approve(call, wallet, name, yes=yes)
        return
    known = known_channel_wallet(call, wallet)
    with as_client(call) as client:
        client.party.leave()
        info = change_host(client, known, name, wait_s) if name else repair_host(client, known)
    call.output.give(info, "\n".join(_host_lines(info)))


@click.command(epilog=LIMITS)
@common
@passphrase_options
@id_argument
@click.argument("where", metavar="HOST:PORT")
@wallet_option
def address(call: Call, *, prefix: str, where: str, wallet: str) -> None:
    """Change the address at which the host calls a channel's peer. It holds for all channels with that peer.

    \b
    Examples:
      assent channel address 3fa1 lnd.example:9735
    """
    parsed = parse_address(where)
    with linked(call, known_channel_wallet(call, wallet)) as (_, link):
        channel_id = set_address(link, prefix, parsed)
    call.output.give(
        {"id": channel_id, "address": parsed},
        f"the host now calls the peer of channel {channel_id[:12]} at {parsed}; copy a member's backup again",
    )


@click.command(epilog=LIMITS)
@common
@passphrase_options
@wallet_option
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the peers to close and for the sweeps to confirm; 0s does not wait.",
)
@yes_option
def recover(call: Call, *, wallet: str, wait: str, yes: bool) -> None:
    """Ask every peer to close by force, after the members have lost their records and were recovered from a backup.

    The members then sweep our part of each channel to the wallet. Run it again to see how far they are.

    \b
    Examples:
      assent channel recover
    """
    wait_s, known = duration_s(wait, "--wait", zero=True), known_channel_wallet(call, wallet)
    call.output.talk(
        "The peers learn that the records are lost, and one could then close with an older balance unpunished.\n"
        "Payments that were in flight may be lost."
    )
    confirm(call, "Go ahead?", "no peer was asked", skip=yes)
    with linked(call, known) as (client, link):
        recovered = recover_channels(link, client.party.datadir, wait_s, client.progress)
    lines = [channel.line() for channel in recovered.channels]
    lines = lines or [
        "the members have no note of a channel; if there was one, recover them from a newer backup"
    ]
    call.output.give(recovered, call.output.amounts("\n".join((*lines, _NO_MORE))))


def _approve(call: Call, wallet: str, name: str, *, yes: bool) -> None:
    if not name:
        raise UsageError(
            "name the coordinator to approve: `assent channel host NAME`", code="unknown-coordinator"
        )
    node = Node(call.locate())
    node.require_running()
    call.output.talk(
        f"approve {one_line(name[:40])} as the host of the channels, in place of the present one\n"
        "  it gets the Lightning node key, so it can read incoming payments and stall the channels, but takes no coins"
    )
    confirm(call, "Go ahead?", "not approved", skip=yes)
    approved = node.approve_host(wallet, name, owner_signer(call, node))
    call.output.give(
        approved,
        f"this node has approved; {approved.host} hosts {approved.wallet} once {approved.threshold} members have",
    )


def _host_lines(info: HostInfo) -> Iterator[str]:
    yield f"{info.host} hosts wallet {info.wallet} as node {info.node_id}; channels: {info.channels}"
    for channel_id in info.lacking_books:
        yield (
            f"channel {channel_id[:12]} lacks its book: run this on the client that uploaded it, or `assent channel "
            "upload FILE`, or close the channel"
        )
    for channel_id in info.lacking_addresses:
        yield (
            f"no address is known for the peer of channel {channel_id[:12]}: have it call this host, or run "
            f"`assent channel address {channel_id[:12]} HOST:PORT`"
        )
