"""Adds to a client's record log all that so far is only in the other files of its data directory.

A client that has only its log, its keys and config.yaml must be able to go on. Events, deliveries and caches start
anew on another machine, and the rest of service.yaml stays behind, since it can name commands and files.
"""

from __future__ import annotations

from assent._client.datadir.records import wallets_of_client
from assent._client.deliveries.recorded import settle_webhooks
from assent._client.payment_state.ledger import Ledger
from assent._client.tokens.tokens import read_tokens
from assent.events import Progress, ignore
from assent_migrations.old_payments import record_old_payments
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import Party
from cluster.protocol.keys.seed import ConnectionKeys

__all__ = ["complete_log"]


def complete_log(party: Party, keys: ConnectionKeys, progress: Progress = ignore) -> None:
    """Record the revocations, labels, approvals, invoice locks and webhooks that the log lacks.

    This keeps the client's lock, uses no network, and can be repeated. After `reset_derived` it also writes the log's
    webhooks into service.yaml.

    Raises:
        ConfigError: service.yaml is invalid. Everything but the webhooks is recorded then.
    """
    read_tokens(party)
    for wallet_id, wallet in wallets_of_client(party).by_id.items():
        with WalletDb.opened(party.datadir, wallet) as book:
            ledger = Ledger(book, wallet_id, party, progress)
            with ledger.locked(keep=True):
                record_old_payments(ledger, wallet, progress)
                ledger.labels.record_missing()
                ledger.record_facts(all_of_them=True)
    settle_webhooks(progress, party, keys, even_none=True)
