"""`assent phone`: the page for a web host, and the link that leads a phone to this cluster."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.joining.progress import Invited, kept
from assent._device.page_files import page_folder, published
from assent._device.phone_link import link_of
from assent.cli.call import Call, common
from cluster.errors import ConfigError
from cluster.gateway.parcels import Parcels
from cluster.joining.invitation import Invitation
from cluster.process.config import read_config
from cluster.storage.datadir import DataDir
from cluster.wallets.backup import qr_text

__all__ = ["phone"]


@click.group()
def phone() -> None:
    """Phones as devices: the page that they open, and the link that leads them here."""


@phone.command()
@common
@click.argument("folder", type=click.Path(path_type=Path))
def publish(call: Call, *, folder: Path) -> None:
    """Write the page for phones into FOLDER, for any web host with HTTPS."""
    release, count = published(page_folder(), folder)
    call.output.talk(
        f"{count} files. Phones that have the page ask their owner before they take another release."
    )
    call.output.give({"folder": str(folder), "release": release, "files": count}, f"release {release}")


@phone.command()
@common
@click.argument("name", default="")
def link(call: Call, *, name: str) -> None:
    """Show the link that a phone opens, as QR code too: to join while `assent start` waits, or to find its cluster.

    With the NAME of a phone the link brings that one back, on a new phone or after its storage was cleared.
    """
    datadir = call.locate("coordinator")
    gateway = read_config(datadir).door
    if gateway is None:
        raise ConfigError(
            f"{datadir.config_file}: names no `door:`, and phones come by one (`assent pages on-a-phone`)"
        )
    invited = kept(datadir, "coordinator", Invited)
    invitation = None if invited is None or name else Invitation.read(invited.invitation)
    found = link_of(gateway, invitation, _ticket(datadir, name) if name else b"")
    call.output.talk(qr_text(found))
    call.output.give({"link": found, "joins": invitation is not None}, found)


def _ticket(datadir: DataDir, name: str) -> bytes:
    """What fetches the parcel of the phone of this name; ConfigError where it left none."""
    tickets = Parcels(datadir.path).tickets()
    if name not in tickets:
        raise ConfigError(
            f"no phone {name} left anything here (phones: {', '.join(tickets) or 'none'}); "
            "its 24 words and the wallet's backup bring it back too"
        )
    return tickets[name]
