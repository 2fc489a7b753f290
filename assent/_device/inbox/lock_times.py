"""Compares a request's lock time with the height that the client on the same computer knows."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.admin.control.pending import Matter, RequestShown
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from policy.profile.lock_words import blocks_ahead, height_line

__all__ = ["with_lock_distance"]


def with_lock_distance[M: Matter](node: DataDir, matter: M) -> M | RequestShown:
    """Return a request with how far ahead its lock is, if the node, which may have no chain backend, cannot tell."""
    if not isinstance(matter, RequestShown) or not matter.locked or matter.lock_blocks_ahead is not None:
        return matter
    # Imported late, since other requests need no wallet.
    from assent._client.datadir.wallets import shown_wallet
    from assent._client.syncing.present import present_at

    try:
        wallet, _ = shown_wallet(node, matter.wallet or "")
    except ClusterError:
        return matter
    height, network = matter.locked["height"] or 0, wallet.public.network
    ahead = blocks_ahead(height, network, present_at(node.beside("client"), wallet, height))
    unchecked = height_line(height, network, None)
    new = height_line(height, network, ahead)
    lines, warnings = (
        [new if line == unchecked else line for line in old] for old in (matter.lines, matter.warnings or ())
    )
    warnings = [line for line in warnings if line != new or ahead != 0]
    return replace(matter, lines=lines, warnings=warnings, lock_blocks_ahead=ahead)
