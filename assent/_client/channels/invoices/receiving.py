"""Learns from the host which of our invoices are paid. Only an invoice's preimage counts."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress

from assent._client.channels.capacity import refresh_capacity
from assent._client.channels.host_link import refusal_error
from assent._client.channels.invoices.locks import forgotten_invoices
from assent._client.channels.news_line import NewsLine, news_line
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.reporting import Reporter
from assent._client.payments.waiting import has_service
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from cluster.devices.host_call import HostCall
from cluster.errors import PeerError
from cluster.features.channels.protocol.payments import MAX_BATCH, AskInvoices, News
from cluster.protocol.records.payments import InvoicePaidRecord, InvoiceRecord
from lightning.preimages import hash_of

__all__ = ["InvoiceWatch", "ask_about_all", "await_payment", "store_paid"]

_LATE_MS = 2 * 86_400_000
"""How long after its expiry an invoice is asked about. HTLCs that came in time may wait 144 blocks for the members."""

_ASK_EVERY_S = 4.0
"""The host tells of a payment unasked, so asking only makes up for a lost message."""

_NEXT_PAGE_S = 0.5


def store_paid(ledger: Ledger, arrived: Sequence[News]) -> bool:
    """Store and report the payments of our invoices that the news proves. Return True if there was a new one."""
    said = [item for news in arrived for item in news.invoices]
    proven = {s.payment_hash: s for s in said if s.preimage and hash_of(s.preimage) == s.payment_hash}
    index, now_ms, records = ledger.index.invoices, ledger.now_ms(), list[InvoicePaidRecord]()
    unpaid = filter(None, (index.with_hash(s.payment_hash) for s in said if s.payment_hash not in proven))
    index.unwatch([s.record.payment_hash for s in unpaid if s.record.expires_ms + _LATE_MS < now_ms])
    if not proven:
        return False
    with ledger.locked():
        for stored in filter(None, map(index.with_hash, proven)):
            item, amount_msat = proven[stored.record.payment_hash], stored.record.amount_msat
            # BOLT 4 lets a payee take up to twice the amount.
            received_msat = max(amount_msat, min(item.received_msat, 2 * amount_msat))
            if stored.paid is None and item.preimage is not None:
                records.append(InvoicePaidRecord(now_ms, item.payment_hash, item.preimage, received_msat))
        if records:
            ledger.append(records)
            Reporter(ledger).report_channels()
    return bool(records)


class InvoiceWatch:
    """Asks about the unpaid invoices a page at a time, round and round, without waiting for the answers."""

    def __init__(self, ledger: Ledger, line: NewsLine) -> None:
        self._ledger, self._line = ledger, line
        self._after, self._ask_at = 0, 0.0
        self._call: HostCall | None = None
        self._restoring: HostCall | None = None

    def step(self, arrived: Sequence[News]) -> bool:
        """Store what has arrived, and ask the next question if it is due. Return True if a record was added."""
        if time.monotonic() >= self._ask_at:
            if self._call is not None:
                self._call.end()
            page = self._ledger.index.invoices.watched(self._after, MAX_BATCH)
            self._call = self._line.send(AskInvoices(tuple(hash_ for _, hash_ in page))) if page else None
            self._after = page[-1][0] if len(page) == MAX_BATCH else 0
            self._ask_at = time.monotonic() + (_NEXT_PAGE_S if self._after else _ASK_EVERY_S)
        if (forgotten := forgotten_invoices(self._ledger, arrived)) is not None:
            if self._restoring is not None:
                self._restoring.end()
            self._restoring = self._line.send(forgotten)
        return store_paid(self._ledger, arrived)


def ask_about_all(client: ClientSession, wallet: SyncedWallet) -> None:
    """Ask about every invoice that may have been paid, and wait for the answers."""
    with news_line(client, wallet.known.wallet) as line:
        after = 0
        while page := wallet.ledger.index.invoices.watched(after, MAX_BATCH):
            _ask(wallet, line, tuple(payment_hash for _, payment_hash in page))
            after = page[-1][0]
        refresh_capacity(wallet, line)


def await_payment(client: ClientSession, wallet: SyncedWallet, invoice: InvoiceRecord, wait_s: float) -> None:
    """Ask about one invoice, and go on until it is paid, has expired, or `wait_s` seconds have passed."""
    ledger, end_s, ask_at = wallet.ledger, time.monotonic() + wait_s, 0.0
    with news_line(client, wallet.known.wallet) as line:
        while True:
            is_last = time.monotonic() >= end_s or ledger.now_ms() >= invoice.expires_ms
            if is_last or time.monotonic() >= ask_at:
                _ask(wallet, line, (invoice.payment_hash,))
                ask_at = time.monotonic() + _ASK_EVERY_S
            store_paid(ledger, line.take())
            stored = ledger.index.invoices.with_hash(invoice.payment_hash)
            if is_last or stored is None or stored.paid is not None:
                break
            line.wait(min(ask_at, end_s) - time.monotonic())
        if not has_service(wallet):
            refresh_capacity(wallet, line)


def _ask(wallet: SyncedWallet, line: NewsLine, hashes: tuple[bytes, ...]) -> None:
    news = line.ask(AskInvoices(hashes))
    if news.refused is not None:
        raise refusal_error(news.refused, "the host does not show the invoices")
    if (forgotten := forgotten_invoices(wallet.ledger, [news])) is not None:
        with suppress(PeerError):  # what was paid is stored all the same
            line.ask(forgotten)
    store_paid(wallet.ledger, line.take())
