"""Books each paid unstored invoice once, for its preimage and the client's own MAC."""

from __future__ import annotations

import hmac
import time
from collections.abc import Sequence

from assent._client.channels.invoices.receiving import paid_record
from assent._client.channels.invoices.unstored import mac_key, mac_of
from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.reporting import Reporter
from cluster.devices.host_call import HostCall
from cluster.features.channels.protocol.payments import MAX_BATCH, AskReceipts, InvoiceNews, News
from cluster.features.channels.protocol.unstored import LIFE_S, read_metadata
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.messages.tails import INVOICE_ROUTE, TAIL_REVISION
from cluster.protocol.records.log import Body
from cluster.protocol.records.payments import InvoiceRecord

__all__ = ["ReceiptWatch"]


class ReceiptWatch:
    """Takes the receipts that the host sends unasked, and follows its list for those that were missed."""

    def __init__(self, ledger: Ledger, line: NewsLine, keys: ConnectionKeys) -> None:
        self._ledger, self._line, self._key = ledger, line, mac_key(keys, ledger.wallet_id)
        self._call: HostCall | None = None

    def ask(self, end: bytes | None = None) -> None:
        """Ask for the next page without waiting, unless all is booked up to the `end` that a status has shown."""
        if self._call is not None:
            self._call.end()
        self._call = None if (cursor := self._cursor()) == end else self._line.send(AskReceipts(cursor))

    def catch_up(self, end: bytes, timeout_s: float) -> None:
        """Book the list up to `end`, or as much as arrives in time."""
        end_s = time.monotonic() + timeout_s
        self.ask(end)
        while self._call is not None and self._call.awaited and (left_s := end_s - time.monotonic()) > 0:
            self._line.wait(left_s)
            self.step(self._line.take())

    def step(self, arrived: Sequence[News]) -> bool:
        """Store and report the new receipts in the news, and only then the cursor. Return True if there was one."""
        said = [item for news in arrived for item in news.invoices if item.metadata]
        if not said and not any(news.cursors for news in arrived):
            return False
        with self._ledger.locked():
            new = {item.payment_hash: records for item in said if (records := self._records(item))}
            if new:
                self._ledger.append([record for records in new.values() for record in records])
                Reporter(self._ledger).report_channels()
            for news in arrived:
                if news.cursors and news.cursors[0] == self._cursor():
                    with self._ledger.book.writing() as db:
                        db.execute("REPLACE INTO receipt_cursor VALUES (1, ?)", news.cursors[1:])
                    if len(news.invoices) == MAX_BATCH:
                        self.ask()
        return bool(new)

    def _cursor(self) -> bytes:
        return b"".join(cursor for (cursor,) in self._ledger.book.rows("SELECT cursor FROM receipt_cursor"))

    def _records(self, item: InvoiceNews) -> list[Body]:
        terms = read_metadata(item.payment_hash, item.metadata)
        if terms is None or not hmac.compare_digest(terms.mac, mac_of(self._key, terms)):
            return []
        paid = paid_record(item, terms.lock.msat, self._ledger.now_ms())
        if paid is None or self._ledger.index.invoices.with_hash(item.payment_hash):
            return []
        route, end_ms = terms.route.decode(errors="ignore"), 1000 * terms.expires_s
        invoice = InvoiceRecord(
            end_ms - 1000 * LIFE_S, item.payment_hash, "", "", terms.lock.msat, route, end_ms
        )
        return [INVOICE_ROUTE.put(invoice, route, [TAIL_REVISION]), paid]
