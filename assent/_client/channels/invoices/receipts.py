"""Books each paid unstored invoice once, for its preimage and the client's own MAC."""

from __future__ import annotations

import hmac
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress

from msgspec.structs import replace

from assent._client.channels.invoice_proofs import paid_record
from assent._client.channels.invoices.unstored import mac_key, mac_of
from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import Ledger
from cluster.devices.queries.host_call import HostCall
from cluster.features.channels.protocol.clients.payments import (
    MAX_BATCH,
    AskInvoices,
    AskReceipts,
    InvoiceNews,
    News,
)
from cluster.features.channels.protocol.unstored import LIFE_S, read_metadata
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.payments import InvoiceRecord
from cluster.protocol.records.log import Body
from lightning.values import decode

__all__ = ["ReceiptWatch"]

_PREIMAGES = b""
"""The key of the call that asks the host about what former hosts left unsettled."""


class ReceiptWatch:
    """Takes the receipts that the host sends unasked, and follows each host's list for those that were missed."""

    def __init__(self, ledger: Ledger, line: NewsLine, keys: ConnectionKeys) -> None:
        self._ledger, self._line, self._key = ledger, line, mac_key(keys, ledger.wallet_id)
        self._calls: dict[bytes, HostCall] = {}
        self._unsettled: dict[bytes, dict[bytes, bytes]] = {}
        """By former host and payment hash, the metadata of what that host accepted without learning the preimage."""

    def ask(self, end: bytes) -> None:
        """Ask former hosts for their next pages without waiting, and the host unless all is booked up to its `end`."""
        for host in self._line.former_hosts():
            self._ask(host)
        if end and end != self._cursor(self._line.host.identity):
            self._ask(self._line.host.identity)

    def catch_up(self, end: bytes, timeout_s: float) -> bool:
        """Book the lists, until they end or nothing new has come for `timeout_s`. Return True if a receipt was new."""
        end_s, is_new = time.monotonic() + timeout_s, False
        self.ask(end)
        while self._calls and (left_s := end_s - time.monotonic()) > 0:
            self._line.connection.wait(lambda: any(call.replies for call in self._calls.values()), left_s)
            if self.step(()):
                end_s, is_new = time.monotonic() + timeout_s, True
        return is_new

    def step(self, arrived: Sequence[News]) -> bool:
        """Store and report the new receipts, and only then the cursors. Return True if there was one."""
        pages = {}
        for host in [host for host, call in self._calls.items() if call.replies]:
            with suppress(ValueError):
                pages[host] = decode(next(iter(self._calls.pop(host).replies.values())), News)
        if _PREIMAGES in pages:
            arrived = [*arrived, *self._joined(pages.pop(_PREIMAGES))]
        is_new = self._book(
            [it for news in (*arrived, *pages.values()) for it in news.invoices if it.metadata]
        )
        for host, page in pages.items():
            self._ask_preimages(host, page)
            if page.cursors and (cursor := page.cursors[0]) != self._cursor(host):
                with self._ledger.book.writing() as db:
                    db.execute("REPLACE INTO receipt_list VALUES (?, ?)", (host, cursor))
                if cursor != page.cursors[1]:
                    self._ask(host)
        return is_new

    def _ask_preimages(self, host: bytes, page: News) -> None:
        is_booked = self._ledger.index.invoices.with_hash
        self._unsettled[host] = {
            it.payment_hash: it.metadata
            for it in page.invoices
            if not (it.preimage or is_booked(it.payment_hash))
        }
        if self._unsettled[host]:
            if _PREIMAGES in self._calls:
                self._calls[_PREIMAGES].end()
            hashes = tuple(hash_ for each in self._unsettled.values() for hash_ in each)
            self._calls[_PREIMAGES] = self._line.send(AskInvoices(hashes[:MAX_BATCH]))

    def _joined(self, answer: News) -> Iterator[News]:
        for metadata in self._unsettled.values():
            items = (replace(it, metadata=metadata.get(it.payment_hash, b"")) for it in answer.invoices)
            yield replace(answer, invoices=tuple(items))

    def _ask(self, host: bytes) -> None:
        if host not in self._calls or self._calls[host].refused:
            self._calls[host] = self._line.send(AskReceipts(self._cursor(host)), host)

    def _cursor(self, host: bytes) -> bytes:
        rows = self._ledger.book.rows("SELECT cursor FROM receipt_list WHERE host = ?", host)
        return b"".join(cursor for (cursor,) in rows)

    def _book(self, said: Sequence[InvoiceNews]) -> bool:
        if not said:
            return False
        with self._ledger.locked():
            if new := {item.payment_hash: records for item in said if (records := self._records(item))}:
                self._ledger.append([record for records in new.values() for record in records])
                Reporter(self._ledger).report_channels()
        return bool(new)

    def _records(self, item: InvoiceNews) -> list[Body]:
        terms = read_metadata(item.payment_hash, item.metadata)
        if terms is None or not hmac.compare_digest(terms.mac, mac_of(self._key, terms)):
            return []
        route, end_ms = terms.route.decode(errors="ignore"), 1000 * terms.expires_s
        invoice = InvoiceRecord(
            end_ms - 1000 * LIFE_S,
            item.payment_hash,
            "",
            "",
            terms.lock.msat,
            terms.note,
            end_ms,
            route=route,
        )
        paid = paid_record(item, invoice, self._ledger.now_ms())
        if paid is None or self._ledger.index.invoices.with_hash(item.payment_hash):
            return []
        return [invoice, paid]
