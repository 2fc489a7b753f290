"""A wallet's database, synced with the chain backend."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial

from assent._client.backend.advice import explain_fault
from assent._client.backend.service_scan import ServiceScan
from assent._client.backend.sync_progress import SyncProgress
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payment_state.change import choose_change
from assent._client.payment_state.channel_accounts import revert_removed_closes
from assent._client.payment_state.database.contacts import Contacts
from assent._client.payment_state.labels import LabelsLost
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.locks import PaymentLocks
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.swaps import restore_swaps
from assent._client.payment_state.upkeep import refresh
from assent._client.swap_proofs import with_swap_proofs
from assent.events import Progress, ignore
from assent_migrations.old_payments import record_old_payments, restore_old_requests
from chain.source import ChainFault, Reporter, Source, Step, Tip
from cluster.devices.client_wallets import Proposed
from cluster.devices.queries.activity import ListedRequest
from cluster.errors import ChainError, ConfigError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import ElectrumBackend
from cluster.io.walletdb.backends import connect_backends, split_backends
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.schema import has_current_version
from cluster.io.walletdb.swaps import StoredSwap, Swaps
from cluster.io.walletdb.sync import follow
from cluster.process.party import Party, opened
from cluster.process.settings.config import read_config
from cluster.protocol.records.journal import MAX_DATE_AHEAD_MS, WalletCreationTime
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from taproot import CHANGE
from taproot.choose import Draft

__all__ = [
    "KnownWallet",
    "SyncedWallet",
    "backend_unreachable",
    "named_wallet",
    "only_receives",
    "open_wallet",
    "stored_wallet",
    "synced_wallet",
]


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
    `source` is None and `trouble` holds the error message. `others` has the other clients' payments, once fetched.
    """

    progress: Progress
    socks: str
    known: KnownWallet
    book: WalletDb
    ledger: Ledger
    locks: PaymentLocks
    labels: Contacts
    swaps: Swaps
    connect: Callable[[], Source]
    connect_each: Sequence[Callable[[], Source]]
    reporter: Reporter
    explain: Callable[[ChainFault], str]
    source: Source | None = None
    trouble: str = ""
    tip: Tip | None = None
    others: tuple[ListedRequest, ...] = ()
    channel_wallets: Mapping[str, KnownWallet] = field(default_factory=dict)
    """The client's channel wallets, as `named_wallet` found them, so that no command loads the record log again."""
    channels_asked_ms: int = 0
    """When this process last got the channel host's status, in Unix milliseconds."""
    service_scan: ServiceScan | None = None
    node_due_s: float = 0
    glance_due_s: float = 0
    """The monotonic times before which the own node is not asked for other clients' payments: for a plan or reply."""
    glanced: set[bytes] = field(default_factory=set)
    """The txids that the node listed at the last glance, which need not be verified again."""
    names_due_s: float = 0
    has_fresh_names: bool = False
    """When the own node is next asked for the listed payees, for programs' payments, and whether it last answered."""
    meanwhile: Callable[[], None] | None = None
    """Takes the urgent steps of this thread while it waits for a coordinator's or the node's list of requests."""
    _rate: tuple[str, float] | None = None

    def sync(self) -> None:
        """Read new blocks, connecting first if needed, and update the swaps and the payments.

        If the backend fails, set `trouble` and keep what is stored. Raise ConfigError on a receiver.
        """
        if not self.follows_chain:
            raise only_receives()
        self._read_used_addresses()
        self.read_blocks()
        self.follow_blocks()

    @property
    def follows_chain(self) -> bool:
        """False on a receiver, whose wallet service stores its events without a chain backend."""
        return self.ledger.party is None or self.ledger.party.receiver is None

    def read_blocks(self) -> None:
        """Do the part of `sync` that needs no lock: scan the new blocks for the addresses that are known."""
        try:
            if self.source is None:
                self.source = self.connect()
            progress = partial(self.reporter.progress, Step.BLOCKS)
            self.tip = follow(
                self.book,
                self.source,
                self.known.used,
                self.known.since_s,
                progress,
                before_scan=self._let_service_scan,
            )
            self.trouble, self.ledger.tip = "", self.tip.height
            self.ledger.store_synced(self.tip.time_s)
            if is_channel_wallet(self.known.wallet.charter):
                revert_removed_closes(self.book)
        except ChainFault as fault:
            self.disconnect()
            self.trouble = self.explain(fault)

    def _let_service_scan(self, tip: Tip) -> None:
        party = self.ledger.party
        # The service may need the client's lock.
        if self.service_scan is not None and party is not None and party.left is not None:
            self.service_scan.run(self.online(), self.ledger.wallet_id, self.known.used, self.known.since_s)

    def follow_blocks(self) -> None:
        """Do the rest of `sync`: update the swaps and the payments."""
        self._correct_date()
        self._follow_swaps()
        restore_old_requests(self.ledger, self.known.wallet)
        refresh(self.ledger)

    def _correct_date(self) -> None:
        """Date the wallet by its first transaction or the newest block, if the clock was ahead at its creation."""
        if self.source is None or self.tip is None or self.ledger.party is None or not self.known.since_s:
            return
        query = "SELECT coalesce(min(at_s), ?) FROM tx WHERE height = ?"
        first_s = self.book.scalar(query, self.tip.time_s, self.book.first_height)
        if 1000 * (self.known.since_s - first_s) > MAX_DATE_AHEAD_MS:
            self.ledger.append([WalletCreationTime(self.ledger.now_ms(), 1000 * first_s)])
            self.known = replace(self.known, since_s=first_s)

    def _follow_swaps(self) -> None:
        restore_swaps(
            self.book, self.ledger.index, self.swaps, self.known.wallet, is_synced=self.source is not None
        )
        if self.source is not None and self.tip is not None:
            self.swaps.follow_open(self.source, self.tip.height)

    def _read_used_addresses(self) -> None:
        """Learn of the addresses that other commands have handed out or used since the wallet was opened."""
        with self.ledger.locked():
            used = self.ledger.used
        wallet = self.known.wallet.with_used(used.next_receive, used.next_change)
        receive, change = wallet.next_indexes
        indexes = max(receive, used.next_address, self.known.used[0]), max(change, self.known.used[1])
        self.known = replace(self.known, wallet=wallet, used=indexes)

    @property
    def backend_and_tip(self) -> str:
        """Text that changes with each new block, and with a change of the chain backend."""
        return "" if self.source is None or self.tip is None else f"{self.source.where} {self.tip.hash.hex()}"

    def online(self) -> Source:
        """Return the connection to the chain backend. Raise ChainError if there is none."""
        if self.source is None:
            raise backend_unreachable(self.trouble)
        return self.source

    def rate(self) -> float:
        """Return the fee rate of recent blocks in sat/vB. Raise ChainError if the backend is unreachable."""
        source, tip = self.online(), self.backend_and_tip
        if self._rate is None or self._rate[0] != tip:  # an estimate from peers downloads several blocks
            try:
                self._rate = tip, source.rate()
            except ChainFault as fault:
                raise backend_unreachable(str(fault)) from None
        return self._rate[1]

    def least_rate_kvb(self) -> int:
        """Return the fee rate (sat/kvB) below which the backend drops transactions, or 0 if it is unknown."""
        return 0 if self.source is None else self.source.least_rate_kvb()

    def disconnect(self) -> None:
        """Close the connection to the chain backend, if there is one."""
        if self.source is not None:
            self.source.close()
            self.source = self.ledger.tip = self._rate = None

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

    def next_change(self, state: PaymentState, taken: Collection[int | None] = ()) -> int:
        """Return the change index for a new transaction, avoiding those `taken`. See `choose_change`."""
        first_unused = max(self.known.used[1], self.ledger.used.next_change, self.book.next_index(CHANGE))
        return choose_change(self.ledger, first_unused, {*state.change_indexes, *taken})


