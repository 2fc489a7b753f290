"""`assent receive`."""

from __future__ import annotations

import click

from assent._client.addresses import client_address
from assent._client.labels import set_label
from assent.cli.call import Call, common
from assent.cli.client import client_datadir
from assent.cli.known_wallet import known_wallet
from assent.cli.money.options import wallet_option
from cluster.wallets.backup import qr_text

__all__ = ["receive"]


@click.command()
@common
@wallet_option
@click.option("--label", "name", default="", help="Label for the address, such as rent.")
@click.option("--qr", is_flag=True, help="Also show the address as a QR code.")
def receive(call: Call, *, wallet: str, name: str, qr: bool) -> None:
    """Show a new receiving address.

    \b
    Examples:
      assent receive
      assent receive --label rent --qr
    """
    datadir = client_datadir(call)
    address, index = client_address(datadir, wallet, new=True, index=None)
    if name:
        set_label(datadir, known_wallet(datadir, wallet).wallet, address, name)
    if qr:
        call.output.talk(qr_text(f"bitcoin:{address}"))
    call.output.give({"address": address, "index": index, "label": name}, address)
