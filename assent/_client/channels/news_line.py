"""A client's exchange with a host about payments and invoices. It parses the news, and verifies none of it."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager

from assent._client.channels.host_link import ANSWER_S, run_call
from assent._client.channels.host_search import HostSearch, known_change, known_host
from assent._client.session import ClientSession
from cluster.devices.queries.host_call import HostCall
from cluster.devices.queries.host_news import HostNews
from cluster.errors import Misbehaviour, PeerError, one_line
from cluster.features.channels.protocol.clients.payments import (
    FetchInvoice,
    News,
    PaymentAsks,
    PaymentRequest,
)
from cluster.process.device_connection import CONNECT_S, ClientConnection, now
from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.wallets.origin import as_in
from cluster.protocol.wallets.wallet import Wallet
from lightning.values import decode, encode

__all__ = ["NewsLine", "news_line"]

_FRESH_S = 5.0
"""How long the log's height and the tip in a message are good for new requests."""

_HIGHEST = 400_000_000
"""No honest log or chain is that long, and a request or a record could not hold much more."""


class NewsLine:
    """The connection to the host of one channel wallet. `latest` is its newest message."""

    def __init__(self, connection: ClientConnection, wallet: Wallet) -> None:
        self.connection, self._wallet = connection, wallet
        self._search = HostSearch()
        self.host = self._search.host(connection, wallet)
        self.inbox = connection.client.host_news = HostNews(wallet.wallet_id, self.host.identity)
        self.latest: News | None = None
        self._heard_at, self._connected_at = 0.0, time.monotonic()

    @property
    def wallet(self) -> Wallet:
        """The wallet with its newest members, who may change while the line is open."""
        self._wallet = as_in(self.connection.client.roster, self._wallet)
        return self._wallet

    @property
    def fresh(self) -> News | None:
        """The newest message, unless it is too old to tell the log's height, or a restarted host has yet to greet."""
        return self.latest if self.has_greeted and time.monotonic() - self._heard_at < _FRESH_S else None

    @property
    def due_at(self) -> float:
        """The monotonic time at which the line needs a turn even if nothing arrives."""
        has_unread = bool(self.inbox.payloads) or self.inbox.has_verdicts
        return 0.0 if has_unread else min(self._search.due_at, self.connection.due_at)

    @property
    def has_greeted(self) -> bool:
        """True if the host has greeted since it started."""
        return self.connection.client.has_greeted(self.host.identity)

    @property
    def connection_mark(self) -> object:
        """A value that changes when the host was away or is another, so that news may have been lost."""
        return self.host.identity, self.inbox.reconnections

    def former_hosts(self) -> set[bytes]:
        """Return the other coordinators that have greeted, if the host has ever changed."""
        others = self.connection.client.greeters - {self.host.identity}
        return others if known_change(self.connection, self.wallet) else set()

    def send(self, asks: PaymentAsks | FetchInvoice, to: bytes = b"") -> HostCall:
        """Send a request, by default to the host, and repeat it until it is answered or the returned call is ended."""
        call = self._call(asks, to)
        self.connection.send(self.connection.client.call_host(call, now(), os.urandom(32)))
        return call

    def ask(
        self, asks: PaymentAsks | FetchInvoice, timeout_s: float = ANSWER_S, most_s: float = ANSWER_S
    ) -> News:
        """Send a request and return the answer, which `take` returns too.

        Raises:
            PeerError: the host does not answer, or runs another release.
            Misbehaviour: its answer is invalid.
        """
        try:
            while True:
                run_call(self.connection, call := self._call(asks), min(timeout_s, most_s), self._has_moved)
                if not self._has_moved():
                    break
                self._follow_host()
        except PeerError as error:  # this one names whichever coordinator was tried last
            raise self.silence() if error.code == "coordinator-unreachable" else error from None
        if (news := self.answer(call)) is None:
            raise self.silence()
        return news

    def answer(self, call: HostCall) -> News | None:
        """Return the answer to a call, or None if it has not come. Raise as `ask` does if none can be used."""
        if call.refused:
            raise self.connection.release_error(self.host.identity)
        return self._read(next(iter(call.replies.values()))) if call.replies else None

    def silence(self) -> PeerError:
        """Return the error for a host that does not answer."""
        return PeerError(
            f"coordinator {self.host.name}, which hosts the channels, does not answer; check that it runs "
            "(`assent run`), or see `assent pages recover-channels#name-a-new-host`",
            code="channel-host-unreachable",
        )

    def take(self) -> list[News]:
        """Return the messages that have arrived since the last call. An invalid one is the same as none."""
        self._follow_host()
        taken = []
        while self.inbox.payloads:
            try:
                taken.append(self._read(self.inbox.payloads.popleft()))
            except Misbehaviour:
                continue
        return taken

    def wait(self, timeout_s: float) -> None:
        """Return when a message has arrived or the time is up. Raise PeerError after long without a connection."""
        try:
            self.connection.wait(lambda: bool(self.inbox.payloads) or self.inbox.has_verdicts, timeout_s)
        except PeerError:  # a short wait may end before the handshake, or while the host restarts
            if time.monotonic() - self._connected_at > CONNECT_S:
                raise self.silence() from None
        else:
            self._connected_at = time.monotonic()

    def _has_moved(self) -> bool:
        return self._search.has_moved(self.connection, self.wallet)

    def _follow_host(self) -> None:
        self._search.step(self.connection, self.wallet)
        if (host := known_host(self.connection, self.wallet)) is not None and host != self.host:
            self.host, self.inbox.host, self.latest = host, host.identity, None

    def _call(self, asks: PaymentAsks | FetchInvoice, to: bytes = b"") -> HostCall:
        topic, payload = Topic(self.wallet.wallet_id, NO_ID), encode(PaymentRequest(asks))
        return HostCall(
            topic, os.urandom(32), (to or self.host.identity,), payload, kind=Kind.CHANNEL_PAYMENTS
        )

    def _read(self, payload: bytes) -> News:
        try:
            news = decode(payload, News)
            if max(news.height, news.tip) > _HIGHEST:
                raise ValueError("its heights are impossible")
        except ValueError as fault:
            raise Misbehaviour(
                f"the host's account of the payments is invalid ({one_line(str(fault))}); check that machine",
                code="channel-host-invalid",
            ) from None
        self.latest, self._heard_at = news, time.monotonic()
        self._connected_at = self._heard_at
        return news


@contextmanager
def news_line(client: ClientSession, wallet: Wallet) -> Iterator[NewsLine]:
    """Connect to the coordinators for a `with` block."""
    with client.line() as connection:
        yield NewsLine(connection, wallet)
