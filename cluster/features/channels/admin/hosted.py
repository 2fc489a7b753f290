"""The section of a coordinator's status about the channels that it hosts."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.admin.channel_replies import ChannelHealth
from cluster.coordinator.coordinator import Coordinator
from cluster.features.channels.admin.stuck import with_abilities
from cluster.features.channels.coordinator import host_of

__all__ = ["hosted_health"]


def hosted_health(coordinator: Coordinator) -> Iterator[ChannelHealth]:
    """Yield the channels' figures and findings for each wallet that this coordinator hosts."""
    host = host_of(coordinator)
    for wallet_id, wallet in () if host is None else host.wallets.items():
        if wallet.accounts.is_following:
            name = coordinator.keygen.wallets[wallet_id].charter.name
            group, status = wallet.parts.group, wallet.accounts.status()
            status = replace(status, refused_forwards=wallet.money.refused_forwards())
            yield with_abilities(ChannelHealth(name, group.t, group.w, len(status.state.channels)), status)
