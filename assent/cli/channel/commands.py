"""`assent channel`: the group of commands for Lightning channels."""

from __future__ import annotations

import click

from assent.cli.channel.accepting import accept
from assent.cli.channel.books import deal, upload
from assent.cli.channel.closing import close
from assent.cli.channel.collecting import collect
from assent.cli.channel.hints import hint, use_hint
from assent.cli.channel.listening import listen
from assent.cli.channel.listing import listed, show
from assent.cli.channel.loop_out import loop_out, loop_outs
from assent.cli.channel.opening import open_command
from assent.cli.channel.options import LIMITS
from assent.cli.channel.recovery import address, host, recover
from assent.cli.channel.renewing import renew
from assent.cli.channel.setup import setup

__all__ = ["channel"]


@click.group(
    commands=[
        setup,
        listen,
        deal,
        upload,
        open_command,
        accept,
        listed,
        show,
        loop_out,
        loop_outs,
        hint,
        use_hint,
        collect,
        renew,
        close,
        address,
        host,
        recover,
    ],
    epilog=LIMITS,
)
def channel() -> None:
    """Open and close Lightning channels whose key is split among the nodes. On mainnet, each owner writes a cap.

    Run `setup` once, send coins to the new wallet, and `deal` one book for each channel. Then `open` a channel, or let
    a peer open one. `assent pages hold-a-channel` has the steps.
    """
