"""Names the money of a device's other wallets, which the rescue of one wallet does not reach."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable

from msgspec import Struct

from assent._client.channels.overview import stored_channel_wallets
from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import may_drive
from assent._client.rescue.beside import newer_wallets
from assent._client.rescue.events import ChannelsLeftOut
from assent._client.syncing.state import KnownWallet, synced_wallet
from assent.events import Progress
from assent.node import Node
from cluster.admin.control.status_replies import NodeWallet
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.channel_wallet import is_channel_scheme, is_channel_wallet
from policy.profile.wording import sats

__all__ = ["OtherWallet", "other_wallets", "report_channel_wallets"]


class OtherWallet(Struct, frozen=True):
    """A wallet that may hold money. `sats` is its balance outside channels, or None if that is unknown."""

    wallet: str
    sats: int | None
    is_channel_wallet: bool

    def describe(self) -> str:
        """Return what the wallet holds, and the command that rescues it."""
        holds = f"still holds {sats(self.sats)}" if self.sats else "may still hold money"
        first = "close its channels, and " if self.is_channel_wallet else ""
        return f"wallet {self.wallet} {holds}; {first}rescue it with `assent rescue --wallet {self.wallet}`"


def report_channel_wallets(datadir: DataDir, rescued: str, progress: Progress) -> None:
    """Report each channel wallet of a client or a running node, since no rescue reaches the coins in channels."""
    if read_config(datadir).role == "client":
        names, at_node = list(stored_channel_wallets(datadir)), list(newer_wallets(datadir).values())
    else:
        names, at_node = [], list(Node(datadir).wallets())
    names += [wallet.name for wallet in at_node if is_channel_scheme(wallet.scheme)]
    for name in names:
        progress(ChannelsLeftOut(name, is_rescued=name == rescued))


def other_wallets(
    datadir: DataDir, rescued: str, progress: Progress, *, syncs: bool, may_be_moving: bool
) -> list[OtherWallet]:
    """Return the wallets beside `rescued` that are not known to be empty. Only a client that `syncs` knows that.

    With `may_be_moving`, unconfirmed coins may be on their way to a successor. This raises no ClusterError, which
    would keep a signed rescue from the user.
    """
    try:
        if read_config(datadir).role != "client":
            return _held_by_node(Node(datadir).wallets(), rescued)
        newer = _held_by_node(newer_wallets(datadir).values(), rescued)
        with opened(datadir, "client") as party:
            entries = wallets_of_client(party).wallets
    except ClusterError:
        return []
    others, awaiting = [], entries[rescued].successors if may_be_moving and rescued in entries else ()
    for name, entry in entries.items():
        if name != rescued and entry.wallet is not None:
            held_sats = _held_sats(datadir, KnownWallet.of(entry), progress) if syncs else None
            if held_sats != 0 or is_channel_wallet(entry.charter) or entry.charter.wallet_id in awaiting:
                others.append(OtherWallet(name, held_sats, is_channel_wallet(entry.charter)))
    return others + newer


def _held_by_node(wallets: Iterable[NodeWallet], rescued: str) -> list[OtherWallet]:
    others = (wallet for wallet in wallets if wallet.name != rescued)
    return [OtherWallet(wallet.name, None, is_channel_scheme(wallet.scheme)) for wallet in others]


def _held_sats(datadir: DataDir, known: KnownWallet, progress: Progress) -> int | None:
    try:
        with synced_wallet(progress, datadir, known) as wallet:
            held_sats = sum(wallet.book.totals()) + wallet.swaps.locked_sats()
            is_leaving = not held_sats and any(wallet.ledger.state().holders())
            may_miss_coins = not held_sats and not may_drive(datadir)  # a standby lacks the later addresses
            return None if wallet.source is None or is_leaving or may_miss_coins else held_sats
    except (ClusterError, sqlite3.Error):
        return None
