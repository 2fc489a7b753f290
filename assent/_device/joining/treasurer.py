"""The end of `assent join --treasurer`: this device has the agreed wallet before anybody asks for money.

It has no share, so it takes the wallet as a coordinator shows it: with every member's acknowledgement.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress

from assent._device.joining.device import Device
from assent.cli.call import Call
from cluster.errors import PeerError
from cluster.joining.plan import Read
from cluster.joining.retries import tries
from cluster.process.device_connection import PersonConnection, now
from cluster.process.party import opened
from taproot import RECEIVE, WalletPath

__all__ = ["give_wallet"]

PATIENCE_S = 600.0
LOOK_S = 1.0


def give_wallet(call: Call, device: Device, read: Read) -> None:
    """Wait until the other devices have made the wallet, and show its first address; it may also come later."""
    call.output.talk("waiting for the other devices to make the key")
    address = _first_address(device, read)
    facts = {"name": device.name, "network": device.datadir.network, "datadir": str(device.datadir.path)}
    if address:
        call.output.talk(
            f"\nThe wallet {read.charter.name} is ready. Its first address, the same on every device:\n"
        )
    else:
        call.output.talk("it did not come yet: the wallet will be here with the first request")
    call.output.give({**facts, "wallet": read.charter.name, "address": address}, address)
    call.output.talk("\nThis device says yes or no to payments: `assent requests` shows what is asked.")


def _first_address(device: Device, read: Read) -> str:
    ours = {charter.wallet_id: charter for charter in tries(read.charter, read.roster).values()}
    end = time.monotonic() + PATIENCE_S
    with (
        opened(device.datadir, "person") as party,
        PersonConnection(party, party.keys(device.seed_of("person"))) as line,
    ):
        while time.monotonic() < end:
            line.send(line.person.look((), now(), os.urandom(32)))
            with suppress(PeerError):  # the first device's coordinator may not run yet
                line.wait(lambda: False, LOOK_S)
            for wallet_id, wallet in line.person.wallets.items():
                if ours.get(wallet_id) == wallet.charter:
                    return wallet.public.address(WalletPath(RECEIVE, 0))
    return ""
