"""Finish `assent join --treasurer`, which sets up a device that approves payments but holds no share.

Such a device takes no part in key generation. So it downloads the new wallet from the coordinator, along with
each node's signed confirmation of that wallet. It is then ready for the first payment request.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress

from assent._device.joining.device import Device
from assent._device.joining.events import GeneratingKey
from assent._device.joining.finish import PairedWallet
from assent.events import Progress
from cluster.errors import PeerError
from cluster.features.pairing.process.carrier import carry
from cluster.features.pairing.protocol.keygen import first_address, patience_ms
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.features.pairing.protocol.retries import tries
from cluster.process.device_connection import PersonConnection, now
from cluster.process.party import opened

__all__ = ["await_wallet"]

POLL_S = 1.0


def await_wallet(device: Device, plan: CheckedPlan, report: Progress) -> PairedWallet:
    """On an approver's device, wait for the nodes to create the wallet in `plan`, and return that wallet.

    If this takes longer than `patience_ms`, the result has an empty address.
    """
    report(GeneratingKey(tuple(node.name for node in plan.roster.nodes)))
    return PairedWallet(plan.charter.name, device.name, device.datadir, _await_address(device, plan))


def _await_address(device: Device, plan: CheckedPlan) -> str:
    approved = {charter.wallet_id: charter for charter in tries(plan.charter, plan.roster).values()}
    deadline = time.monotonic() + patience_ms(plan) / 1000
    with (
        opened(device.datadir, "person") as party,
        PersonConnection(party, party.keys(device.seed_of("person")), carry) as connection,
    ):
        while time.monotonic() < deadline:
            connection.send(connection.person.look((), now(), os.urandom(32)))
            with suppress(PeerError):  # the first device's coordinator may not be running yet
                connection.wait(lambda: False, POLL_S)
            for wallet_id, wallet in connection.person.wallets.items():
                if approved.get(wallet_id) == wallet.charter:
                    return first_address(wallet)
    return ""
