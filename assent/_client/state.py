"""A wallet's database, synced with the chain backend."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from assent._client.backend_advice import explain_fault
from assent._client.records import wallet_of
from assent._client.session import ClientSession
from assent._client.swap_proofs import with_swap_proofs
from assent._client.sync_progress import SyncProgress
from assent.events import Progress
from chain.source import ChainFault, Reporter, Source, Step, Tip
from cluster.devices.client_wallets import Proposed
from cluster.errors import ChainError
from cluster.process.config import read_config
from cluster.process.party import Party
from cluster.storage.datadir import DataDir
from cluster.walletdb.backends import connect_backends
from cluster.walletdb.database import Utxo, WalletDb
from cluster.walletdb.labels import Labels
from cluster.walletdb.payments import Payments
from cluster.walletdb.swaps import StoredSwap, Swaps
from cluster.walletdb.sync import follow
from cluster.wallets.wallet import Wallet
from taproot.choose import Draft

__all__ = ["KnownWallet", "SyncedWallet", "backend_unreachable", "client_wallet", "synced_wallet"]


@dataclass(frozen=True, slots=True)
class KnownWallet:
    """A wallet, with the information that tells a chain scan where to look.

    `used` is the pair (next receive index, next change index). All lower addresses may have been handed out.
    `since_s` is the wallet's creation time in Unix seconds, or 0 if unknown.
    """

    wallet: Wallet
    used: tuple[int, int]
    since_s: int = 0

    @classmethod
    def of(cls, proposed: Proposed) -> KnownWallet:
        """Convert a finished wallet from a client's records."""
        wallet = proposed.wallet
        assert wallet is not None  # callers pass only finished wallets
        receive, change = wallet.next_indexes
        return cls(wallet, (max(receive, proposed.next_address), change), proposed.made_ms // 1000)


@dataclass(slots=True)
class SyncedWallet:
    """A wallet with its local database of coins and payments, kept in sync with the chain.

    `book` is the database, and `source` is the connection to the chain backend. If the backend is unreachable,
    `source` is None and `trouble` holds the error message.
    """

    progress: Progress
    socks: str
    known: KnownWallet
    book: WalletDb
    payments: Payments
    labels: Labels
    swaps: Swaps
    connect: Callable[[], Source]
    reporter: Reporter
    explain: Callable[[ChainFault], str]
    source: Source | None = None
    trouble: str = ""
    tip: Tip | None = None

    def sync(self) -> None:
        """Read new blocks, connecting first if needed. On failure, set `trouble` and keep what is stored."""
        try:
            if self.source is None:
                self.source = self.connect()
            progress = partial(self.reporter.progress, Step.BLOCKS)
            self.tip = follow(self.book, self.source, self.known.used, self.known.since_s, progress)
            self.trouble = ""
        except ChainFault as fault:
            self.disconnect()
            self.trouble = self.explain(fault)

    def online(self) -> Source:
        """Return the connection to the chain backend. Raise ChainError if there is none."""
        if self.source is None:
            raise backend_unreachable(self.trouble)
        return self.source

    def rate(self) -> float:
        """Return the fee rate of recent blocks in sat/vB. Raise ChainError if the backend is unreachable."""
        try:
            return self.online().rate()
        except ChainFault as fault:
            raise backend_unreachable(str(fault)) from None

    def least_rate_kvb(self) -> int:
        """Return the fee rate (sat/kvB) below which the backend drops transactions, or 0 if it is unknown."""
        return 0 if self.source is None else self.source.least_rate_kvb()

    def disconnect(self) -> None:
        """Close the connection to the chain backend, if there is one."""
        if self.source is not None:
            self.source.close()
            self.source = None

    def spendable(self) -> list[Utxo]:
        """Return the UTXOs that are ready to spend, not frozen, and not reserved by a pending payment."""
        reserved, frozen, unsent = self.payments.promised(), self.labels.frozen(), self.payments.unsent()
        ready = [held for held in self.book.coins() if held.ripe and held.coin.outpoint.txid not in unsent]
        return [
            held
            for held in ready
            if held.coin.outpoint not in reserved and str(held.coin.outpoint) not in frozen
        ]

    def sync_swap(self, offer: StoredSwap) -> StoredSwap:
        """Return the swap updated from the chain, or unchanged if there is no connection.

        Raises:
            ChainError: the backend stopped answering.
        """
        if self.source is None or self.tip is None:
            return offer
        try:
            return self.swaps.follow(offer, self.source, self.tip.height)
        except ChainFault as fault:
            raise backend_unreachable(f"{fault}; try again to resume") from None

    def psbt_of(self, draft: Draft) -> bytes:
        """Return the PSBT of `draft`. If it pays a Lightning swap, attach the swap's details for the nodes to
        verify.
        """
        return with_swap_proofs(draft.psbt, self.known.wallet, self.swaps, sync=self.sync_swap)

    def next_change(self) -> int:
        """Return the first change index that no transaction has used."""
        return max(self.known.used[1], self.book.next_index(1))


def backend_unreachable(reason: str) -> ChainError:
    """Return the error for a chain backend that does not answer."""
    return ChainError(f"cannot reach the chain backend: {reason}", code="backend-unreachable")


@contextmanager
def synced_wallet(
    progress: Progress, datadir: DataDir, known: KnownWallet, party: Party | None = None
) -> Iterator[SyncedWallet]:
    """Open a wallet's database, sync it with the chain, and yield the wallet.

    If `party` is given, its lock on the data directory is released first, so that a slow sync blocks no other
    command.
    """
    config, reporter = read_config(datadir), SyncProgress(progress)
    book = WalletDb(datadir.coins_file(known.wallet.wallet_id), known.wallet.public)
    wallet = SyncedWallet(
        progress,
        config.socks,
        known,
        book,
        Payments(book),
        Labels(book),
        Swaps(book),
        lambda: connect_backends(datadir.headers_file, config.network, config.chain, config.socks, reporter),
        reporter,
        partial(explain_fault, datadir, config),
    )
    try:
        if party is not None:
            party.leave()
        wallet.sync()
        yield wallet
    finally:
        wallet.disconnect()
        book.close()


@contextmanager
def client_wallet(client: ClientSession, name: str) -> Iterator[SyncedWallet]:
    """Open and sync the client's wallet with this name, or its only wallet if `name` is empty."""
    known = KnownWallet.of(wallet_of(client.book, name))
    with synced_wallet(client.progress, client.party.datadir, known, client.party) as wallet:
        yield wallet
