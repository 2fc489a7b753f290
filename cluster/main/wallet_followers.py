"""Chooses each wallet's follower of block proofs: a channel wallet's also follows its channels."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from cluster.errors import StateError
from cluster.features.oracles.process.followers import Followers, NewFollower
from cluster.features.oracles.signer.handler import OracleHandler
from cluster.io.storage.datadir import DataDir
from cluster.signer.node.node import Node


def followers_of(node: Node, oracles: OracleHandler, datadir: DataDir, *, has_backend: bool) -> Followers:
    """Return the followers of a node's wallets."""

    def for_channels(wallet_id: bytes) -> NewFollower | None:
        if node.channel_duties is None:
            return None
        from cluster.features.channels.signer.part import channels_of

        channels = channels_of(node)
        if channels is not None and wallet_id in channels.members:
            # Without this code the member has no view of its channels, and so takes no part in them.
            with suppress(StateError), node.parts.guard():
                from cluster.features.channels.process.follower import ChannelFollower

                return partial(ChannelFollower, node, oracles, datadir, channels.members[wallet_id])
        return None

    return Followers(node, oracles, datadir, for_channels, has_backend=has_backend)
