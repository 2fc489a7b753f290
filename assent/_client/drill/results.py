"""Track which nodes have passed a drill on mainnet, so that `assent doctor` can name the others."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.wallets.wallet import Wallet
from taproot import Network

__all__ = ["drilled_nodes", "store_drilled"]


def store_drilled(datadir: DataDir, wallet: Wallet, nodes: Iterable[bytes]) -> None:
    """Record that the nodes with these identity keys have passed a drill, if `wallet` is on mainnet."""
    if wallet.public.network is Network.MAINNET:
        passed = sorted({*drilled_nodes(datadir, wallet), *nodes})
        write_private(_marker(datadir, wallet), b"".join(passed))


def drilled_nodes(datadir: DataDir, wallet: Wallet) -> set[bytes]:
    """Return the identity keys of the nodes that have passed a drill which was run from `datadir`."""
    data = read_private(_marker(datadir, wallet)) if exists(_marker(datadir, wallet)) else b""
    return {data[start : start + 32] for start in range(0, len(data), 32)}


def _marker(datadir: DataDir, wallet: Wallet) -> Path:
    return datadir.path / f"{wallet.wallet_id.hex()[:16]}.drilled"
