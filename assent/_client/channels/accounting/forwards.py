"""Books each forward once, from the lists of the present host and of former ones."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress

from msgspec.structs import astuple

from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import Ledger
from cluster.devices.queries.host_call import HostCall
from cluster.features.channels.protocol.accounts import ForwardCursor, ForwardEnd
from cluster.features.channels.protocol.clients.payments import MAX_BATCH, AskForwards, ForwardPage, News
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.records.client.channel_accounts import ForwardRecord
from lightning.log.state import MAX_FORWARDS, State
from lightning.values import decode

__all__ = ["ForwardWatch"]


class ForwardWatch:
    """Follows the lists without waiting. They are the hosts' word, and the books compare them with the balances."""

    def __init__(self, ledger: Ledger, line: NewsLine) -> None:
        self._ledger, self._line, self._state = ledger, line, State()
        self._calls: dict[bytes, HostCall] = {}
        self._read: set[bytes] = set()
        """The former hosts whose lists are booked."""

    def ask(self, status: Status) -> None:
        """Ask for what a verified status shows to be missing."""
        self._state, host = status.state, self._line.host.identity
        self._read.discard(host)
        for former in self._line.former_hosts() - self._read:
            self._ask(former)
        if status.forwards is not None and status.forwards.end != self._cursor(host):
            self._ask(host)

    def catch_up(self, status: Status, timeout_s: float) -> None:
        """Book the lists, until they end or no page has come for `timeout_s`."""
        end_s = time.monotonic() + timeout_s
        self.ask(status)
        while self._calls and (left_s := end_s - time.monotonic()) > 0:
            self._line.connection.wait(lambda: any(call.replies for call in self._calls.values()), left_s)
            if self.step():
                end_s = time.monotonic() + timeout_s
        while self._calls:
            self._calls.popitem()[1].end()

    def step(self) -> bool:
        """Store the pages that have arrived. Return True if one had a new forward."""
        is_new = False
        for host in [host for host, call in self._calls.items() if call.replies]:
            page = None
            with suppress(ValueError):
                page = decode(next(iter(self._calls.pop(host).replies.values())), News).forwards
            if page is not None and self._is_possible(page.ended):
                is_new |= self._take(host, page)
        return is_new

    def _is_possible(self, ended: Sequence[ForwardEnd]) -> bool:
        """Return False for what the certified log cannot have had, so that a host cannot fill the disk."""
        [(booked,)] = self._ledger.book.rows("SELECT coalesce(max(number), 0) FROM forward")
        used = set(self._state.used_ids)
        return booked < MAX_FORWARDS * self._state.height and all(
            used.issuperset(end.forward.channels) and end.forward.fee_msat >= 0 for end in ended
        )

    def _take(self, host: bytes, page: ForwardPage) -> bool:
        ledger, before, query = self._ledger, self._cursor(host), "SELECT 1 FROM forward WHERE id = ?"
        with ledger.locked():
            if new := {it.forward.id: it for it in page.ended if not ledger.book.rows(query, it.forward.id)}:
                ledger.append([_record(end, ledger.now_ms()) for end in new.values()])
            Reporter(ledger).report_channels()
            with ledger.book.writing() as db:
                db.execute("REPLACE INTO forward_list VALUES (?, ?, ?, ?)", (host, *astuple(page.after)))
        if len(page.ended) == MAX_BATCH and page.after != before:
            self._ask(host)
        elif host != self._line.host.identity:
            self._read.add(host)
        return bool(new)

    def _ask(self, host: bytes) -> None:
        if host not in self._calls or self._calls[host].refused:
            self._calls[host] = self._line.send(AskForwards(self._cursor(host)), host)

    def _cursor(self, host: bytes) -> ForwardCursor:
        rows = self._ledger.book.rows("SELECT count, msat, last FROM forward_list WHERE host = ?", host)
        return ForwardCursor(*rows[0]) if rows else ForwardCursor()


def _record(end: ForwardEnd, now_ms: int) -> ForwardRecord:
    forward = end.forward
    amounts = end.is_received * forward.incoming.msat, end.is_sent * forward.msat
    return ForwardRecord(
        min(end.at_ms, now_ms), forward.id, forward.payment_hash, *forward.channels, *amounts
    )
