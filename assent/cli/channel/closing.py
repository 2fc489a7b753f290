"""`assent channel close`: close a channel from a client, or approve its forced close on a node."""

from __future__ import annotations

import click

from assent._client.channels.closing.closing import Closing, close_channel
from assent._client.parsing.values import duration_s
from assent._device.channels.exit import own_channel
from assent.cli.channel.options import LIMITS, id_argument, known_channel_wallet, wallet_option
from assent.cli.channel.views import print_channel
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.money.options import fee_of, fee_options, yes_option
from assent.cli.money.paying import paying
from assent.node import Node
from cluster.errors import UsageError
from cluster.features.channels.protocol.clients.requests import FORCE_RISK
from cluster.process.settings.config import read_config
from policy.profile.wording import sats

__all__ = ["close"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@id_argument
@wallet_option
@click.option(
    "--force", is_flag=True, help="Close without the peer. The coins then wait for the channel's delay."
)
@click.option(
    "--this-node",
    is_flag=True,
    help="With --force: give this node's approval instead of asking the host (default on a node without a client).",
)
@fee_options(within=6)
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the peer and for the closing transaction to confirm; 0s waits only for "
    "signatures, up to 30s.",
)
@yes_option
def close(
    call: Call,
    *,
    prefix: str,
    wallet: str,
    force: bool,
    this_node: bool,
    fee: str,
    within: int,
    wait: str,
    yes: bool,
) -> None:
    """Close a channel, and return its coins to the channel wallet. ID comes from `assent channel list`.

    If the peer agrees, the coins are back with the next blocks. With --force they wait for the delay that `assent
    channel show` names, up to two weeks, and the members choose the fees. A channel that was never funded is cancelled.
    Do not use --force after the machines were restored from a copy: an old state loses the whole balance.

    On a node, --force is that owner's approval, and the channel closes once as many members have approved as the
    wallet's threshold. That needs a member that listens or any coordinator, but neither a client nor the host. ID then
    comes from `assent status`.

    \b
    Examples:
      assent channel close 3fa1
      assent channel close 3fa1 --force
    """
    wait_s = duration_s(wait, "--wait", zero=True)
    if force and fee:
        raise UsageError(
            "the members choose the fees of a forced close; leave out --fee", code="conflicting-options"
        )
    if this_node or read_config(call.locate("client")).role == "node":
        _approve_exit(call, wallet, prefix, force=force, yes=yes)
        return
    rate = fee_of(fee, within)
    with paying(
        call, known_channel_wallet(call, wallet), wait_s=wait_s, confirms=not yes, replacing=True
    ) as command:
        closing = Closing(prefix, force, rate, wait_s, None if yes else command.confirm)
        print_channel(call.output, close_channel(command.unlock(), command.wallet, closing))


def _approve_exit(call: Call, wallet: str, prefix: str, *, force: bool, yes: bool) -> None:
    if not force:
        raise UsageError(
            "a node can only approve a forced close, with --force; to close by agreement, run this on a client",
            code="wrong-role",
        )
    node = Node(call.locate())
    own = own_channel(node, wallet, prefix)
    channel = own.channel
    call.output.talk(
        f"approve closing channel {channel.id[:12]} with {channel.peer} BY FORCE, which cannot be undone\n"
        f"  {sats(channel.ours_sats)} less fees returns to wallet {own.wallet} after the delay that the peer chose, "
        f"up to 2,016 blocks (about 14 days); keep the members on until then\n  {FORCE_RISK}"
    )
    for warning in own.warnings:
        call.output.talk(f"  WARNING: {warning}")
    confirm(call, "Go ahead?", "not approved", skip=yes)
    approved = node.approve_exit(own.wallet, bytes.fromhex(channel.id), owner_signer(call, node))
    call.output.give(
        approved,
        f"this node has approved; the channel closes once {own.threshold} members have, and `assent status` shows it",
    )
