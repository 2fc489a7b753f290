"""Runs the public listener. It shares no thread, connection limit or route with the private API."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from functools import partial

from assent._client.channels.host_link import channel_wallet
from assent._client.channels.invoices.unstored import UnstoredWish
from assent._client.channels.offer_replies import OfferDesk
from assent._client.datadir.records import wallets_of_client
from assent._client.settings.public_config import PublicConfig
from assent._client.store_gate import StoreGate
from assent._client.syncing.state import KnownWallet, SyncedWallet
from assent._client.tokens.connections import Connections as AppConnections
from assent.events import Event, Progress
from assent.http.nwc.methods import Methods
from assent.http.nwc.relay import Relay
from assent.http.server import listening_socket, needing_extra, running
from assent.http.store_waits import confirmed
from assent.http.threads import stop_threads
from assent.http.unstored_intake import UnstoredIntake
from assent.http.wallets import WalletThread
from chain.connector import join_address
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.hardening import raise_descriptors
from cluster.process.party import opened
from cluster.protocol.keys.seed import Keys
from taproot.spend import Invoice

__all__ = ["PublicListening", "intake_of", "serving_public"]

_NAME = "the public listener"
_MOST_LOOKUPS = 64


class PublicListening(Event, frozen=True):
    """The public listener accepts connections."""

    url: str

    def describe(self) -> str:
        """Return where it listens."""
        return f"public listener on {self.url}"


class ValidLinks(Event, frozen=True):
    """The connections at the start. Nothing else would show that a restored data directory has revived one."""

    names: tuple[str, ...]

    def describe(self) -> str:
        """Return their names."""
        return f"valid NWC links: {', '.join(self.names)}; after a restore, revoke them and create new ones"


def intake_of(datadir: DataDir, keys: Keys, name: str, desks: dict[bytes, OfferDesk]) -> UnstoredIntake:
    """Return what makes the invoices of this channel wallet, or of the only one. Raise ConfigError if none fits."""
    with opened(datadir, "client") as party:
        wallet = KnownWallet.of(channel_wallet(wallets_of_client(party), name)).wallet
    return UnstoredIntake(desks.setdefault(wallet.wallet_id, OfferDesk(datadir)), keys, wallet)


@contextmanager
def serving_public(
    progress: Progress,
    datadir: DataDir,
    keys: Keys,
    config: PublicConfig,
    intake: Callable[[], UnstoredIntake],
) -> Iterator[int]:
    """Serve for the duration of a `with` block, and yield the port. Raise ConfigError if that cannot start."""
    with needing_extra(_NAME, "public"):
        from assent.http.connections import Connections
        from assent.http.public.app import PublicApp
        from assent.http.public.checkout import Checkout

    if names := tuple(each.record.name for each in AppConnections(datadir, keys).live().values()):
        progress(ValidLinks(names))
    raise_descriptors()  # two full listeners would use all of the usual 1,024
    with (
        listening_socket(_NAME, config.host, config.port) as listener,
        closing(_Seller(progress, datadir, intake)) as seller,
        closing(
            PublicApp(config, keys.macaroon_key(), Checkout(progress, seller, config.invoices_per_second))
        ) as app,
        closing(Methods(progress, datadir, keys)) as methods,
    ):
        relay = Relay(progress, datadir, keys, methods)
        connections = Connections(partial(relay.route, app), None)
        with running(progress, "public", relay.run(connections.accept(listener))):
            port = listener.getsockname()[1]
            progress(PublicListening(f"http://{join_address(config.host, port)}"))
            yield port


class _Seller:
    """The wallet of the public routes. `intake` raises ClusterError while the service has found none."""

    def __init__(self, progress: Progress, datadir: DataDir, intake: Callable[[], UnstoredIntake]) -> None:
        self._intake = intake
        self._store = StoreGate(datadir)
        self._wallets = WalletThread(progress, datadir, "sales", _MOST_LOOKUPS)

    async def issue(self, wish: UnstoredWish) -> Invoice:
        await confirmed(self._store.started())  # the invoice has no record, so it needs no write
        return await self._intake().submit(wish)

    async def preimages(self, hashes: Sequence[bytes]) -> Mapping[bytes, bytes]:
        return await self._wallets.run_on(self._intake().wallet_id, partial(_preimages, hashes))

    def room_msat(self) -> int | None:
        try:
            return self._intake().room_msat()
        except ClusterError:
            return None

    def close(self) -> None:
        self._wallets.close()
        stop_threads([self._wallets.thread])


def _preimages(hashes: Sequence[bytes], wallet: SyncedWallet) -> dict[bytes, bytes]:
    stored = filter(None, map(wallet.ledger.index.invoices.with_hash, hashes))
    return {invoice.record.payment_hash: invoice.paid.preimage for invoice in stored if invoice.paid}
