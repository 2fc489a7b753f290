"""Look up the wallet that a command's `--wallet` option names, on a client or on a node."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.syncing.state import KnownWallet, SyncedWallet, synced_wallet
from assent.cli.common.channel_wallets import channel_wallets, wallet_with_payment
from assent.events import Progress
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config

__all__ = ["known_wallet", "named_wallet"]


def known_wallet(datadir: DataDir, name: str) -> KnownWallet:
    """Return the wallet with this name, or the only wallet if `name` is empty."""
    from assent._client.datadir.wallets import shown_wallet

    if read_config(datadir).is_client_or_viewer:
        with opened(datadir, "client") as party:
            return KnownWallet.of(wallet_of(wallets_of_client(party), name))
    wallet, _ = shown_wallet(datadir, name)
    return KnownWallet(wallet, wallet.next_indexes)


@contextmanager
def named_wallet(
    progress: Progress, datadir: DataDir, name: str, payment: str | None = None
) -> Iterator[SyncedWallet]:
    """Open and sync the wallet that `known_wallet` finds, and yield it. A client's record log is loaded only once.

    Without a `name`, the wallet is chosen that has the `payment`.
    """
    if not read_config(datadir).is_client_or_viewer:
        with synced_wallet(progress, datadir, known_wallet(datadir, name)) as wallet:
            yield wallet
        return
    with opened(datadir, "client") as party:
        book = wallets_of_client(party)
        with synced_wallet(
            progress, datadir, wallet_with_payment(party, book, name, payment), party
        ) as wallet:
            wallet.channel_wallets = channel_wallets(party, book)
            yield wallet
