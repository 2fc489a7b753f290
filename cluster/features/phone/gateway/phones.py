"""Runs the WebSocket gateway through which phones reach a running coordinator, alongside its main transport.

It runs in the coordinator's process, because a separate one would have to hold a transport key for each phone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields
from types import TracebackType
from typing import Self

from cluster.features.pairing.protocol.gateway_links import LINKS_PATH
from cluster.features.phone.gateway.address import GatewayAddress, open_listeners
from cluster.features.phone.gateway.bell import BELL_PATH, Bell
from cluster.features.phone.gateway.calls import CallEndpoint
from cluster.features.phone.gateway.connections import PhoneConnections
from cluster.features.phone.gateway.messages import Members, MessageEndpoint
from cluster.features.phone.gateway.pairing import PairingEndpoint
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.features.phone.gateway.push import Push
from cluster.io.transport import Arrived
from cluster.protocol.messages.types import SignedMessage

__all__ = ["Phones"]


class Phones:
    """The running WebSocket gateway, through which the coordinator exchanges messages with phones."""

    def __init__(
        self,
        addresses: Sequence[GatewayAddress],
        coordinator: bytes,
        names: Mapping[bytes, str],
        push: Push,
        bell: Bell,
        parcels: PhoneBackups,
        phone_request: Callable[[bytes, bytes], bytes],
        relay: Callable[[bytes], bytes | None],
        links: Callable[[bytes], bytes],
    ) -> None:
        """Start listening, and admit the identity keys in `names`. Raise ConfigError if listening fails.

        `phone_request` takes a phone's key and its request to the wallet, and returns the reply. `relay` answers an
        invited phone's encrypted message, or returns None. `links` answers a request for the roster links.
        """
        self._names, self._push = dict(names), push
        self._connections = PhoneConnections(bell.connected)
        self._members = Members(coordinator, names)
        try:
            self._server = open_listeners(
                addresses,
                {
                    "/letters": MessageEndpoint(self._members, self._connections),
                    "/push": CallEndpoint(self._members, push.answer),
                    BELL_PATH: CallEndpoint(self._members, lambda phone, _: bell.ticket(phone)),
                    "/wallet": CallEndpoint(self._members, phone_request),
                    "/keep": CallEndpoint(
                        self._members, lambda phone, parcel: parcels.keep_for(phone, names[phone], parcel)
                    ),
                    "/table": PairingEndpoint(relay),
                    LINKS_PATH: CallEndpoint(None, lambda _, proof: links(proof)),
                    "/kept": CallEndpoint(None, lambda _, ticket: parcels.give(ticket)),
                },
                bell.get,
            )
        except BaseException:
            self._connections.close()
            raise
        urls = tuple(map(GatewayAddress.url, addresses, self._server.ports))
        self._where = urls[0]
        self.urls = tuple(
            url for url, failure in zip(urls, self._server.failures, strict=True) if not failure
        )
        self._app = next((address.pinned for address in addresses if address.pinned), "")

    def pollables(self) -> tuple[int, ...]:
        """Return the file descriptors that become readable when a message arrives."""
        return self._connections.pollables()

    def receive(self) -> list[Arrived]:
        """Return the messages that phones have sent, without blocking."""
        return self._connections.receive()

    def send(self, addressee: bytes, message: bytes, signature: bytes) -> bool:
        """Queue a message for a phone. Return False if the phone is not connected or its queue is full."""
        return self._connections.send(addressee, message, signature)

    def show(self, messages_for: Callable[[bytes], Sequence[SignedMessage]]) -> None:
        """Forward other members' messages to phones for display. `messages_for` selects them for each phone."""
        for phone in self._connections.present():
            self._connections.show(phone, messages_for(phone))

    def facts(self) -> dict[str, object]:
        """Return the gateway's state and counters for `assent status`."""
        counters = self._members.counters
        return {
            "where": self._where,
            "app": self._app,
            "app_failure": "".join(self._server.failures),
            "phones": sorted(self._names[identity] for identity in self._connections.present()),
            "letters": {counter.name: getattr(counters, counter.name) for counter in fields(counters)},
            "turned_away": self._server.strangers.turned_away,
            "faults": self._server.faults,
            "push_failures": {
                name: failure for phone, name in self._names.items() if (failure := self._push.failure(phone))
            },
        }

    def close(self) -> None:
        """Stop the server and close all connections."""
        self._server.close()
        self._connections.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
