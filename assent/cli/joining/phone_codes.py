"""The text around a phone's QR code: where to scan it, in the Android app or in the web page."""

from __future__ import annotations

from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.io.state_store.config import is_loopback
from cluster.process.settings.gateway_config import host_of
from cluster.protocol.wallets.backup_paper import qr_text

__all__ = ["code_block", "how_to_use", "is_local"]

_IN_APP = """\
Open the Android app, and scan this code inside it, not with the camera app,
because other apps can claim such a link."""

_IN_PAGE = """\
Open the web page at the address that you know, by typing it or from the home
screen, and scan or paste this code inside it. Take no address from this
machine: its thief could name a page that steals the phone's seed phrase."""

_OPEN = "On each phone that uses the web page, scan the QR code with the camera or\nopen this link."
_OPEN_HERE = "Open this link in a browser on this machine."

_TO_JOIN = 'Choose "Scan the invitation", and follow the steps.'
_TO_RESTORE = 'Choose "Restore a lost phone", and then "Scan the code".'
_TO_MOVE = """\
On a member's phone, choose Settings, Devices, and "The first device has a
new address" or, if this is that computer, "Connect to the second computer".
To restore a phone from a backup file, choose "Restore a lost phone".\
"""


def is_local(link: GatewayLink) -> bool:
    """Return True if only this machine can reach the link's gateway."""
    host = host_of(link.where)
    return is_loopback(host.partition(".")[2] if link.is_pinned else host)


def how_to_use(code: str) -> str:
    """Return what a phone's owner does with a code from `code_of`, in lines of at most 75 characters."""
    link = GatewayLink.read(code)
    if link.page and not link.is_pinned:
        return _OPEN_HERE if is_local(link) else _OPEN
    action = _TO_RESTORE if link.ticket else _TO_MOVE if link.invitation is None else _TO_JOIN
    return f"{_IN_APP if link.is_pinned else _IN_PAGE}\n{action}"


def code_block(code: str) -> str:
    """Return a code as text and as a QR code."""
    return f"\n    {code}\n\n{qr_text(code)}"
