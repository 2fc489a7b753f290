"""`assent wallet retire` and `assent wallet reopen`: stop handing out a wallet's addresses, or go on."""

from __future__ import annotations

import click

from assent.cli.call import Call, common, passphrase_options
from assent.events import Level
from cluster.process.config import read_config

__all__ = ["reopen", "retire"]

_wallet_option = click.option("--wallet", required=True, metavar="NAME", help="The old wallet.")


@click.command(short_help="Mark a wallet as moved, so that its addresses are no longer handed out.")
@common
@passphrase_options
@_wallet_option
def retire(call: Call, *, wallet: str) -> None:
    """Mark a wallet as moved, so that its addresses are no longer handed out. It can still pay.

    A node's mark cannot be undone. Once two of the wallet's nodes have marked it, every client and till stops.
    On a client or till, it stops only that one. Nodes mark a wallet by themselves when `assent wallet move` makes its
    successor, but not after --to.

    \b
    Examples:
      assent wallet retire --wallet savings
    """
    from assent._client.moving.retiring import retire_wallet
    from assent.cli.owner import owner_signer
    from assent.node import Node

    datadir = call.locate()
    if read_config(datadir).role == "node":
        node = Node(datadir)
        node.mark_moved(wallet, owner_signer(call, node))
        if (client := call.locate("client")).path != datadir.path:  # it hands out this device's addresses
            retire_wallet(client, wallet)
        text = (
            f"this node has marked wallet {wallet} as moved; other clients and tills stop once two nodes have"
        )
    else:
        retire_wallet(datadir, wallet)
        text = f"this device hands out no more addresses of wallet {wallet}"
    call.output.give({"wallet": wallet, "is_moved": True}, text)


@click.command(short_help="Hand out addresses of a moved wallet again, on this client or till.")
@common
@passphrase_options
@_wallet_option
def reopen(call: Call, *, wallet: str) -> None:
    """Hand out addresses of a moved wallet again, on this client or till only.

    Do this only if no share of the wallet was stolen. `assent wallet retire` on this client or till undoes it.

    \b
    Examples:
      assent wallet reopen --wallet savings
    """
    from assent._client.moving.retiring import reopen_wallet
    from assent.cli.client import client_datadir

    reopen_wallet(client_datadir(call), wallet)
    call.output.talk("whoever has enough of its old shares can spend what is paid to it", Level.WARNING)
    call.output.give({"wallet": wallet}, f"this device hands out addresses of wallet {wallet}")
