"""Recognise an address of a node's own wallets, which is useless as a rescue address."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from assent._client.backups.backups import read_backup_file
from assent._client.datadir.wallets import running_wallet
from assent.node import Node
from cluster.errors import ClusterError
from cluster.io.presence import paths_in
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["wallet_with"]


def wallet_with(script: bytes, node: Node, name: str = "") -> str:
    """Return the name of the node's wallet that has the address `script`, or "". `name` selects one wallet."""
    for wallet in (wallet for wallet in _wallets(node) if name in {"", wallet.charter.name}):
        if wallet.public.find(script, next_receive=wallet.next_receive, next_change=wallet.next_change):
            return wallet.charter.name
    return ""


def _wallets(node: Node) -> Iterator[Wallet]:
    """Yield a node's wallets. A stopped node's records are sealed, so its backup files are read instead."""
    if not node.is_running():
        for file in paths_in(node.datadir.backup_dir, "*.json"):
            with suppress(ClusterError):
                yield read_backup_file(file)[1]
        return
    for summary in node.wallets():
        if summary.stage == Stage.COMPLETE:
            wallet = running_wallet(node.datadir, summary.name)[2]
            yield wallet.with_used(summary.next_receive, summary.next_change)
