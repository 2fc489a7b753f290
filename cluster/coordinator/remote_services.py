"""Tracks the wallet services on other machines that take calls, and exchanges calls and replies with them.

All processes of a client share its key. A service is therefore known by its boot id too, and each call names one.

If several services of a client offer themselves, the one whose log has the most takeovers gets the calls, because an
old writer may not know of a takeover yet.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.wallet_relay import (
    OFFER_EVERY_MS,
    ServiceOffer,
    ServiceRelay,
    WalletRelayReply,
)

OFFER_LIFE_MS = 3 * OFFER_EVERY_MS + 5_000

MAX_SERVICES = 2
"""How many services of one client are kept: after a takeover, the new one and the old one."""


class RemoteService(NamedTuple):
    """One run of a client's wallet service."""

    client: bytes
    boot_id: bytes


class _Offer(NamedTuple):
    writers: int
    started_ms: int
    service: RemoteService
    heard_ms: int


@dataclass(slots=True)
class _Call:
    service: RemoteService
    on_reply: Callable[[WalletRelayReply], None]
    is_acknowledged: bool = False


class RemoteServices:
    """The services' offers and open calls, in memory only. Any thread may call `offered`."""

    def __init__(self) -> None:
        self._offers: dict[bytes, tuple[_Offer, ...]] = {}
        self._calls: dict[bytes, _Call] = {}
        self.hosts: dict[bytes, str] = {}
        """The computer of each client's latest writer. It outlasts the offer, so that an error can name it."""

    def offered(self, client: bytes, now_ms: int) -> list[RemoteService]:
        """Return the services of a client that take calls. The latest writer comes first."""
        offers = self._offers.get(client, ())
        return [offer.service for offer in offers if now_ms - offer.heard_ms <= OFFER_LIFE_MS]

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a service's offer, or its reply to a call that was sent to it."""
        header, body = message.header, message.body
        service = RemoteService(header.sender, header.boot_id)
        if isinstance(body, ServiceOffer):
            self._note(_Offer(body.writers, body.started_ms, service, turn.now.monotonic_ms))
            if self._offers[header.sender][0].service == service:
                self.hosts[header.sender] = body.host
            return
        assert isinstance(body, WalletRelayReply)
        call = self._calls.get(header.request_id)
        if call is None or call.service != service:
            return
        if body.state != "forwarded":
            del self._calls[header.request_id]
        elif call.is_acknowledged:
            return
        call.is_acknowledged = True
        call.on_reply(body)

    def send(
        self,
        service: RemoteService,
        call_id: bytes,
        request: bytes,
        on_reply: Callable[[WalletRelayReply], None],
        turn: Turn,
    ) -> None:
        """Send a call. `on_reply` gets at most one `forwarded` and one last reply. Without that, call `give_up`."""
        self._calls[call_id] = _Call(service, on_reply)
        turn.send(
            Kind.SERVICE_RELAY, service.client, ServiceRelay(service.boot_id, request), request_id=call_id
        )

    def give_up(self, call_id: bytes) -> None:
        """Forget a call. A service that has not acknowledged it gets no other until it offers again."""
        call = self._calls.pop(call_id, None)
        if call is not None and not call.is_acknowledged:
            self._offers[call.service.client] = self._others(call.service)

    def _note(self, new: _Offer) -> None:
        others = (
            offer for offer in self._others(new.service) if new.heard_ms - offer.heard_ms <= OFFER_LIFE_MS
        )
        self._offers[new.service.client] = tuple(sorted((new, *others), reverse=True)[:MAX_SERVICES])

    def _others(self, service: RemoteService) -> tuple[_Offer, ...]:
        return tuple(offer for offer in self._offers.get(service.client, ()) if offer.service != service)
