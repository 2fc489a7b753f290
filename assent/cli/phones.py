"""`assent phone`: export the phone app for a web host, and show the link that connects a phone."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.page_files import page_folder, publish_page
from assent._device.phone_access import current_link
from assent.cli.call import Call, common
from cluster.wallets.backup import qr_text

__all__ = ["phone"]


@click.group()
def phone() -> None:
    """Export the phone app's files, or show the link that connects a phone."""


@phone.command()
@common
@click.argument("folder", type=click.Path(path_type=Path))
def publish(call: Call, *, folder: Path) -> None:
    """Copy the phone app's files into FOLDER, ready for any web host with HTTPS."""
    release, count = publish_page(page_folder(), folder)
    call.output.talk(
        f"Wrote {count} files. Phones that already have the app ask their owner before they update to this release."
    )
    call.output.give({"folder": str(folder), "release": release, "files": count}, f"release {release}")


@phone.command()
@common
@click.argument("name", default="")
def link(call: Call, *, name: str) -> None:
    """Show the link and QR code that connect a phone to this cluster.

    To invite a new phone, omit NAME; this works while `assent start` is waiting for devices. To reconnect a
    phone that has already joined, give its NAME. Do that after replacing the handset or clearing the browser's
    storage.
    """
    phone_link = current_link(call.locate("coordinator"), name)
    call.output.talk(qr_text(phone_link.link))
    call.output.give(phone_link, phone_link.link)
