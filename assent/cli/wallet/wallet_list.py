"""`assent wallets`. It has its own module so that this frequent command starts fast."""

from __future__ import annotations

import click

from assent._client.datadir.wallet_list import list_wallets
from assent.cli.common.call import Call, common
from cluster.admin.control.status_replies import NodeWallet, WalletShown
from cluster.process.settings.config import read_config

__all__ = ["wallets"]


@click.command()
@common
def wallets(call: Call) -> None:
    """List the wallets on this device.

    \b
    Examples:
      assent wallets
    """
    datadir = call.locate()
    listed = list_wallets(datadir)
    hint = (
        "; `assent wallet take` gets those of the cluster" if read_config(datadir).is_client_or_viewer else ""
    )
    call.output.give({"wallets": listed}, "\n".join(map(_row, listed)) or f"no wallet here yet{hint}")


def _row(wallet: WalletShown) -> str:
    scheme = wallet.scheme.partition(" ")[0]
    leaves = f"; leaves: {', '.join(wallet.leaves)}" if wallet.leaves else ""
    shares = f"; share version {wallet.share_epoch}" if wallet.share_epoch > 1 else ""
    if isinstance(wallet, NodeWallet) and wallet.is_resharing:
        shares += "; new shares are unfinished (see `assent member list`)"
    state = f"{'moved' if wallet.is_moved else wallet.stage}{leaves}{shares}"
    return f"{wallet.name}: {wallet.t} of {wallet.cosigners}, {scheme}, {wallet.network}, {state}"
