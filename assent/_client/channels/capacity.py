"""Keeps what a channel wallet can send and receive in its database, for commands that have no keys."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import suppress

from assent._client.channels.accounting.accounts import store_accounts
from assent._client.channels.fetching import StatusReader
from assent._client.channels.host_link import HostLink
from assent._client.channels.news_line import NewsLine
from assent._client.channels.stored_capacity import store_capacity
from assent._client.channels.totals import totals_of
from assent._client.syncing.state import SyncedWallet
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.requests import Query, Request, Status
from cluster.features.channels.protocol.group import group_of
from cluster.process.device_connection import now
from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.kinds import NO_ID
from lightning.values import encode

__all__ = ["CapacityWatch", "refresh_capacity"]

_ANSWER_S = 5.0
_BUSY_EVERY_S, _IDLE_EVERY_S = 1.0, 20.0


def refresh_capacity(wallet: SyncedWallet, line: NewsLine) -> Status | None:
    """Return the host's status, and store its figures. If that fails, the older ones stay."""
    with suppress(ClusterError):
        asked_ms = wallet.ledger.now_ms()
        _store(wallet, status := HostLink(line.connection, line.wallet, _ANSWER_S).ask(), asked_ms)
        return status
    return None


class CapacityWatch:
    """Does the same from time to time, without waiting for the answer.

    `on_status` hears each verified answer, and None once the host has given none for two rounds.
    """

    def __init__(
        self,
        wallet: SyncedWallet,
        line: NewsLine,
        on_status: Callable[[Status | None], None] = lambda status: None,
    ) -> None:
        self._wallet, self._line, self._on_status = wallet, line, on_status
        self._answered_at, self._asked_ms = time.monotonic(), 0
        self._call: HostCall | None = None
        self.due_at = 0.0
        """The monotonic time of the next question."""
        self._reader, self._awaits_pieces = StatusReader(), False
        self._is_outdated = False

    @property
    def is_asking(self) -> bool:
        """True while an answer is awaited."""
        return self._call is not None

    def step(self, *, has_changed: bool) -> None:
        """Store an answer, and ask again if that is due. `has_changed` means that a payment has just moved on."""
        now_s = time.monotonic()
        if self._call is not None and self._call.replies:
            payload, self._call = next(iter(self._call.replies.values())), None
            with suppress(ClusterError):
                self._take(payload, now_s)
        self._is_outdated |= has_changed
        if self._is_outdated and self._call is None:  # a new query would end the fetching of pieces
            self._is_outdated = False
            self.due_at = min(self.due_at, now_s + _BUSY_EVERY_S)
        if now_s >= self.due_at:
            if self._call is not None:
                self._call.end()
            if now_s - self._answered_at >= 2 * _IDLE_EVERY_S:
                self._on_status(None)
            self._asked_ms = self._wallet.ledger.now_ms()
            self._ask(Request(Query()))
            self.due_at = now_s + _IDLE_EVERY_S

    def note_silence(self) -> None:
        """Report at once that the host has ignored another request, and ask it again."""
        self._on_status(None)
        self.due_at = 0.0

    def _take(self, payload: bytes, now_s: float) -> None:
        read = self._reader.add if self._awaits_pieces else self._reader.begin
        result = read(self._line.wallet, payload)
        if isinstance(result, Request):
            self._ask(result)
            return
        _store(self._wallet, result, self._asked_ms)
        self._answered_at = now_s
        self._on_status(result)

    def _ask(self, request: Request) -> None:
        line, self._awaits_pieces = self._line, not isinstance(request.asks, Query)
        self._call = HostCall(
            Topic(line.wallet.wallet_id, NO_ID), os.urandom(32), (line.host.identity,), encode(request)
        )
        line.connection.send(line.connection.client.call_host(self._call, now(), os.urandom(32)))


def _store(wallet: SyncedWallet, status: Status, asked_ms: int) -> None:
    party = wallet.ledger.party
    if status.refused is None and not (party and party.receiver):  # its status has no channels
        store_accounts(wallet.ledger, status, asked_ms)
        store_capacity(wallet.ledger, totals_of(status, group_of(wallet.known.wallet).w))
        wallet.channels_asked_ms = wallet.ledger.now_ms()
