"""The section of a coordinator's status about the channels that it hosts."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.admin.control.channel_replies import ChannelFinding, ChannelHealth
from cluster.coordinator.coordinator import Coordinator
from cluster.features.channels.admin.findings import CRITICAL
from cluster.features.channels.admin.sales import with_sales
from cluster.features.channels.admin.stuck import with_abilities
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host.forwarding.forward_screening import forward_list
from cluster.features.channels.protocol.members.exits import HELD_ADVICE, HELD_REASON

__all__ = ["hosted_health"]


def hosted_health(coordinator: Coordinator) -> Iterator[ChannelHealth]:
    """Yield the channels' figures and findings for each wallet that this coordinator hosts, or must warn of."""
    host = host_of(coordinator)
    for wallet_id, wallet in () if host is None else host.wallets.items():
        name, parts = coordinator.keygen.wallets[wallet_id].charter.name, wallet.parts
        held = tuple(
            ChannelFinding(
                "channel-at-risk", CRITICAL, f"channel {key.hex()[:16]}: {HELD_REASON}", HELD_ADVICE
            )
            for key in parts.members.held_exits()
        )
        health = ChannelHealth(
            name, parts.group.t, parts.group.w, len(parts.records.state.channels), findings=held
        )
        if wallet.accounts.is_following:
            status = replace(
                wallet.accounts.status(),
                refused_forwards=wallet.money.refused_forwards(),
                acceptance=wallet.inviter.account(),
                forward_list=forward_list(parts),
            )
            status = wallet.with_sales(status)
            assert status.receivable is not None
            yield with_sales(with_abilities(health, status), status.receivable, status.sales)
        elif held:
            yield health
