"""Learns from the host which of our invoices are paid or cancelled. Only its preimage makes one paid."""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from contextlib import suppress

from assent._client.channels.capacity import refresh_capacity
from assent._client.channels.host_link import ANSWER_S, refusal_error
from assent._client.channels.invoice_locks import forgotten_invoices
from assent._client.channels.invoice_proofs import LATE_MS, paid_record, proves_payment
from assent._client.channels.news_line import NewsLine, news_line
from assent._client.channels.payments.results import refresh_books
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import Ledger
from assent._client.payments.driving.waiting import has_service
from assent._client.session import ClientSession
from assent._client.settings.service_config import has_public_routes
from assent._client.syncing.state import SyncedWallet
from cluster.devices.queries.host_call import HostCall
from cluster.errors import Misbehaviour, PeerError, Waiting
from cluster.features.channels.protocol.clients.payments import (
    BEING_PAID,
    MAX_BATCH,
    AskInvoices,
    CancelInvoices,
    InvoiceNews,
    News,
    PaymentAsks,
)
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.records.client.payments import InvoiceCancelledRecord, InvoicePaidRecord, InvoiceRecord

__all__ = [
    "InvoiceWatch",
    "ask_about_all",
    "ask_about_unpaid",
    "ask_to_cancel",
    "await_payment",
    "fetch_receipts",
    "store_news",
]

_ASK_EVERY_S = 4
"""The host tells of a payment unasked, so asking only makes up for a lost message."""

_LONGEST_PAUSE_S = 16
"""The service's pause between two passes over the invoices doubles up to this, until a reconnection."""

_NEXT_PAGE_S, _PAGE_S = 0.5, 5.0

_LAST_ANSWER_S = 3.0
"""How long the host gets for the question at the end of a wait."""


def store_news(ledger: Ledger, arrived: Sequence[News]) -> bool:
    """Store and report the payments that the news proves, and its cancellations. Return True if one was new."""
    said, index = [item for news in arrived for item in news.invoices], ledger.index.invoices
    proven = {item.payment_hash: item for item in said if proves_payment(item)}
    unpaid = filter(None, (index.with_hash(s.payment_hash) for s in said if s.payment_hash not in proven))
    index.unwatch([s.record.payment_hash for s in unpaid if s.record.expires_ms + LATE_MS < ledger.now_ms()])
    ended = ({item.payment_hash: item for item in said if item.is_cancelled} | proven).values()
    if not any(_ending(ledger, item) for item in ended):
        return False
    with ledger.locked():
        if records := [record for item in ended if (record := _ending(ledger, item))]:
            ledger.append(records)
            Reporter(ledger).report_channels()
    return bool(records)


def _ending(ledger: Ledger, item: InvoiceNews) -> InvoicePaidRecord | InvoiceCancelledRecord | None:
    """Return the record that is due for the news of a paid or cancelled invoice."""
    stored, now_ms = ledger.index.invoices.with_hash(item.payment_hash), ledger.now_ms()
    if stored is None or stored.paid is not None:
        return None
    if paid := paid_record(item, stored.record, now_ms):
        return paid
    return None if stored.cancelled else InvoiceCancelledRecord(now_ms, item.payment_hash, item.lacks_history)


def _corrections(ledger: Ledger, arrived: Sequence[News]) -> list[PaymentAsks]:
    """Return the requests for a host that lacks open invoices, or whose records are from before a cancellation."""
    said = (item for news in arrived for item in news.invoices)
    payable = {s.payment_hash for s in said if s.invoice and not s.is_cancelled and not s.preimage}
    stored = filter(None, map(ledger.index.invoices.with_hash, payable))
    revived = tuple(each.record.payment_hash for each in stored if each.cancelled)[:MAX_BATCH]
    cancel = CancelInvoices(revived) if revived else None
    return [asks for asks in (cancel, forgotten_invoices(ledger, arrived)) if asks is not None]


class InvoiceWatch:
    """Asks about the unpaid invoices a page at a time, round and round, without blocking."""

    def __init__(self, ledger: Ledger, line: NewsLine) -> None:
        self._ledger, self._line = ledger, line
        self._after, self._ask_at = 0, 0.0
        self._call: HostCall | None = None
        self._correcting: list[HostCall] = []
        self._backoff = Backoff(1_000 * _ASK_EVERY_S, 1_000 * _LONGEST_PAUSE_S)
        self._connection_mark = line.connection_mark

    @property
    def due_at(self) -> float:
        """The monotonic time of the next question. There is none without an unpaid invoice."""
        ask_at = self._ask_at if self._connection_mark == self._line.connection_mark else 0.0
        return ask_at if self._call or self._ledger.index.invoices.watched(0, 1) else math.inf

    def step(self, arrived: Sequence[News]) -> bool:
        """Store what has arrived, and ask the next question if it is due. Return True if a record was added."""
        if self._connection_mark != self._line.connection_mark:
            self._connection_mark = self._line.connection_mark
            self._backoff.reset()
            self._ask_at = min(self._ask_at, time.monotonic() + _NEXT_PAGE_S)
        if time.monotonic() >= self._ask_at:
            self._ask_at = time.monotonic() + self._ask_next()
        if corrections := _corrections(self._ledger, arrived):
            for call in self._correcting:
                call.end()
            self._correcting = list(map(self._line.send, corrections))
        return store_news(self._ledger, arrived)

    def _ask_next(self) -> float:
        """Ask for the next page unless the last one is under way, and return the pause in seconds."""
        if self._call is not None:
            if self._call.awaited == [self._line.host.identity]:
                return _NEXT_PAGE_S
            self._call.end()
        page = self._ledger.index.invoices.watched(self._after, MAX_BATCH)
        self._call = self._line.send(AskInvoices(tuple(hash_ for _, hash_ in page))) if page else None
        self._after = page[-1][0] if len(page) == MAX_BATCH else 0
        if self._after:
            return _NEXT_PAGE_S
        pause_s = self._backoff.next_pause_ms() / 1_000
        if not page:
            self._backoff.reset()
        return pause_s


