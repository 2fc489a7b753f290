"""`assent channel listen`: let the other members reach this node without a coordinator."""

from __future__ import annotations

import click

from assent._device.channels.member_listening import DEFAULT_PORT, with_listener
from assent.cli.channel.options import LIMITS
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.node_settings import apply_settings, now_option
from assent.events import Level
from cluster.errors import UsageError
from cluster.process.live_settings import bind_of
from cluster.process.settings.config import read_config

__all__ = ["listen"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@click.argument("address", default="", metavar="[HOST[:PORT]]")
@click.option(
    "--bind",
    default="",
    metavar="ADDRESS[:PORT]",
    help=f"Local address to listen on, such as 0.0.0.0:{DEFAULT_PORT}. Needed only if it differs, as behind a router.",
)
@click.option(
    "--off", is_flag=True, help="Stop listening. The node still connects to the members that listen."
)
@now_option
def listen(call: Call, *, address: str, bind: str, off: bool, now: bool) -> None:
    """Let the other members connect to this node, so that channels are safe without the host. Run this on a member.

    HOST is the name, IP address or onion service by which the others reach this machine, and PORT is 7715 by default.
    At least two members must listen, or one more than may be hostile. Only the members' keys are admitted, and they
    learn the address by themselves, also when it changes.

    \b
    Examples:
      assent channel listen 192.168.1.20 --now
      assent channel listen home.example:7715 --bind 192.168.1.20
    """
    if off and (address or bind):
        raise UsageError("--off takes no address", code="conflicting-options")
    if not off and not address:
        raise UsageError(
            "give the address by which the other members reach this node, such as 192.168.1.20, or --off",
            code="listen-required",
        )
    datadir = call.locate()
    config = with_listener(datadir, read_config(datadir), address, bind)
    endpoint, is_applied = config.member_listen, apply_settings(call, datadir, config, now=now)
    if endpoint and not is_applied:
        call.output.talk(
            "  if it runs as a system service, run `assent service install` again to allow the port"
        )
    if endpoint and not config.chain:
        call.output.talk(
            "  warning: a listener counts only with its own chain backend; run `assent chain use URL --node`",
            Level.WARNING,
        )
    text = f"the other members will reach this node at {endpoint}, and it will listen at {bind_of(config)}"
    call.output.give(
        {
            "endpoint": endpoint,
            "bind": bind_of(config),
            "config": str(datadir.config_file),
            "applied": is_applied,
        },
        text if endpoint else "this node will not listen for other members",
    )
