"""Adds what programs leave on the first device of a sample: tokens, queued payments, a batch and events."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from msgspec import to_builtins
from stored.stored_devices import DeviceCluster
from worlds.paper_queue import submission

from assent._client.payment_state.event_log import EventLog
from assent._client.payments.accepting import accept
from assent._client.payments.authority import Authority
from assent._client.payments.batches import form_batches
from assent._client.records import wallet_of, wallets_of_client
from assent._client.state import KnownWallet, SyncedWallet, open_wallet
from assent._client.tokens.tokens import TokenStore
from assent.events import ignore
from cluster.process.party import opened, unseal_seed


@contextmanager
def as_service(devices: DeviceCluster) -> Iterator[tuple[SyncedWallet, Authority, TokenStore]]:
    """Open the first device's wallet with the client's key, without the chain backend."""
    datadir = devices.place("home").beside("client")
    seed = unseal_seed(datadir, (devices.root / "home.passphrase").read_bytes().strip())
    with opened(datadir, "client") as party:
        keys, known = party.keys(seed), KnownWallet.of(wallet_of(wallets_of_client(party), ""))
        with open_wallet(ignore, datadir, known, party) as wallet:
            authority = Authority(keys.identity(), party.need_roster().cluster_id, wallet.ledger.wallet_id)
            yield wallet, authority, TokenStore(datadir, keys)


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
    devices.told("home", "token", "revoke", "old")
    devices.told("home", "balance")
    with as_service(devices) as (wallet, _, _):
        return {"tokens": texts, "events": to_builtins(EventLog(wallet.book).after(None, 1000))}