def only_receives() -> ConfigError:
    """Return the error for a command that needs the wallet's coins or books, which a receiver does not follow."""
    return ConfigError(
        "this device is a receiver, which has no balance, books or addresses; `assent invoice list` shows its sales, "
        "and an owner's device all else",
        code="wrong-role",
    )


def backend_unreachable(reason: str) -> ChainError:
    """Return the error for a chain backend that does not answer."""
    return ChainError(f"cannot reach the chain backend: {reason}", code="backend-unreachable")


@contextmanager
def open_wallet(
    progress: Progress, datadir: DataDir, known: KnownWallet, party: Party | None = None
) -> Iterator[SyncedWallet]:
    """Open a wallet's database without contacting the chain backend, and yield the wallet.

    `party` is the client's data directory, if the caller has opened it. Its lock is released, so that a slow sync
    blocks no other command.
    """
    with ExitStack() as stack:
        if party is None and read_config(datadir).is_client_or_viewer:
            party = stack.enter_context(opened(datadir, "client"))
        wallet = stack.enter_context(_opened_database(progress, datadir, known, party))
        ledger = wallet.ledger
        with ledger.locked():  # this also indexes the records
            record_old_payments(ledger, known.wallet, progress)
            ledger.labels.record_missing()
            ledger.record_facts()
        if ledger.labels.were_lost():
            progress(LabelsLost(str(ledger.labels.marker)))
        yield wallet


