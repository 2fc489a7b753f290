"""A node owner's approval of a forced close, which needs neither a client nor the host."""

from __future__ import annotations

from dataclasses import dataclass

from assent._client.channels.listing import find_channel
from assent.node import Node
from cluster.admin.control.channel_replies import MemberChannel
from cluster.errors import ConfigError

__all__ = ["OwnChannel", "own_channel"]


@dataclass(frozen=True, slots=True)
class OwnChannel:
    """A channel in this node's certified state. It closes by force once `threshold` members have approved that."""

    wallet: str
    threshold: int
    channel: MemberChannel
    warnings: tuple[str, ...]


def own_channel(node: Node, wallet: str, prefix: str) -> OwnChannel:
    """Return the running node's channel whose id starts with `prefix`. An empty `wallet` means any."""
    node.require_running()
    status = node.status()
    memberships = [member for member in status.channels or () if wallet in {"", member.wallet}]
    if not memberships:
        raise ConfigError(
            "this node is no member of such a channel wallet; `assent status` lists its wallets",
            code="no-channel-wallet",
        )
    wallets = {channel: member.wallet for member in memberships for channel in member.channels}
    channel = find_channel(list(wallets), prefix, "assent status")
    threshold = next(known.t for known in status.wallets if known.name == wallets[channel])
    warnings = (text for member in memberships for text in member.warnings if channel.id[:16] in text)
    return OwnChannel(wallets[channel], threshold, channel, tuple(warnings))
