"""Has the host carry a request to an offer's issuer, or sign unstored invoices. No reply is verified here."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from queue import Empty, SimpleQueue

from assent._client.channels.news_line import NewsLine
from assent._client.datadir.file_watch import wake_log_watches
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError, PeerError, Refused, one_line
from cluster.features.channels.protocol.clients.payments import FETCH_MS, FetchInvoice, News, SignInvoices
from cluster.features.channels.protocol.clients.requests import Status
from cluster.io.storage.datadir import DataDir

__all__ = ["OfferDesk", "fetch_reply"]

PATIENCE_S = FETCH_MS / 1000 + 5


def fetch_reply(line: NewsLine, request: bytes) -> bytes:
    """Return the payee's invoice for a request, as TLV records. Raise PeerError if there is none."""
    return _reply_in(line.ask(FetchInvoice(request), PATIENCE_S, most_s=PATIENCE_S))


@dataclass(eq=False, slots=True)
class _Wish:
    asks: FetchInvoice | SignInvoices
    results: SimpleQueue[News | ClusterError] = field(default_factory=SimpleQueue)


class OfferDesk:
    """Lets any thread ask over the line of the one thread that watches the record log and calls `step`."""

    def __init__(self, datadir: DataDir) -> None:
        self._datadir, self._wishes = datadir, set[_Wish]()
        self._calls: dict[_Wish, HostCall] = {}
        self._addressee: object = None
        self._was_ignored = self._has_changed = False
        self.room_msat: int | None = None
        """The largest payment that the host last said it can receive from a stranger, or None before that."""

    @property
    def is_busy(self) -> bool:
        """True while a thread waits for a reply."""
        return bool(self._wishes)

    def fetch(self, request: bytes) -> bytes:
        """Return or raise what `fetch_reply` does."""
        return _reply_in(self.ask(FetchInvoice(request), PATIENCE_S))

    def ask(self, asks: FetchInvoice | SignInvoices, timeout_s: float) -> News:
        """Return the host's answer. Raise PeerError if there is none."""
        self._wishes.add(wish := _Wish(asks))
        wake_log_watches(self._datadir)
        try:
            result = wish.results.get(timeout=timeout_s)
        except Empty:
            self._was_ignored |= isinstance(asks, SignInvoices)
            self._wishes.discard(wish)
            reason = "the host of the channels does not answer; check that it runs (`assent run`)"
            result = PeerError(reason, code="channel-host-unreachable")
        if isinstance(result, ClusterError):
            raise result
        return result

    def take_silence(self) -> bool:
        """Return True once after the host has not answered a request for invoices."""
        was_ignored, self._was_ignored = self._was_ignored, False
        return was_ignored

    def take_change(self) -> bool:
        """Return True once after the host has refused public invoices, or has signed some although it had no room."""
        has_changed, self._has_changed = self._has_changed, False
        return has_changed

    def note_status(self, status: Status | None) -> None:
        """Keep what the host's status says about the room."""
        if status is not None and status.receivable is not None:
            self.room_msat = status.receivable.most_msat

    def step(self, line: NewsLine, theft: Callable[[], str] = str) -> None:
        """Send the new requests, and hand out the answers, without waiting. `theft` says why nobody should pay us."""
        before, self._addressee = self._addressee, (line, line.host)
        for wish in [each for each in self._calls if each not in self._wishes or before != self._addressee]:
            self._calls.pop(wish).end()
        for wish in self._wishes.copy():
            if wish not in self._calls:
                self._calls[wish] = line.send(wish.asks)
            try:
                if (news := line.answer(self._calls[wish])) is None:
                    continue
                if isinstance(wish.asks, SignInvoices) and (warning := theft()):
                    raise Refused(warning, code="wallet-unsafe")
                if isinstance(wish.asks, SignInvoices):
                    is_refused = news.refused is not None or any(item.refused for item in news.invoices)
                    self._has_changed |= is_refused or self.room_msat == 0
                wish.results.put(news)
            except ClusterError as error:
                wish.results.put(error)
            self._wishes.discard(wish)


def _reply_in(news: News) -> bytes:
    if news.refused is not None:
        raise PeerError(f"nothing was paid: {one_line(news.refused.reason)}", code="no-invoice")
    return news.offer_reply
