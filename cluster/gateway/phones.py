"""The phones of a running coordinator: one more set of connections beside the ordinary ones."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields
from types import TracebackType
from typing import Self

from cluster.gateway.address import GatewayAddress
from cluster.gateway.calls import CallEndpoint
from cluster.gateway.connections import PhoneConnections
from cluster.gateway.messages import Members, MessageEndpoint
from cluster.gateway.parcels import Parcels
from cluster.gateway.push import Push
from cluster.messages.types import SignedMessage
from cluster.transport import Arrived

__all__ = ["Phones"]


class Phones:
    """An open door, as `cluster.transport.Links` has it."""

    def __init__(
        self,
        place: GatewayAddress,
        coordinator: bytes,
        names: Mapping[bytes, str],
        push: Push,
        parcels: Parcels,
        phone_request: Callable[[bytes], bytes],
    ) -> None:
        """Listen, and let in whom `names` has by their identity keys; ConfigError when it cannot listen there.

        `errand` takes a question to this device's wallet, and brings its answer.
        """
        self._names, self._push = dict(names), push
        self._lines = PhoneConnections()
        self._members = Members(coordinator, names)
        try:
            self._server = place.open(
                {
                    "/letters": MessageEndpoint(self._members, self._lines),
                    "/push": CallEndpoint(self._members, push.answer),
                    "/wallet": CallEndpoint(self._members, lambda _, question: phone_request(question)),
                    "/keep": CallEndpoint(
                        self._members, lambda phone, parcel: parcels.keep(names[phone], parcel)
                    ),
                    "/kept": CallEndpoint(None, lambda _, ticket: parcels.give(ticket)),
                }
            )
        except BaseException:
            self._lines.close()
            raise
        self.where = place.url(self._server.port)

    def pollables(self) -> tuple[int, ...]:
        """What to poll for reading."""
        return self._lines.pollables()

    def receive(self) -> list[Arrived]:
        """What phones have said."""
        return self._lines.receive()

    def send(self, addressee: bytes, message: bytes, signature: bytes) -> bool:
        """Send to a phone; False if it is not on the line."""
        return self._lines.send(addressee, message, signature)

    def show(self, messages_for: Callable[[bytes], Sequence[SignedMessage]]) -> None:
        """Give each phone on the line copies of what others said, for its screen."""
        for phone in self._lines.present():
            self._lines.show(phone, messages_for(phone))

    def facts(self) -> dict[str, object]:
        """What `assent status` shows of it."""
        counted = self._members.counted
        return {
            "where": self.where,
            "phones": sorted(self._names[identity] for identity in self._lines.present()),
            "letters": {one.name: getattr(counted, one.name) for one in fields(counted)},
            "turned_away": self._server.listener.turned_away,
            "faults": self._server.faults,
            "push_failures": {
                name: failure for phone, name in self._names.items() if (failure := self._push.failure(phone))
            },
        }

    def close(self) -> None:
        """Hang up on all of them."""
        self._server.close()
        self._lines.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