@contextmanager
def stored_wallet(datadir: DataDir, known: KnownWallet) -> Iterator[SyncedWallet]:
    """Yield a wallet for reading, as its last user left it. This neither takes the client's lock nor indexes records.

    Raises:
        StateError: there is no database, or it has another version. A process of that version may still be using it.
    """
    file = datadir.coins_file(known.wallet.wallet_id)
    if not has_current_version(file):
        raise StateError(f"{file}: missing, or written by another version; `assent balance` updates it")
    with _opened_database(ignore, datadir, known, None) as wallet:
        yield wallet


@contextmanager
def _opened_database(
    progress: Progress, datadir: DataDir, known: KnownWallet, party: Party | None
) -> Iterator[SyncedWallet]:
    config, reporter = read_config(datadir), SyncProgress(progress)
    with ExitStack() as stack:
        book = stack.enter_context(WalletDb.opened(datadir, known.wallet))
        ledger = Ledger(book, known.wallet.wallet_id, party, progress)
        wallet = SyncedWallet(
            progress,
            config.socks,
            known,
            book,
            ledger,
            PaymentLocks(datadir.path),
            ledger.labels,
            ledger.swaps,
            lambda: connect_backends(
                datadir.headers_file, config.network, config.chain, config.socks, reporter
            ),
            [
                partial(connect_backends, file, config.network, alone, config.socks)
                for file, alone in split_backends(datadir.headers_file, config.chain)
            ],
            reporter,
            partial(explain_fault, datadir, config),
        )
        if any(isinstance(backend, ElectrumBackend) for backend in config.chain):
            wallet.service_scan = ServiceScan(datadir, reporter)
        stack.callback(wallet.disconnect)
        stack.callback(wallet.locks.close)
        yield wallet


@contextmanager
def synced_wallet(
    progress: Progress, datadir: DataDir, known: KnownWallet, party: Party | None = None
) -> Iterator[SyncedWallet]:
    """Open a wallet as `open_wallet` does, sync it with the chain, and yield it."""
    with open_wallet(progress, datadir, known, party) as wallet:
        wallet.sync()
        yield wallet


@contextmanager
def named_wallet(progress: Progress, datadir: DataDir, name: str) -> Iterator[tuple[Party, SyncedWallet]]:
    """Open a client's directory, and its wallet `name` as `open_wallet` does."""
    with opened(datadir, "client") as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), name))
        with open_wallet(progress, datadir, known, party) as wallet:
            yield party, wallet