def ask_about_all(client: ClientSession, wallet: SyncedWallet) -> None:
    """Ask about every invoice that may have been paid, and wait for the answers."""
    with news_line(client, wallet.known.wallet) as line:
        if not ask_about_unpaid(wallet, line) and has_public_routes(client.party.datadir):
            _ask(wallet, line, ())  # raises if the host is silent
        fetch_receipts(client, wallet, line, refresh_books(wallet, line))


def ask_about_unpaid(wallet: SyncedWallet, line: NewsLine) -> bool:
    """Ask about the stored invoices that may have been paid. Return False if there is none."""
    after = 0
    while page := wallet.ledger.index.invoices.watched(after, MAX_BATCH):
        _ask(wallet, line, tuple(payment_hash for _, payment_hash in page))
        after = page[-1][0]
    return bool(after)


def fetch_receipts(
    client: ClientSession, wallet: SyncedWallet, line: NewsLine, status: Status | None
) -> None:
    """Book the receipts of public routes unless the service does, and then store figures that include them."""
    if status is not None and (status.receipts_end or line.former_hosts()) and not has_service(wallet):
        from assent._client.channels.invoices.receipts import ReceiptWatch

        with suppress(PeerError):
            if ReceiptWatch(wallet.ledger, line, client.keys).catch_up(status.receipts_end, _PAGE_S):
                refresh_capacity(wallet, line)


def ask_to_cancel(client: ClientSession, wallet: SyncedWallet, payment_hash: bytes) -> None:
    """Store that the host has cancelled an invoice, or that it is paid. Raise ClusterError if neither is so."""
    with news_line(client, wallet.known.wallet) as line:
        news = line.ask(CancelInvoices((payment_hash,)))
        store_news(wallet.ledger, [*line.take(), news])
    item = next(
        (each for each in news.invoices if each.payment_hash == payment_hash), InvoiceNews(payment_hash)
    )
    if item.is_cancelled or proves_payment(item):
        return
    if (refused := news.refused or item.refused) is None:
        raise Misbehaviour(
            "the host neither cancels the invoice nor says why; check that machine",
            code="channel-host-invalid",
        )
    if refused.tag == BEING_PAID:
        raise Waiting(
            "the invoice was not cancelled, since its payment has just been accepted; keep the members running, and "
            f"see `assent invoice status {payment_hash.hex()[:12]} --wait 1m`",
            code="invoice-being-paid",
        )
    raise refusal_error(refused, "the invoice was not cancelled")


def await_payment(client: ClientSession, wallet: SyncedWallet, invoice: InvoiceRecord, wait_s: float) -> None:
    """Ask about one invoice until it is no longer open, or for `wait_s`. Raise PeerError if the host is silent then."""
    ledger, ask_at = wallet.ledger, 0.0
    end_s = time.monotonic() + min(wait_s, (invoice.expires_ms - ledger.now_ms()) / 1000)
    least_s = _LAST_ANSWER_S if end_s > time.monotonic() else wait_s or ANSWER_S
    with news_line(client, wallet.known.wallet) as line:
        while True:
            if (left_s := end_s - time.monotonic()) <= 0 or time.monotonic() >= ask_at:
                try:
                    _ask(wallet, line, (invoice.payment_hash,), max(left_s, least_s))
                except PeerError as error:
                    if error.code != "channel-host-unreachable" or time.monotonic() >= end_s:
                        raise
                ask_at = time.monotonic() + _ASK_EVERY_S
            store_news(ledger, line.take())
            stored = ledger.index.invoices.with_hash(invoice.payment_hash)
            if left_s <= 0 or stored is None or stored.has_ended:
                break
            with suppress(PeerError):
                line.wait(min(ask_at, end_s) - time.monotonic())
        if not has_service(wallet):
            fetch_receipts(client, wallet, line, refresh_books(wallet, line))


def _ask(
    wallet: SyncedWallet, line: NewsLine, hashes: tuple[bytes, ...], timeout_s: float = ANSWER_S
) -> None:
    news = line.ask(AskInvoices(hashes), timeout_s)
    if news.refused is not None:
        raise refusal_error(news.refused, "the host does not show the invoices")
    for asks in _corrections(wallet.ledger, [news]):
        with suppress(PeerError):  # what was paid is stored all the same
            line.ask(asks, timeout_s)
    store_news(wallet.ledger, line.take())
