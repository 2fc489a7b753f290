"""`assent receive`."""

from __future__ import annotations

import click

from assent._client.addresses.addresses import NewAddress, keyed_address, new_address
from assent._client.backups.copies import (
    has_copy_outside,
    has_shares_outside,
    no_copy_warning,
    old_shares_warning,
)
from assent._client.books.labels import set_label
from assent._client.datadir.wallets import present_holders
from assent._client.members.known import node_beside
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import client_datadir
from assent.cli.common.known_wallet import known_wallet
from assent.cli.money.options import is_relayed, wallet_option
from assent.events import Level
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.backup_paper import qr_text

__all__ = ["hand_out", "no_sync_option", "receive"]

no_sync_option = click.option(
    "--no-sync",
    is_flag=True,
    help="Do not ask the chain backend first. The address may then be one that was paid since the last sync.",
)


@click.command()
@common
@passphrase_options
@wallet_option
@click.option("--label", "name", default="", help="Label for the address, such as rent.")
@click.option(
    "--key",
    metavar="KEY",
    help="Your own name for the address, such as an order number. The same key always shows the same address.",
)
@click.option("--qr", is_flag=True, help="Also show the address as a QR code.")
@no_sync_option
def receive(call: Call, *, wallet: str, name: str, key: str | None, qr: bool, no_sync: bool) -> None:
    """Show a new receiving address.

    It is one that no client has handed out, and that comes after every address that the chain shows as paid.
    On mainnet, this warns until `assent backup check` has verified a backup with the present shares on this device.

    \b
    Examples:
      assent receive
      assent receive --label rent --qr
      assent receive --key order-1042
    """
    keyed: dict[str, object] = {}
    if key is not None:
        datadir = client_datadir(call)
        new, is_new = keyed_address(call.output.report, datadir, wallet, key, sync=not no_sync)
        keyed = {"key": key, "is_new": is_new}
        _warn(call, new)
    elif is_relayed(call):
        from assent._client.relayed.reading import take_address
        from assent.cli.money.relayed import first_device

        datadir, new = call.locate(), take_address(first_device(call, wallet), name)
        _warn(call, new)
    else:
        datadir = client_datadir(call)
        new = hand_out(call, datadir, wallet, sync=not no_sync)
    address = new.address
    if new.is_reused:
        name = ""  # a label would rename the earlier payments
    if name:
        set_label(datadir, known_wallet(datadir, wallet).wallet, address, name)
    _warn_of_no_copy(call, datadir, wallet)
    call.output.talk(f"index {new.index}; to check it, run `assent address ADDRESS` on another device")
    if qr:
        call.output.talk(qr_text(f"bitcoin:{address}"))
    call.output.give(
        {"address": address, "index": new.index, "label": name, "synced": not new.warning, **keyed}, address
    )


def hand_out(call: Call, datadir: DataDir, wallet: str, *, sync: bool, strict: bool = True) -> NewAddress:
    """Hand out the wallet's next address, with a warning if it could not be checked against the chain."""
    new = new_address(call.output.report, datadir, wallet, sync=sync, strict=strict)
    _warn(call, new)
    return new


def _warn(call: Call, new: NewAddress) -> None:
    for warning in filter(None, (new.warning, new.theft)):
        call.output.talk(warning, Level.WARNING)


def _warn_of_no_copy(call: Call, datadir: DataDir, name: str) -> None:
    """Repeat the doctor's warning on mainnet, except to a viewer, who need not be an owner."""
    if datadir.network != MAINNET or read_config(datadir).role == "viewer":
        return
    wallet = known_wallet(datadir, name).wallet
    wallet_id, name = wallet.wallet_id.hex(), name or wallet.charter.name
    parties = list(filter(None, (datadir, node_beside(datadir))))
    if not any(has_copy_outside(party, wallet_id) for party in parties):
        call.output.talk("warning: " + "; ".join(no_copy_warning(name)), Level.WARNING)
        return
    holders = present_holders(datadir, wallet)
    if holders and not any(has_shares_outside(party, wallet_id, holders) for party in parties):
        call.output.talk("warning: " + "; ".join(old_shares_warning(name, holders)), Level.WARNING)
