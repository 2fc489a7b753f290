"""Look up the wallet that a command's `--wallet` option names, on a client or on a node."""

from __future__ import annotations

from assent._client.records import wallet_of, wallets_of_client
from assent._client.state import KnownWallet
from assent._client.wallets import shown_wallet
from cluster.process.config import read_config
from cluster.process.party import opened
from cluster.storage.datadir import DataDir

__all__ = ["known_wallet"]


def known_wallet(datadir: DataDir, name: str) -> KnownWallet:
    """Return the wallet with this name, or the only wallet if `name` is empty."""
    if read_config(datadir).role == "client":
        with opened(datadir, "client") as party:
            return KnownWallet.of(wallet_of(wallets_of_client(party), name))
    wallet, _ = shown_wallet(datadir, name)
    return KnownWallet(wallet, wallet.next_indexes)
