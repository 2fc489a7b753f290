"""`assent join`: add this device to the wallet that another device started."""

from __future__ import annotations

import click

from assent._device.joining.join import JoinOptions, join_wallet
from assent.cli.call import Call, common, passphrase_options
from assent.cli.joining.screen import show_wallet
from assent.cli.joining.terminal_owner import TerminalOwner

__all__ = ["join"]


@click.command()
@common
@passphrase_options
@click.option(
    "--treasurer",
    is_flag=True,
    help="Join as a treasurer, who approves or rejects payments but holds no key share.",
)
@click.option(
    "--kdf-memory",
    type=int,
    help=(
        "Memory that the passphrase hash uses, in MiB. More memory makes guessing slower (default: 256, "
        "minimum: 19)."
    ),
)
@click.option(
    "--socks",
    default="",
    metavar="HOST:PORT",
    help="SOCKS5 proxy to use if the invitation has a .onion address (default: Tor at 127.0.0.1:9050).",
)
@click.argument("invitation", default="")
def join(call: Call, *, treasurer: bool, kdf_memory: int | None, socks: str, invitation: str) -> None:
    """Add this device to a wallet that another device is creating.

    INVITATION is the text that `assent start` shows on that device; you are prompted if you omit it. If this command is
    interrupted, run it again to resume.

    \b
    Examples:
      assent join 192.168.1.20:7711/mdea-vflc-y5sx-gfzp-faqm-s256-u5ox
      assent join --treasurer
    """
    options = JoinOptions(call.datadir, call.network, invitation, treasurer, socks, kdf_memory)
    show_wallet(call.output, join_wallet(options, TerminalOwner(call), call.output.report))
