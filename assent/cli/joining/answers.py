"""The options that answer questions of `assent start` and `assent join`."""

from __future__ import annotations

import click

from assent._device.joining.finish import PairedWallet
from assent.cli.common.call import Call
from assent.cli.joining.screen import show_wallet
from assent.events import Level

__all__ = ["chain_option", "name_option", "show_result"]

name_option = click.option(
    "--name", default="", metavar="NAME", help="Name of this device in a new wallet (default: ask)."
)

chain_option = click.option(
    "--chain",
    default="",
    metavar="URL",
    help="In a seller's set-up: this device's own chain backend, as for `assent chain use` (default: ask).",
)


def show_result(call: Call, wallet: PairedWallet, chain: str) -> None:
    """Show the wallet of a set-up without channels, which has had no use for `--chain`."""
    show_wallet(call.output, wallet)
    if chain:
        call.output.talk(
            "warning: --chain is only for a seller's set-up, and changed nothing; run `assent chain use URL`",
            Level.WARNING,
        )
