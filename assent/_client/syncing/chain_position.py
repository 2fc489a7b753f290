"""The present with which a computer compares the timelocks of a wallet's recovery leaves."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing, suppress

from assent._client.backend.sync_progress import SyncProgress
from assent.events import Progress
from chain.source import ChainFault
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.process.device_connection import now
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.charter import LeafPlan
from cluster.protocol.wallets.leaf_locks import ChainPosition
from taproot import AFTER_IS_TIME, Network

__all__ = ["chain_position"]


def chain_position(datadir: DataDir, leaves: Iterable[LeafPlan], progress: Progress) -> ChainPosition:
    """Return the present. If one of `leaves` is locked until a height, ask the client's chain backend for the tip."""
    needs_height = any(0 < leaf.after < AFTER_IS_TIME for leaf in leaves)
    height = _tip_height(datadir, progress) if needs_height else None
    return ChainPosition.estimated(Network(datadir.network), now().wall_ms // 1000, height)


def _tip_height(datadir: DataDir, progress: Progress) -> int | None:
    with suppress(ChainFault, ClusterError):
        config = read_config(datadir)
        # This must not be the first contact with public peers, since the owner may yet set a proxy.
        if config.is_client_or_viewer and (config.chain or exists(datadir.headers_file)):
            reporter = SyncProgress(progress)
            source = connect_backends(
                datadir.headers_file, config.network, config.chain, config.socks, reporter
            )
            with closing(source):
                return source.follow().height
    return None
