"""A client's computer, which runs the product's commands and can crash before any write or send."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from types import SimpleNamespace

from payments.coordinator import Connection, Coordinator
from payments.stand_ins import CONFIG, MemoryStore
from worlds.own_rounds import drive

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import Party
from cluster.protocol.keys.seed import TransportKey
from cluster.protocol.records.log import Record


class Crash(BaseException):
    """The process has died."""


class Power:
    """Counts a process's writes and sends, and lets only the first `left` of them happen (None: all)."""

    left: int | None = None
    last = ""

    def use(self, effect: str) -> None:
        if self.left is not None:
            self.left -= 1
            if self.left < 0:
                raise Crash
        self.last = effect


class _Party(Party):
    power: Power
    on_append: Callable[[Sequence[Record]], None]

    def append(self, records: Sequence[Record]) -> None:
        self.power.use("a record")
        super().append(records)
        self.on_append(records)

    def leave(self) -> None:
        if isinstance(self.store, Store):
            super().leave()
        elif self.datadir.store_role_file.exists():
            self.left = self.store.head

    def enter(self) -> None:
        if isinstance(self.store, Store):
            super().enter()
        self.left = None


@dataclass(frozen=True)
class _Session(ClientSession):
    coordinator: Coordinator

    def line(self) -> Connection:
        return Connection(self.coordinator, self.party, self.keys.identity())


class Computer:
    """One client of the roster, with its record log and its wallet database. `on_append` sees each stored record."""

    def __init__(
        self, name: str, coordinator: Coordinator, power: Power, on_append: Callable[[Sequence[Record]], None]
    ) -> None:
        self._setting, self._coordinator = coordinator.setting, coordinator
        self._power, self._on_append = power, on_append
        self._identity = self._setting.world.seats[name].identity
        self._datadir = DataDir(self._setting.folder / name, "regtest")
        self._stack, self._wallet = ExitStack(), None
        if self._setting.is_real:
            shutil.rmtree(self._datadir.root, ignore_errors=True)
        self._datadir.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._datadir.lock_file.touch()  # a ledger reads it after a second of real time under the lock
        self.lose_database()
        self.lose_log()

    def lose_database(self) -> None:
        self.stop()
        self._setting.delete_database(self._datadir)

    def lose_log(self) -> None:
        """Start a record log that has only the wallet, as `assent recover` does."""
        self.stop()
        for file in self._datadir.path.glob("records.*") if self._setting.is_real else ():
            file.unlink()
        self._store = Store.create(self._datadir.database) if self._setting.is_real else MemoryStore()
        self._store.append(self._setting.first_records)
        self._store.close()

    def stop(self) -> None:
        """End the client's processes, and forget all that they did not store."""
        self._stack.close()
        self._wallet = None

    def start(self) -> SyncedWallet:
        """Return the wallet as a new command finds it: opened, and not connected to the chain backend."""
        if self._wallet is None or self._setting.is_real:
            self.stop()
            store = Store.open(self._datadir.database) if self._setting.is_real else self._store
            part = SimpleNamespace(identity=self._identity.public)
            party = _Party(self._datadir, CONFIG, part, store, self._setting.world.roster)
            party.power, party.on_append = self._power, self._on_append
            self._stack.callback(party.close)
            keys = SimpleNamespace(
                identity=lambda: self._identity, transport=lambda: TransportKey(self._identity.public)
            )
            self.session = _Session(
                lambda event: None, party, keys, wallets_of_client(party), self._coordinator
            )
            self._wallet = self._stack.enter_context(self.another_process())
        self._wallet.disconnect()
        self._wallet.locks.close()
        self._wallet.others = ()
        return self._wallet

    def keep[Kept](self, process: AbstractContextManager[Kept]) -> Kept:
        """Enter a context that lasts until the computer stops."""
        return self._stack.enter_context(process)

    @contextmanager
    def another_process(self) -> Iterator[SyncedWallet]:
        """Open the wallet for a command that runs beside the current one."""
        party, known = self.session.party, KnownWallet.of(wallet_of(self.session.book, ""))
        with open_wallet(self.session.progress, self._datadir, known, party) as wallet:
            wallet.connect, wallet.explain = lambda: self._coordinator.bitcoin, str
            wallet.book.writing = _crashing_writes(wallet.book, self._power)
            yield wallet

    def serve(self, wallet: SyncedWallet) -> dict[bytes, str]:
        """Drive every payment once, newest first. Return the error code of each one that could not go on."""
        wallet.sync()
        errors = {}
        for payment in reversed(list(wallet.ledger.state().holders())):
            try:
                drive(self.session, wallet, payment.id, self._setting.clock.now_s)
            except ClusterError as error:
                errors[payment.id] = error.code
        return errors


def _crashing_writes(book: WalletDb, power: Power):
    """Return a replacement for `book.writing` in which the process can die just before the commit."""

    @contextmanager
    def writing():
        is_outermost = not book._is_writing
        with WalletDb.writing(book) as db:
            changes = db.total_changes
            yield db
            if is_outermost and db.total_changes != changes:
                power.use("a database write")

    return writing
