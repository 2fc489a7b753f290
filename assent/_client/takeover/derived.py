"""Makes the other files of a client's data directory follow a record log that has replaced its own."""

from __future__ import annotations

from contextlib import closing

from msgspec import json

from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.set_aside import set_aside
from assent._client.deliveries.recorded import mark_settings_stale
from assent._client.payment_state.database.unrecorded import records_of_facts
from assent._client.payment_state.events.event_tables import lay_out_events
from assent._client.payment_state.ledger import Ledger
from assent._client.payments.driving.unsent_claims import delete_unsent_notes
from assent._client.tokens.tokens import announce_new_log
from assent.events import ignore
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import Party

__all__ = ["reset_derived"]

_STALE_TABLES = (
    *("label", "unrecorded_label", "refused_coin", "examined_refusal", "asked_in", "swap_awaited"),
    *("channel_capacity", "channel_totals", "channel_exit_terms", "signer_log", "request_signer"),
    *("delivery_position", "delivery_postponed"),
)
"""What indexing a log from its start would keep, although it may contradict that log."""

_ACCEPTED = "SELECT txid, checked FROM payment_attempt WHERE has_evidence"
"""The transactions that the network has accepted from this copy. Sending one again needs no store."""


def reset_derived(party: Party) -> None:
    """Index the log anew, start a new epoch of events, and let the log's webhooks outrank those of service.yaml.

    Call this after the log was replaced or taken over, before anything opens a wallet, and again after a crash. It
    keeps the client's lock, and appends no record. What the chain has shown stays, as do swaps, and what only forbids:
    the revocations in `tokens.stamp`, and the requests that apps must not replay.
    """
    wallets = wallets_of_client(party).by_id
    mark_settings_stale(party.datadir)
    announce_new_log(party.datadir)
    delete_unsent_notes(party.datadir)
    for wallet_id, wallet in wallets.items():
        if exists(file := party.datadir.coins_file(wallet_id)):
            with closing(WalletDb(file, wallet.public)) as book:
                _reset_wallet(party.datadir, Ledger(book, wallet_id, party, ignore))


def _reset_wallet(datadir: DataDir, ledger: Ledger) -> None:
    book = ledger.book
    lay_out_events(book)
    ledger.labels.marker.unlink(missing_ok=True)
    # One transaction, so that a reader without the client's lock never sees a wallet that has no payments.
    with book.writing() as db:
        labels, accepted = _label_lines(ledger), book.rows(_ACCEPTED)
        if facts := records_of_facts(book, 0, most=-1):
            set_aside(datadir, f"{book.file.stem}.unrecorded", json.encode(facts))
        present = {name for (name,) in book.rows("SELECT name FROM sqlite_schema")}
        for table in (*present.intersection(_STALE_TABLES), "payment_log"):
            db.execute(f"DELETE FROM {table}")  # noqa: S608
        db.execute("REPLACE INTO scan_due VALUES (1)")
        # Merely opening a wallet must not make a standby append.
        db.execute("UPDATE unrecorded_fact SET is_due = 0")
        # A later copy of this database may have used an epoch that had not started in this one.
        db.execute("UPDATE event_epoch SET id = lower(hex(randomblob(8)))")
        ledger.catch_up()
        db.executemany("UPDATE payment_attempt SET checked = ?2 WHERE txid = ?1 AND raw <> x''", accepted)
        if dropped := labels - _label_lines(ledger):
            set_aside(datadir, f"{book.file.stem}.labels", "\n".join(sorted(dropped)).encode())


def _label_lines(ledger: Ledger) -> set[str]:
    return set(ledger.labels.lines(ledger.labels.of("tx")))
