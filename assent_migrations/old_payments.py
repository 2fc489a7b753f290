"""Notices payments that an earlier release stored, and only then loads the code that migrates them."""

from __future__ import annotations

from contextlib import suppress

from assent._client.payment_state.ledger import Ledger
from assent.events import Progress
from cluster.io.presence import exists
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["record_old_payments", "restore_old_requests"]

_REQUEST_WITHOUT_ATTEMPT = """
SELECT 1 FROM payment_request r WHERE NOT EXISTS (SELECT 1 FROM payment_attempt WHERE psbt_hash = r.psbt_hash) LIMIT 1
"""


def record_old_payments(ledger: Ledger, wallet: Wallet, progress: Progress) -> None:
    """Add to the log the payments and invoice locks that only old tables and files have. Hold the client's lock."""
    _migrate_old_tables(ledger, wallet, progress)
    locks = ledger.book.file.with_name(f"invoice-locks-{ledger.wallet_id.hex()[:16]}")
    if ledger.party is not None and exists(locks):
        from assent_migrations.payments.invoice_locks import record_locks

        with suppress(OSError):  # without its lock, an invoice only has to be made again for a new host
            record_locks(ledger, locks)


def _migrate_old_tables(ledger: Ledger, wallet: Wallet, progress: Progress) -> None:
    """Migrate and drop the payment tables of releases 2 and 3, if the database has them. Hold the client's lock."""
    if ledger.book.rows("SELECT 1 FROM sqlite_schema WHERE name = 'payment'"):
        from assent_migrations.payments.steps import migrate_tables

        migrate_tables(ledger, wallet, progress)


def restore_old_requests(ledger: Ledger, wallet: Wallet) -> None:
    """Record the earlier releases' requests that can still be mined, if their wallet database was lost.

    Call this after a sync. It does nothing once it has run on a database that is synced to the tip.
    """
    book = ledger.book
    if ledger.party is None or book.rows("SELECT 1 FROM migrated"):
        return
    with ledger.locked():
        is_current = ledger.tip is not None and book.height >= ledger.tip
        if book.height >= 0 and book.rows(_REQUEST_WITHOUT_ATTEMPT):
            from assent_migrations.payments.steps import restore_requests

            restore_requests(ledger, wallet)
        if is_current:
            with book.writing() as db:
                db.execute("REPLACE INTO migrated VALUES (1)")
