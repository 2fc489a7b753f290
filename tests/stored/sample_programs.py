"""Adds what programs leave on the first device of a sample: tokens, queued payments, a batch and events.

The devices have no channel wallet, so the connection and the public receipt are stored for their only wallet.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha256
from typing import Any

from msgspec import to_builtins
from stored.stored_devices import DeviceCluster
from worlds.paper_queue import submission

from assent._client.channels.invoices.receipts import ReceiptWatch
from assent._client.channels.invoices.unstored import mac_key, mac_of
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payment_state.events.event_log import EventLog
from assent._client.payments.authority import Authority
from assent._client.payments.planning.batches import form_batches
from assent._client.payments.programs.accepting import accept
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent._client.tokens.connections import AppLimits, create_connection
from assent._client.tokens.tokens import TokenOrder, TokenStore
from assent.events import ignore
from cluster.features.channels.protocol.clients.payments import InvoiceNews, News
from cluster.features.channels.protocol.unstored import LOCK_SIZE, Metadata
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.seed import Keys
from cluster.protocol.records.client.tokens import Scope
from lightning.preimages import InvoiceLock


def client_keys(devices: DeviceCluster) -> Keys:
    datadir = devices.place("home").beside("client")
    return unseal_seed(datadir, (devices.root / "home.passphrase").read_bytes().strip()).keys(datadir.network)


@contextmanager
def as_service(devices: DeviceCluster) -> Iterator[tuple[SyncedWallet, Authority, TokenStore]]:
    """Open the first device's wallet with the client's key, without the chain backend."""
    datadir = devices.place("home").beside("client")
    with opened(datadir, "client") as party:
        keys, known = client_keys(devices), KnownWallet.of(wallet_of(wallets_of_client(party), ""))
        with open_wallet(ignore, datadir, known, party) as wallet:
            authority = Authority(keys.identity(), party.need_roster().cluster_id, wallet.ledger.wallet_id)
            yield wallet, authority, TokenStore(datadir, keys)


def public_receipt(keys: Keys, wallet: SyncedWallet) -> InvoiceNews:
    """Return what a host reports of a paid pass. It depends only on the seed and the wallet."""
    preimage = bytes(range(32))
    lock = InvoiceLock(sha256(preimage).digest(), 100_000, bytes(LOCK_SIZE))
    terms = Metadata(lock, 1_790_000_000, b"l402:/paid")
    terms = terms._replace(mac=mac_of(mac_key(keys, wallet.ledger.wallet_id), terms))
    return InvoiceNews(lock.payment_hash, "", preimage, lock.msat, metadata=terms.packed())


def books_receipt(keys: Keys, wallet: SyncedWallet) -> bool:
    return ReceiptWatch(wallet.ledger, None, keys).step(
        [News(0, 0, invoices=(public_receipt(keys, wallet),))]
    )


def _use_public_listener(keys: Keys, wallet: SyncedWallet) -> dict[str, str]:
    order = TokenOrder("app", [Scope.PAY], wallet.known.wallet.charter.name)
    with wallet.ledger.locked():
        new = create_connection(
            wallet.ledger.party, keys, order, AppLimits(5_000, 20), "wss://news.example/nwc"
        )
    assert books_receipt(keys, wallet)
    return {"link": new.text, "metadata": public_receipt(keys, wallet).metadata.hex()}


def use_programs(devices: DeviceCluster) -> dict[str, Any]:
    """Leave a revoked token with a withdrawn batch, and a valid one with a payment that waits for its batch."""
    devices.told("home", "service", "configure", "--batch-every", "12h")
    texts = {
        name: devices.told("home", "token", "create", name, "--scope", "read,pay", passphrase=True)["token"]
        for name in ("old", "till")
    }
    with as_service(devices) as (wallet, authority, tokens):
        old, till = map(tokens.authenticate, texts.values())
        accept(wallet, authority, [submission(1, old, batch=True), submission(2, old, batch=True)])
        assert form_batches(wallet.ledger, authority, 0, 100) == 1
        accept(wallet, authority, [submission(3, till, batch=True)])
        public = _use_public_listener(client_keys(devices), wallet)
    devices.told("home", "token", "revoke", "old")
    devices.told("home", "balance")
    with as_service(devices) as (wallet, _, _):
        return {
            "tokens": texts,
            "public": public,
            "events": to_builtins(EventLog(wallet.book).after(None, 1000)),
        }
