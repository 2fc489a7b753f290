"""A wallet with its coins: what the commands about money share."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from assent._client.swap_proofs import proven
from assent._client.sync_progress import SyncProgress
from assent.events import Progress
from chain.source import ChainFault, Reporter, Source, Step, Tip
from cluster.devices.wallet_book import Proposed
from cluster.errors import ChainError
from cluster.process.config import read_config
from cluster.process.party import Party
from cluster.storage.datadir import DataDir
from cluster.walletdb.backends import reach
from cluster.walletdb.database import Held, WalletDb
from cluster.walletdb.labels import Labels
from cluster.walletdb.payments import Payments
from cluster.walletdb.swaps import Offered, Swaps
from cluster.walletdb.sync import follow
from cluster.wallets.wallet import Wallet
from taproot.choose import Draft

__all__ = ["Known", "SyncedWallet", "synced_wallet"]


@dataclass(frozen=True, slots=True)
class Known:
    """A wallet, the first address of each branch that nobody was given yet, and when it was made (0: not known)."""

    wallet: Wallet
    used: tuple[int, int]
    since_s: int = 0

    @classmethod
    def of(cls, proposed: Proposed) -> Known:
        """As a client knows it."""
        wallet = proposed.wallet
        assert wallet is not None  # wallet_of gives finished ones only
        receive, change = wallet.next_indexes
        return cls(wallet, (max(receive, proposed.next_address), change), proposed.made_ms // 1000)


@dataclass(slots=True)
class SyncedWallet:
    """A wallet's book, and the line to the chain while there is one; `trouble` says why not."""

    progress: Progress
    socks: str
    known: Known
    book: WalletDb
    payments: Payments
    labels: Labels
    swaps: Swaps
    connect: Callable[[], Source]
    reporter: Reporter
    source: Source | None = None
    trouble: str = ""
    tip: Tip | None = None

    def follow(self) -> None:
        """Read what is new on the chain; what was known stays where it cannot be reached."""
        try:
            if self.source is None:
                self.source = self.connect()
            progress = partial(self.reporter.progress, Step.BLOCKS)
            self.tip = follow(self.book, self.source, self.known.used, self.known.since_s, progress)
            self.trouble = ""
        except ChainFault as fault:
            self.hang_up()
            self.trouble = str(fault)

    def online(self) -> Source:
        """The line to the chain; ChainError when there is none."""
        if self.source is None:
            raise ChainError(f"no word from the chain: {self.trouble}")
        return self.source

    def rate(self) -> float:
        """What the newest blocks' transactions paid (sat/vB); ChainError when nobody says it."""
        try:
            return self.online().rate()
        except ChainFault as fault:
            raise ChainError(f"no word from the chain: {fault}") from None

    def least_rate_kvb(self) -> int:
        """Return the rate below which the backend drops transactions; 0 if that is not known."""
        return 0 if self.source is None else self.source.least_rate_kvb()

    def hang_up(self) -> None:
        """Let go of the line; harmless twice."""
        if self.source is not None:
            self.source.close()
            self.source = None

    def free(self) -> list[Held]:
        """The coins that can be spent now: those that no open payment has, and nobody froze."""
        promised, frozen, unsent = self.payments.promised(), self.labels.frozen(), self.payments.unsent()
        ripe = [one for one in self.book.coins() if one.ripe and one.coin.outpoint.txid not in unsent]
        return [
            one for one in ripe if one.coin.outpoint not in promised and str(one.coin.outpoint) not in frozen
        ]

    def followed(self, one: Offered) -> Offered:
        """With what the chain says of it, where that can be reached; ChainError when it stops answering."""
        if self.source is None or self.tip is None:
            return one
        try:
            return self.swaps.follow(one, self.source, self.tip.height)
        except ChainFault as fault:
            raise ChainError(f"no word from the chain: {fault}; the same command goes on") from None

    def proven(self, draft: Draft) -> bytes:
        """A draft's PSBT, with the proofs of the swaps that it pays."""
        return proven(draft.psbt, self.known.wallet, self.swaps, follow=self.followed)

    def next_change(self) -> int:
        """The first change address that no transaction has used."""
        return max(self.known.used[1], self.book.next_place(1))


@contextmanager
def synced_wallet(
    progress: Progress, datadir: DataDir, known: Known, party: Party | None = None
) -> Iterator[SyncedWallet]:
    """Open a wallet's book, and follow the chain; other commands may work with the party's records meanwhile."""
    config, reporter = read_config(datadir), SyncProgress(progress)
    book = WalletDb(datadir.coins_file(known.wallet.wallet_id), known.wallet.public)
    found = SyncedWallet(
        progress,
        config.socks,
        known,
        book,
        Payments(book),
        Labels(book),
        Swaps(book),
        lambda: reach(datadir.headers_file, config.network, config.chain, config.socks, reporter),
        reporter,
    )
    try:
        if party is not None:
            party.leave()
        found.follow()
        yield found
    finally:
        found.hang_up()
        book.close()
