"""Keeps the client's wallets open for one thread, and shows a token only those that it may use."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass

from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import file_id, file_stamp, log_stamp
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import Event, Level, Progress
from assent.http.failures import failure_of
from assent.http.threads import WorkThread
from cluster.errors import ConfigError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.records.client.tokens import TokenRecord
from policy.profile.wording import shown

__all__ = ["WalletThread"]


@dataclass(frozen=True, slots=True)
class _Opened:
    wallet: SyncedWallet
    files: object
    stack: ExitStack


class WalletThread:
    """A thread that opens each wallet once, and again if config.yaml or the wallet's database is replaced."""

    def __init__(self, progress: Progress, datadir: DataDir, name: str, most_queued: int) -> None:
        self.thread = WorkThread(f"http-{name}", most_queued)
        self._progress, self._datadir = progress, datadir
        self._ids: dict[str, bytes] = {}
        self._listed_at: bytes | None = None
        self._opened: dict[bytes, _Opened] = {}

    async def run[Result](
        self, name: str, token: TokenRecord, task: Callable[[SyncedWallet], Result]
    ) -> Result:
        """Call `task` with the wallet `name` in this thread. Raise ConfigError unless the token may use it."""
        return await self.thread.run(lambda: self._call(self._id_of(name, token), task))

    async def run_own[Result](self, token: TokenRecord, task: Callable[[SyncedWallet], Result]) -> Result:
        """Act as `run` for the one wallet to which a token is limited."""
        return await self.run_on(token.wallet_id, task)

    async def run_on[Result](self, wallet_id: bytes, task: Callable[[SyncedWallet], Result]) -> Result:
        """Call `task` with a wallet that the service has chosen itself."""
        return await self.thread.run(lambda: self._call(wallet_id, task))

    async def visible(self, token: TokenRecord) -> dict[str, bytes]:
        """Return the ids of the wallets that a token may use, by name."""
        return await self.thread.run(lambda: self._visible(token))

    def close(self) -> None:
        """Close the wallets once the queued work is done."""
        self.thread.clean_up(self._close_wallets)

    def _visible(self, token: TokenRecord) -> dict[str, bytes]:
        if (stamp := log_stamp(self._datadir)) != self._listed_at:
            with opened(self._datadir, "client") as party:
                wallets = wallets_of_client(party).wallets
            self._ids = {name: entry.charter.wallet_id for name, entry in wallets.items()}
            self._listed_at = stamp
        return {name: id_ for name, id_ in self._ids.items() if token.wallet_id in (b"", id_)}

    def _id_of(self, name: str, token: TokenRecord) -> bytes:
        wallet_id = self._ids.get(name) or self._visible(token).get(name)
        if wallet_id is None or token.wallet_id not in (b"", wallet_id):
            raise ConfigError(
                f"this token has no wallet `{shown(name, 64)}`; GET /v1/wallets lists its wallets",
                code="unknown-wallet",
            )
        return wallet_id

    def _call[Result](self, wallet_id: bytes, task: Callable[[SyncedWallet], Result]) -> Result:
        try:
            return task(self._wallet(wallet_id))
        except Exception as error:
            if failure_of(error).event is not None:
                self._close_wallets()  # the record log may have been replaced, or a write may have failed halfway
            raise

    def _wallet(self, wallet_id: bytes) -> SyncedWallet:
        config, database = file_stamp(self._datadir.config_file), self._datadir.coins_file(wallet_id)
        if (known := self._opened.get(wallet_id)) is not None:
            if known.files == (config, file_id(database)):
                return known.wallet
            self._opened.pop(wallet_id).stack.close()
        with ExitStack() as stack:
            party = stack.enter_context(opened(self._datadir, "client"))
            entry = KnownWallet.of(wallets_of_client(party).of_wallet(wallet_id))
            wallet = stack.enter_context(open_wallet(self._report, self._datadir, entry, party))
            self._opened[wallet_id] = _Opened(wallet, (config, file_id(database)), stack.pop_all())
        return wallet

    def _report(self, event: Event) -> None:
        """Pass on warnings only. The other events describe a request, with its amounts and addresses."""
        if event.level is Level.WARNING:
            self._progress(event)

    def _close_wallets(self) -> None:
        opened_wallets, self._opened, self._ids, self._listed_at = self._opened, {}, {}, None
        for known in opened_wallets.values():
            with suppress(Exception):
                known.stack.close()
