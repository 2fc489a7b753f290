"""Opens the data directory for each call of a `Wallet`."""

from __future__ import annotations

import threading
from collections.abc import Generator, Iterator
from contextlib import contextmanager

from assent._calls import UnlockedKeys, check_seconds, check_type, passphrase_required, with_outcome
from assent._client.books import holdings
from assent._client.client_device import reject_viewer
from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import uses_store
from assent._client.payment_state.events.event_log import WalletEvent
from assent._client.payments.commands.command import PaymentCommand
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, named_wallet, only_receives
from assent._client.syncing.watch import follow_events
from assent._client.takeover.starting import prepare
from assent.events import Progress
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened

__all__ = ["WalletAccess"]


class WalletAccess:
    """The base class of `Wallet`: its keys, and the ways in which its calls open the wallet."""

    def __init__(
        self,
        _datadir: DataDir,
        _known: KnownWallet,
        _keys: UnlockedKeys | None,
        _progress: Progress,
        _is_receiver: bool = False,
    ) -> None:
        self._datadir, self._wallet, self._keys, self._progress = _datadir, _known.wallet, _keys, _progress
        self._is_receiver, self._closed = _is_receiver, threading.Event()

    def _check_open(self) -> None:
        if self._closed.is_set():
            raise ValueError("this Wallet is closed")

    def _prepare(self) -> None:
        """Compare with the state store, if there is one, before something new is recorded."""
        self._check_open()
        with with_outcome():
            prepare(self._datadir, self._progress)

    def _unlocked(
        self, action: str = "make or change payments", *, reads_receipts: bool = False
    ) -> UnlockedKeys:
        """Return the keys. A receiver gets them only for a call that `reads_receipts`."""
        keys = self._keys
        self._check_open()
        may_be_refused = not reads_receipts if self._is_receiver else keys is None
        if may_be_refused:
            with opened(self._datadir, "client") as party:
                reject_viewer(party, action)
        if keys is None:
            raise passphrase_required("Wallet")
        return keys

    @contextmanager
    def _opened(self) -> Iterator[SyncedWallet]:
        self._check_open()
        if uses_store(self._datadir):
            from assent._client.stored_log.uploader import restart_uploader, uploader_of

            if uploader_of(self._datadir).is_outdated():  # a program outlives a takeover on its machine
                restart_uploader(self._datadir)
        name = self._wallet.charter.name
        with with_outcome(), named_wallet(self._progress, self._datadir, name) as (_, wallet):
            yield wallet

    @contextmanager
    def _reading(self, sync: bool, *, needs_chain: bool = True) -> Iterator[SyncedWallet]:
        check_type(bool, sync=sync)
        with self._opened() as wallet:
            if needs_chain and not wallet.follows_chain:
                raise only_receives()
            if sync and wallet.follows_chain:
                wallet.sync()
                wallet.online()  # a program would not notice that the figures are old
                holdings.resend(wallet)
            yield wallet

    @contextmanager
    def _connected(
        self, action: str, *, reads_receipts: bool = False
    ) -> Iterator[tuple[ClientSession, SyncedWallet]]:
        keys = self._unlocked(action, reads_receipts=reads_receipts)
        with self._opened() as wallet:
            party = wallet.ledger.party
            assert party is not None  # the data directory is a client's
            client = ClientSession(self._progress, party, keys, wallets_of_client(party))
            party.leave()
            yield client, wallet

    @contextmanager
    def _paying(self, wait_s: float = 0, *, key: str | None = None) -> Iterator[PaymentCommand]:
        check_seconds(wait_s=wait_s)
        with self._connected("make or change payments") as (client, wallet):
            command = PaymentCommand(wallet, lambda: client, wait_s=wait_s)
            with command.reporting_outcome(needs_payment=key is None, key=key):
                yield command

    def _events(self, after: str | None, every_s: float | None) -> Generator[WalletEvent]:
        with self._opened() as wallet:
            yield from follow_events(wallet, after, every_s, self._closed)
