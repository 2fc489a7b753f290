"""Channels as a feature of a coordinator, which loads the host only for a channel wallet."""

from __future__ import annotations

from cluster.admin.control.verbs import Controlled
from cluster.coordinator.coordinator import Coordinator
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.step import Now
from cluster.protocol.wallets.channel_wallet import is_channel_wallet


def _load_host(coordinator: Coordinator) -> Part:
    from cluster.features.channels.coordinator import Hosting

    return Hosting(coordinator)


def _status(coordinator: Coordinator, now: Now) -> dict[str, object]:
    from cluster.features.channels.admin.hosted import hosted_health

    return {"channels": tuple(hosted_health(coordinator))}


HOSTING = Controlled[Coordinator](
    "channels",
    _load_host,
    lambda it, wallet_id: is_channel_wallet(it.keygen.wallets[wallet_id].charter),
    status=_status,
)
